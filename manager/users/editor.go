package users

import (
	"context"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// This file has the steps that all edits of users, roles and ACLs share. An edit changes only the
// cluster's replicated state. The Keeper, a task of the leading manager, then sends the resulting
// ACL users to the databases. A request waits briefly for that, so that the change is normally in
// effect when the caller gets the response.

// Cluster gives access to the cluster's state and databases.
type Cluster interface {
	State() *state.State
	// Change edits the state and returns the result once it is stored. edit may be called more than
	// once, and returns nil events if there is nothing to store.
	Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error)
	// Command runs read-only commands on a member, and Operate runs commands that make changes.
	// Both stop at the first error and return it.
	Command(ctx context.Context, s *state.State, d *state.Database, at *state.Member, commands ...[]any) ([]string, error)
	Operate(ctx context.Context, s *state.State, d *state.Database, at *state.Member, commands ...[]any) ([]string, error)
	// Reachable returns a database's reachable members, in the order in which to query them.
	Reachable(d *state.Database) []*state.Member
	// Told returns the leading manager's Keeper.Reached, or 0 if that manager does not respond.
	Told(ctx context.Context) int64
}

// Editor changes users, roles and ACLs on behalf of By. The caller checks that By may make the
// request; the Editor adds the checks that depend on the object being changed.
type Editor struct {
	Cluster
	By *access.Principal
	// Try requests a dry run: the change is validated but not stored.
	Try bool

	database int // the database that the logged event is about, or 0
}

// TooEarly returns the error for a cluster in which some managers do not support roles yet, and
// would treat every user as an administrator.
func TooEarly() *state.Problem {
	return &state.Problem{Code: "busy", Text: "some machines run a release that does not support roles: upgrade their managers first", Busy: true}
}

// change is changeAlways for edits that require all managers to support roles.
func (e Editor) change(ctx context.Context, edit func(*state.State) (what, text string, err error)) (*state.State, error) {
	return e.changeAlways(ctx, func(s *state.State) (string, string, error) {
		if s.Format < state.RoleObjects {
			return "", "", TooEarly()
		}
		return edit(s)
	})
}

// changeAlways edits the state at any format level, and waits briefly for the databases to apply
// the change. edit returns the type and text of the event to log; an empty type means no change. An
// edit that leaves no administrator is refused.
func (e Editor) changeAlways(ctx context.Context, edit func(*state.State) (what, text string, err error)) (*state.State, error) {
	var tried *state.State
	s, err := e.Change(ctx, e.By.Name, func(s *state.State) ([]system.Event, error) {
		administrated := s.Administrated()
		what, text, err := edit(s)
		if err != nil {
			return nil, err
		}
		if administrated && !s.Administrated() {
			return nil, state.Invalid("change_last_admin_role_not_allowed", "the cluster would have no administrator left: first give another user the role %s", s.Roles[state.Administrators].Name)
		}
		if tried = s; e.Try || what == "" {
			return nil, nil
		}
		return []system.Event{{Type: what, Database: e.database, Text: text}}, nil
	})
	if err != nil || e.Try {
		return tried, err
	}
	e.await(ctx, s)
	return s, nil
}

// requireAdmin refuses a change that concerns an administrator or an administrator role, unless
// e.By is an administrator. Otherwise, anyone who manages users could become one.
func (e Editor) requireAdmin(administrator bool) error {
	if administrator && !e.By.MayEverywhere(access.UpdateCluster) {
		return &state.Problem{Code: "unauthorized_action", Text: "only administrators can change an administrator or grant an administrator role"}
	}
	return nil
}

// mayGrantEverywhere checks a change of a role's ACL for all databases. It needs the permission that
// granting the ACL in each database would need.
func (e Editor) mayGrantEverywhere(changes bool) error {
	if changes && !e.By.MayEverywhere(access.UpdateDatabase) {
		return &state.Problem{Code: "unauthorized_action", Text: "changing a role's access to all databases also requires the permission update_bdb for the whole cluster"}
	}
	return nil
}

// propagationTimeout limits how long a request waits for the databases to apply its change.
const propagationTimeout = 2 * time.Second

// await waits until the Keeper has processed s for all databases, or until propagationTimeout. An
// unreachable database receives the change when it returns.
func (e Editor) await(ctx context.Context, s *state.State) {
	ctx, cancel := context.WithTimeout(ctx, propagationTimeout)
	defer cancel()
	for e.Told(ctx) < s.Revision && ctx.Err() == nil {
		retry.Sleep(ctx, 20*time.Millisecond)
	}
}
