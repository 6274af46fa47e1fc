// Package access defines roles and checks permissions. Each request has a [Principal], and each
// route declares the permission ([Right]) that it requires. No other code makes decisions based on
// the caller's identity.
//
// Routes require permissions instead of roles, because administrators define roles at run time,
// while a route's needs are known when it is written. A role is a set of permissions, which have
// the same names as in Redis Enterprise.
package access

import (
	"context"
	"fmt"
	"slices"
)

// Way is an authentication method.
type Way int

// The authentication methods.
const (
	Password Way = iota + 1
	Machine      // the system user that runs this manager; needs no password
	Token        // a temporary token issued at login
	Session      // a browser's session cookie
)

// Source is the external identity provider of a principal, or "" for the cluster's own users.
type Source string

// The sources.
const (
	LDAP Source = "ldap" // see package ldap
	SSO  Source = "sso"  // single sign-on; see package sso
)

// Grant is the access that one role gives to a principal.
type Grant struct {
	Role Management
	// Databases limits the grant to these databases. nil means the whole cluster.
	Databases []int
}

// Principal is the authenticated sender of a request. The zero value has no permissions.
type Principal struct {
	Name   string // as logged: the user's name, or node:ID for a machine's Owner
	User   int    // the user's ID; 0 if the principal is not a user of the cluster
	How    Way
	Grants []Grant
	// By is the identity provider that authenticated an external user. Groups are that user's
	// groups which map to roles.
	By     Source
	Groups []string
	// Expired means that the user must change the password before doing anything else.
	Expired bool
}

// Directory authenticates external users, for example against an LDAP server.
type Directory interface {
	// Authenticate verifies a password and returns the user's groups.
	Authenticate(ctx context.Context, name, password string) (groups []string, err error)
}

// Owner returns the principal for the system user that runs a machine's manager. It has an
// administrator's permissions, but no account.
func Owner(machine int) *Principal {
	return &Principal{Name: fmt.Sprint("node:", machine), How: Machine, Grants: []Grant{{Role: Admin}}}
}

// May reports whether the principal has a permission, even if only for some databases.
func (p *Principal) May(r Right) bool {
	return p.has(r, func(Grant) bool { return true })
}

// MayEverywhere reports whether the principal has a permission for the whole cluster.
func (p *Principal) MayEverywhere(r Right) bool {
	return p.has(r, func(g Grant) bool { return g.Databases == nil })
}

// MayWith reports whether the principal has a permission for a database.
func (p *Principal) MayWith(r Right, database int) bool {
	return p.has(r, func(g Grant) bool { return g.Databases == nil || slices.Contains(g.Databases, database) })
}

func (p *Principal) has(r Right, about func(Grant) bool) bool {
	return p.How != 0 && slices.ContainsFunc(p.Grants, func(g Grant) bool { return about(g) && g.Role.May(r) })
}

// Sees reports whether a database is visible to the principal. Lists omit the invisible ones.
func (p *Principal) Sees(database int) bool { return p.MayWith(ViewDatabases, database) }

// SeesAll reports whether all databases are visible to the principal.
func (p *Principal) SeesAll() bool { return p.MayEverywhere(ViewDatabases) }
