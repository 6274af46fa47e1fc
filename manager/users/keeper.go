package users

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// Users, roles and ACLs are edited in the cluster's state, but each database authenticates its own
// clients. This file sends the databases the ACL commands that keep their users up to date.
//
// Only the leading manager updates a database's users, one change at a time, because a delayed
// command from another manager could restore a revoked permission. The manager that edited the
// state polls the leading manager for progress (Editor.await).

// stepTimeout limits one attempt to update a database's users.
const stepTimeout = 10 * time.Second

// Keeper reconciles each database's ACL users with the state. It is safe for concurrent use.
type Keeper struct {
	Cluster
	Log hclog.Logger

	mu       sync.Mutex
	term     int64                     // a new term resets the maps, which may be outdated
	known    map[int]map[string]string // the rules last sent, by database and user name
	tried    map[int]int64             // the revision last applied or attempted, by database
	rejected map[int]rejection         // by database
}

// Task returns the task through which the leading manager runs the Keeper.
func (k *Keeper) Task() control.Task {
	return control.Task{Name: "apply users to a database", Of: (*state.State).DatabaseIDs, Due: k.Due, Step: k.Step}
}

// Due reports whether a database needs a Step. If not, it records the database as up to date with
// s.
func (k *Keeper) Due(s *state.State, id int) bool {
	d := s.Databases[id]
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.term != s.Term || k.known == nil {
		k.term, k.known, k.tried = s.Term, map[int]map[string]string{}, map[int]int64{}
		k.rejected = map[int]rejection{}
	}
	if d != nil && serves(d) && k.dueLocked(d, Accounts(s, d)) {
		return true
	}
	k.tried[id] = s.Revision
	return false
}

// serves reports whether d is a user database whose status allows it to receive commands.
func serves(d *state.Database) bool {
	return d.ID != state.System && slices.Contains([]state.Status{state.Active, state.Changing, state.Recovering}, d.Status)
}

// dueLocked reports whether users must be deleted or sent, or d.UsersProblem is outdated.
func (k *Keeper) dueLocked(d *state.Database, now []Account) bool {
	return len(toDelete(d, now)) > 0 || len(k.outdatedLocked(d, now)) > 0 || d.UsersProblem != k.rejected[d.ID].describe(now)
}

// outdatedLocked returns the accounts to send to a database. If there are any, they include all
// that it has rejected.
func (k *Keeper) outdatedLocked(d *state.Database, now []Account) (set []Account) {
	rejected := k.rejected[d.ID]
	changed := func(a Account) bool { return k.known[d.ID][a.Name] != a.text() }
	if time.Now().Before(rejected.retryAt) && !slices.ContainsFunc(now, changed) {
		return nil
	}
	for _, a := range now {
		if changed(a) || rejected.reasons[a.Name] != "" {
			set = append(set, a)
		}
	}
	return set
}

// Step deletes a database's removed users, and then sends the changed ones. It records the result
// in Database.Gone and Database.UsersProblem.
func (k *Keeper) Step(ctx context.Context, s *state.State, id int) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	defer func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		if k.term == s.Term { // also after a failure, so that requests do not keep waiting
			k.tried[id] = s.Revision
		}
	}()
	d := s.Databases[id]
	now := Accounts(s, d)
	var commands [][]any
	forget := toDelete(d, now)
	if len(forget) > 0 {
		command := []any{"ACL", "DELUSER"}
		for _, name := range forget {
			command = append(command, name)
		}
		commands = append(commands, command)
	}
	k.mu.Lock()
	set, rejected := k.outdatedLocked(d, now), k.rejected[id]
	// A step that fails may have applied some of its commands.
	for _, name := range forget {
		delete(k.known[id], name)
	}
	for _, a := range set {
		delete(k.known[id], a.Name)
		commands = append(commands, a.setCommand())
	}
	k.mu.Unlock()
	reasons, err := k.send(ctx, s, d, commands)
	if err != nil {
		return err
	}
	for name, reason := range reasons {
		if rejected.reasons[name] != reason {
			k.Log.Error("a database rejected a user's ACL rules, so the user cannot connect; check whether its release is older than the managers'", "database", d.Wanted.Name, "user", name, "reason", reason)
		}
	}
	if len(set) > 0 {
		rejected = rejection{reasons, time.Now().Add(retryRejectedIn)}
	}
	k.mu.Lock()
	if k.term == s.Term {
		known := map[string]string{}
		for _, a := range now {
			known[a.Name] = a.text()
		}
		k.known[d.ID], k.rejected[d.ID] = known, rejected
	}
	k.mu.Unlock()
	problem := rejected.describe(now)
	if len(forget) == 0 && problem == d.UsersProblem {
		return nil
	}
	_, err = k.Change(ctx, "", func(then *state.State) ([]system.Event, error) {
		d := then.Databases[d.ID]
		if d == nil || then.Term != s.Term { // a new leader may have re-created a deleted user
			return nil, nil
		}
		d.Gone = slices.DeleteFunc(d.Gone, func(name string) bool { return slices.Contains(forget, name) })
		return recordProblem(d, problem), nil
	})
	return err
}

// unreachableTimeout limits an attempt to contact a machine that is considered unreachable.
const unreachableTimeout = time.Second

// sendUnreachable is send for a database without reachable members. It tries each member in turn.
func (k *Keeper) sendUnreachable(ctx context.Context, s *state.State, d *state.Database, commands [][]any) (map[string]string, error) {
	for _, at := range d.Members {
		ctx, cancel := context.WithTimeout(ctx, unreachableTimeout)
		reasons, err := k.sendToMember(ctx, s, d, at, commands)
		cancel()
		if err == nil {
			return reasons, nil
		}
	}
	return nil, control.Urgent(control.Later("none of its machines is responding"))
}

// send runs ACL commands on a database. It returns the reason for each user whose rules the
// database rejects.
func (k *Keeper) send(ctx context.Context, s *state.State, d *state.Database, commands [][]any) (map[string]string, error) {
	if len(commands) == 0 {
		return nil, nil
	}
	members := k.Reachable(d)
	// A returning machine serves clients some seconds before it is considered reachable.
	if len(members) == 0 {
		return k.sendUnreachable(ctx, s, d, commands)
	}
	return k.sendToMember(ctx, s, d, members[0], commands)
}

// sendToMember is send for one member. It deletes the users whose rules are rejected.
func (k *Keeper) sendToMember(ctx context.Context, s *state.State, d *state.Database, at *state.Member, commands [][]any) (map[string]string, error) {
	if _, err := k.Operate(ctx, s, d, at, commands...); rejectionReason(err) == "" {
		return nil, err
	}
	reasons := map[string]string{}
	for _, command := range commands {
		_, err := k.Operate(ctx, s, d, at, command)
		if reason := rejectionReason(err); reason != "" {
			reasons[fmt.Sprint(command[2])] = reason
			_, err = k.Operate(ctx, s, d, at, []any{"ACL", "DELUSER", command[2]})
		}
		if err != nil {
			return nil, err
		}
	}
	return reasons, nil
}

// Reached returns the highest revision that the Keeper has applied, or tried to apply, to every
// database.
func (k *Keeper) Reached(s *state.State) int64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	least := s.Revision
	for _, id := range s.DatabaseIDs() {
		least = min(least, k.tried[id])
	}
	return least
}
