package session

import (
	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/ldap"
	"github.com/quorate/quorate/manager/sso"
	"github.com/quorate/quorate/manager/state"
)

// User returns the principal for a local user, with the user's current roles.
func User(s *state.State, u *state.User, how access.Way) *access.Principal {
	return &access.Principal{Name: u.Key(), User: u.ID, How: how, Grants: s.GrantsOf(u)}
}

// Guest returns the principal for an external user whom LDAP or SSO has just authenticated, with
// the roles that the groups are mapped to. It returns nil if there are no such roles, or if a local
// user has the same name: local users take precedence.
func Guest(s *state.State, by access.Source, name string, groups []string, how access.Way) *access.Principal {
	who := guest(s, by, name, ldap.Keys(s, by, groups))
	if who != nil {
		who.How = how
	}
	return who
}

// guest is like Guest, but takes the keys of group mappings, which keep cookies short.
func guest(s *state.State, by access.Source, name string, keys []string) *access.Principal {
	grants := s.GrantsOf(&state.User{Roles: ldap.RolesByKey(s, keys)})
	if name == "" || len(grants) == 0 || s.Cluster.User(name) != nil {
		return nil
	}
	return &access.Principal{Name: name, By: by, Groups: keys, Grants: grants}
}

// providerDigest returns a digest of an identity provider's settings, or "" if logins to the
// managers through it are disabled.
func providerDigest(s *state.State, by access.Source) string {
	switch by {
	case access.LDAP:
		return ldap.Vouched(s)
	case access.SSO:
		return sso.Vouched(s)
	}
	return ""
}
