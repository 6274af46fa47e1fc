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

// User is a cluster user, who can log in to the managers and to each database in which one of the
// user's roles has an ACL.
type User struct {
	ID    int    `json:"id"`
	Email string `json:"email"` // may be empty if Name is set
	Name  string `json:"name"`
	Login Login  `json:"login"`
	// Others are additional valid passwords.
	Others []Login `json:"others,omitempty"`
	Roles  []int   `json:"roles,omitempty"`
	Mail   Mail    `json:"mail,omitzero"`
	// Origins are the addresses of earlier logins, newest last. Unlocked is incremented to end the
	// user's lockouts on all machines. See trust/lockout.go.
	Origins  []string `json:"origins,omitempty"`
	Unlocked int      `json:"unlocked,omitempty"`
}

// Mail selects the alerts that a user receives by email.
type Mail struct {
	Off       bool     `json:"off,omitempty"`
	Databases []string `json:"databases,omitempty"` // IDs, or "all"
	Cluster   bool     `json:"cluster,omitempty"`
}

// Login is a stored password, in the form of a SCRAM-SHA-256 verifier.
type Login struct {
	Salt       []byte `json:"salt"`
	Iterations int    `json:"iterations"`
	StoredKey  []byte `json:"stored_key"`
	ServerKey  []byte `json:"server_key"`
	// Data is the password as databases store it: one round of SHA-256. That is about a million
	// times faster to brute-force, so users who manage users have it only while they have access to
	// a database.
	Data  string    `json:"data,omitempty"`
	Since time.Time `json:"since,omitzero"`
}

// MostPasswords is the maximum number of passwords per user.
const MostPasswords = 3

// Key returns the user's key in Cluster.Users: the email address, or the name if there is none.
func (u *User) Key() string { return cmp.Or(u.Email, u.Name) }

// Logins returns all passwords, starting with u.Login.
func (u *User) Logins() []Login { return append([]Login{u.Login}, u.Others...) }

// SetLogins replaces all passwords.
func (u *User) SetLogins(all []Login) { u.Login, u.Others = all[0], slices.Clone(all[1:]) }

// Account returns the user's name in databases. It falls back to the email address if Name is empty
// or contains spaces, which ACL user names cannot.
func (u *User) Account() string {
	if u.Name == "" || strings.ContainsFunc(u.Name, unicode.IsSpace) {
		return u.Email
	}
	return u.Name
}

// User looks up a user by email address and then by name. It returns nil if there is none.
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

// UserByID returns the user with this ID, or nil.
func (c *Cluster) UserByID(id int) *User {
	for _, u := range c.Users {
		if u.ID == id {
			return u
		}
	}
	return nil
}

// UserList returns all users, ordered by ID.
func (c *Cluster) UserList() []*User {
	return slices.SortedFunc(maps.Values(c.Users), func(a, b *User) int { return a.ID - b.ID })
}

// emailAddress excludes colons, which end the user name in HTTP Basic authentication.
var emailAddress = regexp.MustCompile(`^[^\s@<>&":]{1,100}(@[^\s@<>&":]{1,100})?$`)

// maxNameLength is in bytes. It allows for tools that join a database name and a user name.
const maxNameLength = 256

// CheckName validates the name of a user, role or ACL.
func CheckName(name string) *Problem {
	if name == "" || len(name) > maxNameLength || strings.TrimSpace(name) != name || !utf8.ValidString(name) ||
		strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) || strings.ContainsRune(`&<>"`, r) }) {
		return Invalid("invalid_param", "name: %.80q must have 1 to %d characters, with no control characters and none of & < > \"", name, maxNameLength)
	}
	return nil
}

// reserved lists the built-in users of databases.
var reserved = []string{"default", "quorate-manager"}

// CheckUser checks that a user's name and email address are valid and unique.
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

// AddUser assigns the user an ID and adds the user.
func (s *State) AddUser(u *User) {
	for _, other := range s.Cluster.Users {
		s.Cluster.LastUser = max(s.Cluster.LastUser, other.ID)
	}
	s.Cluster.LastUser++
	u.ID = s.Cluster.LastUser
	s.Cluster.Users[u.Key()] = u
}

// PasswordRules is the policy for password complexity and expiry.
type PasswordRules struct {
	Complex bool `json:"complex,omitempty"` // require both cases, a digit and a special character
	Least   int  `json:"least,omitempty"`   // the minimum length, if Complex is set
	Days    int  `json:"days,omitempty"`    // days until a password expires; 0: never
}

// Passwords returns the cluster's password policy.
func (c *Cluster) Passwords() PasswordRules {
	if c.PasswordRules == nil {
		return PasswordRules{Least: 8}
	}
	return *c.PasswordRules
}

// Check validates the policy.
func (r *PasswordRules) Check() *Problem {
	switch {
	case r.Least < minPasswordLength || r.Least > 64:
		return Invalid("invalid_param", "password_min_length: %d must be between %d and 64", r.Least, minPasswordLength)
	case r.Days < 0 || r.Days > 3650:
		return Invalid("invalid_param", "password_expiration_duration: %d must be between 0 and 3650 days", r.Days)
	}
	return nil
}

// Limits that apply under every policy. The minimum is in characters, the maximum in bytes.
const (
	minPasswordLength = 6
	maxPasswordLength = 256
)

// Allow checks a new password against the policy.
func (r *PasswordRules) Allow(password string) *Problem {
	long := utf8.RuneCountInString(password)
	if long < minPasswordLength || len(password) > maxPasswordLength {
		return Invalid("password_not_complex", "the password must have %d to %d characters", minPasswordLength, maxPasswordLength)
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

// PasswordsExpired reports whether all of a user's passwords have expired. The user's tokens are
// then refused too, because a token substitutes for any of the passwords.
func (c *Cluster) PasswordsExpired(u *User, now time.Time) bool {
	rules := c.Passwords()
	return !slices.ContainsFunc(u.Logins(), func(l Login) bool { return !rules.Expired(&l, now) })
}
