package users

import (
	"context"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// Cluster is what this package needs of a manager.
type Cluster interface {
	State() *state.State
	// Change edits the state, and returns the new one when it is stored. edit may be called again, and returns no events if there is nothing to change.
	Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error)
	// Command has a member of a database run commands that change nothing, and Operate others. They stop at the first error, and return it.
	Command(ctx context.Context, s *state.State, d *state.Database, at *state.Member, commands ...[]any) ([]string, error)
	Operate(ctx context.Context, s *state.State, d *state.Database, at *state.Member, commands ...[]any) ([]string, error)
	// Reachable returns the members of a database that answer, the best to ask first.
	Reachable(d *state.Database) []*state.Member
	// Told returns up to which revision of the state databases know their users, as the leading manager says; 0 if it doesn't answer.
	Told(ctx context.Context) int64
}

// Editor changes who may do what, for somebody who has the right to.
type Editor struct {
	Cluster
	By *access.Principal
	// Try: it only says whether that would work.
	Try bool

	database int // the database that the logged event is about, or 0
}

// TooEarly says that some machines have a manager that takes every user for an administrator.
func TooEarly() *state.Problem {
	return &state.Problem{Code: "busy", Text: "some machines run a release that does not support roles: upgrade their managers first", Busy: true}
}

// change edits the state as soon as all managers know roles. What edit returns is written into the log.
func (e Editor) change(ctx context.Context, edit func(*state.State) (what, text string, err error)) (*state.State, error) {
	return e.changeAlways(ctx, func(s *state.State) (string, string, error) {
		if s.Format < state.RoleObjects {
			return "", "", TooEarly()
		}
		return edit(s)
	})
}

// changeAlways is change for what managers of all releases know.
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

// mayTouch returns why somebody can't change a user, a role or what makes an administrator: only administrators can, else who manages users could be
// one by the next request.
func (e Editor) mayTouch(administrator bool) error {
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

// holdsIn is how long a request waits until what it has changed holds everywhere. A database that doesn't answer holds it up no longer.
const holdsIn = 2 * time.Second

// await returns when databases know the users of a state, or after a while: then they learn it when they answer.
func (e Editor) await(ctx context.Context, s *state.State) {
	ctx, cancel := context.WithTimeout(ctx, holdsIn)
	defer cancel()
	for e.Told(ctx) < s.Revision && ctx.Err() == nil {
		retry.Sleep(ctx, 20*time.Millisecond)
	}
}
