package security

import (
	"slices"
	"sync/atomic"
)

// A member is a user that an LDAP directory has authenticated. Each of its groups can map to an ACL
// user, which serves as a role, and the member gets the union of those roles' permissions. It keeps
// its own name in ACL WHOAMI, CLIENT LIST and ACL LOG.
//
// Roles are ordinary ACL users, so they are edited, stored and replicated like any other. Logging a
// member in as its role would make a group's members indistinguishable in logs, and allow only one
// role each. Creating an ACL user for each member would fill ACL LIST with past logins, and every
// change of a group would have to update them.
//
// A member's rules are recomputed on demand after users or the mapping have changed. A change
// therefore applies to the next command, and no list of members is needed.

// derived provides rules that are computed from those of ACL users. gone is true if none of those
// users exists and is enabled.
type derived interface {
	current() (rules *Rules, gone bool)
}

// member implements derived.
type member struct {
	users *Users
	roles func() []string
	now   atomic.Pointer[memberRules]
}

// memberRules caches a member's rules for one version of Users. gone is true if the member has no
// enabled role.
type memberRules struct {
	version uint64
	rules   *Rules
	gone    bool
}

// NewMember returns a directory user. roles returns the names of the ACL users to which its groups
// map. Call MappingChanged whenever that result changes.
func (u *Users) NewMember(name string, roles func() []string) (*User, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	return &User{Name: name, member: &member{users: u, roles: roles}}, nil
}

// MappingChanged invalidates the cached rules of all members.
func (u *Users) MappingChanged() { u.version.Add(1) }

// IsMember reports whether u is a directory user rather than an ACL user.
func (u *User) IsMember() bool { return u.member != nil }

func (m *member) current() (rules *Rules, gone bool) {
	version := m.users.version.Load()
	r := m.now.Load()
	if r == nil || r.version != version {
		r = m.users.combinedRules(version, m.roles())
		m.now.Store(r)
	}
	return r.rules, r.gone
}

// combinedRules returns the union of the named users' permissions. It ignores users that are
// disabled or do not exist.
func (u *Users) combinedRules(version uint64, names []string) *memberRules {
	all := &memberRules{version: version, rules: NewRules(u.Commands, false)}
	var selectors []*selector
	for _, name := range names {
		if user := u.Find(name); user != nil && user.Rules().On() {
			rules := user.Rules()
			selectors = append(append(selectors, rules.root), rules.others...)
		}
	}
	if len(selectors) == 0 {
		all.gone = true
		return all
	}
	if i := slices.IndexFunc(selectors, (*selector).unlimited); i > 0 {
		selectors[0], selectors[i] = selectors[i], selectors[0] // Rules.Unlimited checks only the root
	}
	all.rules.on, all.rules.root, all.rules.others = true, selectors[0], selectors[1:]
	return all
}
