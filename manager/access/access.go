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

// Way is how somebody has proved who he is.
type Way int

// The ways.
const (
	Password Way = iota + 1
	Machine      // he may run the manager of the machine that answers, and needs no password
	Token        // it stands for a password, for a while
	Session      // the same, in the cookie of a browser
)

// Source is who knows people that are no users of the cluster. "" is the cluster itself.
type Source string

// The sources.
const (
	LDAP Source = "ldap" // a directory: package ldap
	SSO  Source = "sso"  // a provider of single sign-on: package sso
)

// Grant is what one role allows somebody.
type Grant struct {
	Role Management
	// Databases are the only ones that it is about; nil: it is about the whole cluster.
	Databases []int
}

// Principal is who has sent a request. The zero value may do nothing.
type Principal struct {
	Name   string // of the user, or node:1 for who runs the manager of that machine: as the log has it
	User   int    // his number; 0: he is none of the cluster's users
	How    Way
	Grants []Grant
	// By is who vouches for somebody of whom the cluster has no password, and Groups are those that he has there, as far as they stand for roles.
	By     Source
	Groups []string
	// Expired: his password has to be replaced before he may do anything else.
	Expired bool
}

// Directory knows people whom the cluster has no password of, as a server of LDAP does.
type Directory interface {
	// Authenticate returns the groups that somebody belongs to, if the password is right.
	Authenticate(ctx context.Context, name, password string) (groups []string, err error)
}

// Owner is who runs the manager of a machine. He may do what administrators may, without being one.
func Owner(machine int) *Principal {
	return &Principal{Name: fmt.Sprint("node:", machine), How: Machine, Grants: []Grant{{Role: Admin}}}
}

// May reports whether the principal has a right, be it for some databases only.
func (p *Principal) May(r Right) bool {
	return p.has(r, func(Grant) bool { return true })
}

// MayEverywhere reports whether the principal has a right for the whole cluster.
func (p *Principal) MayEverywhere(r Right) bool {
	return p.has(r, func(g Grant) bool { return g.Databases == nil })
}

// MayWith reports whether the principal has a right for a database.
func (p *Principal) MayWith(r Right, database int) bool {
	return p.has(r, func(g Grant) bool { return g.Databases == nil || slices.Contains(g.Databases, database) })
}

func (p *Principal) has(r Right, about func(Grant) bool) bool {
	return p.How != 0 && slices.ContainsFunc(p.Grants, func(g Grant) bool { return about(g) && g.Role.May(r) })
}

// Sees reports whether a database exists for the principal. Others are in no list that he gets.
func (p *Principal) Sees(database int) bool { return p.MayWith(ViewDatabases, database) }

// SeesAll reports whether all databases exist for the principal.
func (p *Principal) SeesAll() bool { return p.MayEverywhere(ViewDatabases) }
