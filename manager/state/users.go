package state

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// User is somebody who may log in: to the managers, and to databases where one of his roles has an ACL.
type User struct {
	ID    int    `json:"id"`
	Email string `json:"email"` // "": he has a name
	Name  string `json:"name"`
	Login Login  `json:"login"`
	// Others are further passwords, each as good as the first.
	Others []Login `json:"others,omitempty"`
	Roles  []int   `json:"roles,omitempty"`
	Mail   Mail    `json:"mail,omitzero"`
	// Origins are addresses from which the user has logged in, the newest last. Unlocked counts how often somebody has ended the locks of the name.
	Origins  []string `json:"origins,omitempty"`
	Unlocked int      `json:"unlocked,omitempty"`
}

// Mail is which alerts somebody gets.
type Mail struct {
	Off       bool     `json:"off,omitempty"`
	Databases []string `json:"databases,omitempty"` // numbers, or all
	Cluster   bool     `json:"cluster,omitempty"`
}

// Login proves a password without having it: the server's part of SCRAM-SHA-256.
type Login struct {
	Salt       []byte `json:"salt"`
	Iterations int    `json:"iterations"`
	StoredKey  []byte `json:"stored_key"`
	ServerKey  []byte `json:"server_key"`
	// Data is the password as databases store it: one round of SHA-256. Who has it guesses a million times faster, so those who decide over others
	// have it only while they may connect to a database.
	Data  string    `json:"data,omitempty"`
	Since time.Time `json:"since,omitzero"`
}

// MostPasswords is how many a user can have at a time.
const MostPasswords = 3

// Key is the name by which a user is found: see Cluster.User for the other one.
func (u *User) Key() string { return cmp.Or(u.Email, u.Name) }

// Logins returns all passwords, the first first.
func (u *User) Logins() []Login { return append([]Login{u.Login}, u.Others...) }

// SetLogins replaces all passwords.
func (u *User) SetLogins(all []Login) { u.Login, u.Others = all[0], slices.Clone(all[1:]) }

// Account is the user's name in databases. They can't have spaces there.
func (u *User) Account() string {
	if u.Name == "" || strings.ContainsFunc(u.Name, unicode.IsSpace) {
		return u.Email
	}
	return u.Name
}

// User returns the one with an e-mail address or, if nobody has that, a name; nil if there is none.
func (c *Cluster) User(name string) *User {
	if u := c.Users[name]; u != nil || name == "" {
		return u
	}
	for _, u := range c.Users {
		if u.Name == name {
			return u
		}
	}
	return nil
}

// UserByID returns the one with a number, nil if there is none.
func (c *Cluster) UserByID(id int) *User {
	for _, u := range c.Users {
		if u.ID == id {
			return u
		}
	}
	return nil
}

// UserList returns all users in the order of their numbers.
func (c *Cluster) UserList() []*User {
	return slices.SortedFunc(maps.Values(c.Users), func(a, b *User) int { return a.ID - b.ID })
}

// emailAddress has no colon: HTTP's Basic scheme ends a name there.
var emailAddress = regexp.MustCompile(`^[^\s@<>&":]{1,100}(@[^\s@<>&":]{1,100})?$`)

// mostName is how many bytes a name can have: tools make them of a database's name and a user's.
const mostName = 256

// CheckName returns what is wrong with the name of a user, a role or an ACL, nil if nothing is.
func CheckName(name string) *Problem {
	if name == "" || len(name) > mostName || strings.TrimSpace(name) != name || !utf8.ValidString(name) ||
		strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) || strings.ContainsRune(`&<>"`, r) }) {
		return Invalid("invalid_param", "name: %.80q must have 1 to %d characters, with no control characters and none of & < > \"", name, mostName)
	}
	return nil
}

// reserved are names in databases that aren't people's.
var reserved = []string{"default", "quorate-manager"}

// CheckUser returns what speaks against a user's names, nil if nothing does.
func (s *State) CheckUser(u *User) *Problem {
	if u.Email == "" && u.Name == "" {
		return Invalid("missing_field", "name or email is required to log in")
	}
	if u.Email != "" && !emailAddress.MatchString(u.Email) {
		return Invalid("invalid_param", "email: %.80q must be an email address or a single word such as admin", u.Email)
	}
	if u.Name != "" {
		if problem := CheckName(u.Name); problem != nil {
			return problem
		}
		if strings.Contains(u.Name, ":") {
			return Invalid("invalid_param", "name: %.80q must not contain a colon", u.Name)
		}
	}
	if u.Account() == "" {
		return Invalid("invalid_param", "name: %.80q must not contain spaces if the user has no email address, because it is also the user name in databases", u.Name)
	}
	for _, name := range []string{u.Email, u.Name} {
		if slices.Contains(reserved, strings.ToLower(name)) {
			return Invalid("invalid_param", "the user name %q is reserved for a built-in database user", name)
		}
	}
	for _, other := range s.Cluster.Users {
		if other.ID == u.ID {
			continue
		}
		if u.Email != "" && (u.Email == other.Email || u.Email == other.Name) {
			return &Problem{Code: "email_already_exists", Text: "user " + other.Key() + " already has this email address", Busy: true}
		}
		if u.Name != "" && (u.Name == other.Name || u.Name == other.Email) {
			return &Problem{Code: "name_already_exists", Text: "user " + other.Key() + " already has this name", Busy: true}
		}
	}
	for _, d := range s.Databases {
		if d.Client(u.Account()) != nil {
			return &Problem{Code: "name_already_exists", Text: d.Wanted.Name + " already has a database user named " + u.Account(), Busy: true}
		}
	}
	return nil
}

// AddUser gives a user a number, and adds him.
func (s *State) AddUser(u *User) {
	for _, other := range s.Cluster.Users {
		s.Cluster.LastUser = max(s.Cluster.LastUser, other.ID)
	}
	s.Cluster.LastUser++
	u.ID = s.Cluster.LastUser
	s.Cluster.Users[u.Key()] = u
}

// PasswordRules say what new passwords have to be like, and how long they last.
type PasswordRules struct {
	Complex bool `json:"complex,omitempty"` // letters of both kinds, a digit and another character
	Least   int  `json:"least,omitempty"`   // characters of a complex one
	Days    int  `json:"days,omitempty"`    // after which it has to be replaced; 0: never
}

// Passwords returns the rules of the cluster.
func (c *Cluster) Passwords() PasswordRules {
	if c.PasswordRules == nil {
		return PasswordRules{Least: 8}
	}
	return *c.PasswordRules
}

// Check returns what is wrong with the rules, nil if nothing is.
func (r *PasswordRules) Check() *Problem {
	switch {
	case r.Least < leastPassword || r.Least > 64:
		return Invalid("invalid_param", "password_min_length: %d must be between %d and 64", r.Least, leastPassword)
	case r.Days < 0 || r.Days > 3650:
		return Invalid("invalid_param", "password_expiration_duration: %d must be between 0 and 3650 days", r.Days)
	}
	return nil
}

// leastPassword is how many characters each password needs, whatever the rules are, and mostPassword how many it can have.
const (
	leastPassword = 6
	mostPassword  = 256
)

// Allow returns what is wrong with a new password, nil if nothing is.
func (r *PasswordRules) Allow(password string) *Problem {
	long := utf8.RuneCountInString(password)
	if long < leastPassword || len(password) > mostPassword {
		return Invalid("password_not_complex", "the password must have %d to %d characters", leastPassword, mostPassword)
	}
	if !r.Complex {
		return nil
	}
	has := func(kind func(rune) bool) bool { return strings.ContainsFunc(password, kind) }
	other := func(c rune) bool { return !unicode.IsLetter(c) && !unicode.IsDigit(c) }
	if long < r.Least || !has(unicode.IsUpper) || !has(unicode.IsLower) || !has(unicode.IsDigit) || !has(other) {
		return Invalid("password_not_complex", "the password must have at least %d characters, including an uppercase letter, a lowercase letter, a digit and a special character", r.Least)
	}
	return nil
}

// Expired reports whether a password has to be replaced.
func (r *PasswordRules) Expired(l *Login, now time.Time) bool {
	return r.Days > 0 && !l.Since.IsZero() && now.Sub(l.Since) > time.Duration(r.Days)*24*time.Hour
}

// PasswordsExpired reports whether all passwords of a user have to be replaced: then a token, which stands for any of them, opens nothing either.
func (c *Cluster) PasswordsExpired(u *User, now time.Time) bool {
	rules := c.Passwords()
	return !slices.ContainsFunc(u.Logins(), func(l Login) bool { return !rules.Expired(&l, now) })
}
