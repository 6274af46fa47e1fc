package security

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// DefaultName is the name of the user that every connection begins with.
const DefaultName = "default"

// OperatorName is what the connections of the operator's own socket are called. No user can have this name.
const OperatorName = "(operator)"

// ErrDefault is returned by Delete for the default user.
var ErrDefault = errors.New("The 'default' user cannot be removed")

// User is one user. Connections hold on to it; its rules may change under them.
// Safe for concurrent use.
type User struct {
	Name   string
	rules  atomic.Pointer[Rules]
	gone   atomic.Bool
	member derived // nil: one of the users
}

// Rules returns the rules in force, which don't change.
func (u *User) Rules() *Rules {
	if u.member != nil {
		rules, _ := u.member.current()
		return rules
	}
	return u.rules.Load()
}

// Gone reports whether the user was deleted: nobody may act as him any more.
func (u *User) Gone() bool {
	if u.member != nil {
		_, gone := u.member.current()
		return gone
	}
	return u.gone.Load()
}

// Change is what a change of the users means for connections: those of Gone must
// end, and those of Limited that subscribe to what they may not hear any more.
type Change struct {
	Gone    []*User
	Limited []*User
}

// Users are the users of a server. Safe for concurrent use.
type Users struct {
	Commands *Commands
	Log      Log
	// Logins has who has logged in, by the address: as soon as it has a limit.
	Logins Log

	standard     *User  // the default user, who is never deleted
	operator     *User  // not one of the users: who may do everything, whatever becomes of them
	nobody       *Rules // off, with a password: what wrong names are compared with
	openChannels atomic.Bool

	mu     sync.Mutex // held while the users change
	byName map[string]*User

	revision uint64        // guarded by mu; see sync.go
	version  atomic.Uint64 // rises with each change; see members.go
}

// NewUsers returns a server's users: the default one, who may do everything.
func NewUsers(set *Commands) *Users {
	u := &Users{Commands: set, standard: &User{Name: DefaultName}, operator: &User{Name: OperatorName}}
	u.Log.limit.Store(128)
	u.standard.rules.Store(All(set))
	u.operator.rules.Store(All(set))
	u.nobody = NewRules(set, false)
	u.nobody.passwords = []string{Hash("")}
	u.byName = map[string]*User{DefaultName: u.standard}
	return u
}

// Default returns the default user.
func (u *Users) Default() *User { return u.standard }

// Operator returns whom the connections of the operator's own socket act as. No change of the users concerns him.
func (u *Users) Operator() *User { return u.operator }

// OpenChannels says whether new users and selectors may use all channels:
// acl-pubsub-default.
func (u *Users) OpenChannels(on bool) { u.openChannels.Store(on) }

// Find returns a user, or nil.
func (u *Users) Find(name string) *User {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.byName[name]
}

// All returns the users by name.
func (u *Users) All() []*User {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.allLocked()
}

func (u *Users) allLocked() []*User {
	var all []*User
	for _, name := range slices.Sorted(maps.Keys(u.byName)) {
		all = append(all, u.byName[name])
	}
	return all
}

// Authenticate returns the user if the password is his, or nil. For a name that nobody has it does
// the same work as for a wrong password, so that the time doesn't reveal which names there are.
func (u *Users) Authenticate(name, password string) *User {
	user, rules := u.Find(name), u.nobody
	if user != nil {
		rules = user.Rules()
	}
	if !rules.Accepts(password) {
		return nil
	}
	return user
}

// Next returns the rules that a user, new or not, has after rules, without
// putting them in force.
func (u *Users) Next(name string, words []string) (*Rules, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.nextLocked(name, words)
}

func (u *Users) nextLocked(name string, words []string) (*Rules, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	open := u.openChannels.Load()
	next := NewRules(u.Commands, open)
	if user := u.byName[name]; user != nil {
		next = user.Rules().Clone()
		next.openChannels = open
	}
	if err := next.applyAll(words); err != nil {
		return nil, err
	}
	if err := next.checkLevel(u.byName[name]); err != nil {
		return nil, err
	}
	return next, nil
}

// Set changes a user by rules, or creates him: all of them or, with an error, none.
func (u *Users) Set(name string, words []string) (Change, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	next, err := u.nextLocked(name, words)
	if err != nil {
		return Change{}, err
	}
	return u.putLocked(name, next), nil
}

// putLocked puts rules in force.
func (u *Users) putLocked(name string, next *Rules) (c Change) {
	user := u.byName[name]
	if user == nil {
		user = &User{Name: name}
		u.byName[name] = user
	} else {
		c.Limited = []*User{user}
	}
	user.rules.Store(next)
	u.version.Add(1)
	return c
}

// Delete removes users and returns those that there were. With the default user among the
// names it removes nobody.
func (u *Users) Delete(names []string) (c Change, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if slices.Contains(names, DefaultName) {
		return c, ErrDefault
	}
	for _, name := range names {
		if user := u.byName[name]; user != nil {
			u.dropLocked(user)
			c.Gone = append(c.Gone, user)
		}
	}
	return c, nil
}

func (u *Users) dropLocked(user *User) {
	user.gone.Store(true)
	delete(u.byName, user.Name)
	u.version.Add(1)
}

// Replace puts a whole set of users in the place of the present one. The default
// user stays, with new rules; a set without him gives him back everything. As in
// Redis all others are new users, whose predecessors' connections end.
func (u *Users) Replace(all map[string]*Rules) (c Change) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, user := range u.allLocked() {
		if user != u.standard {
			u.dropLocked(user)
			c.Gone = append(c.Gone, user)
		}
	}
	standard := all[DefaultName]
	if standard == nil {
		standard = All(u.Commands)
	}
	u.putLocked(DefaultName, standard)
	for name, rules := range all {
		u.putLocked(name, rules)
	}
	c.Limited = []*User{u.standard}
	return c
}

// ErrDefaultOff is returned by DefaultPassword where no password would let anybody in.
var ErrDefaultOff = errors.New("the default user is off: ACL SETUSER default on")

// DefaultPassword sets the default user's password, none for "": requirepass. With an error
// nothing has changed.
func (u *Users) DefaultPassword(password string) error {
	if !u.Default().Rules().On() {
		return ErrDefaultOff
	}
	rules := []string{"resetpass", ">" + password}
	if password == "" {
		rules[1] = "nopass"
	}
	_, err := u.Set(DefaultName, rules)
	return err
}
