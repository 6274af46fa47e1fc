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

// Only the leading manager changes the users of databases, and one change after the other for each: a late command of somebody else could bring back
// what was taken away. Whoever has made a change asks that one how far it is (await).

// answersIn is how long a database may take to learn its users.
const answersIn = 10 * time.Second

// Keeper has databases know the users that they are to have. Safe for concurrent use.
type Keeper struct {
	Cluster
	Log hclog.Logger

	mu       sync.Mutex
	term     int64                     // of the manager that leads; what another one has done isn't known
	known    map[int]map[string]string // what each database was told of its accounts, by name
	tried    map[int]int64             // revision of the state that each database was last brought to, or was to be
	rejected map[int]rejection         // by database
}

// Task is what the leading manager does by it.
func (k *Keeper) Task() control.Task {
	return control.Task{Name: "apply users to a database", Of: (*state.State).DatabaseIDs, Due: k.Due, Step: k.Step}
}

// Due reports whether a database doesn't know yet what a state says of its users.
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

// serves reports whether a database can be told something.
func serves(d *state.Database) bool {
	return d.ID != state.System && slices.Contains([]state.Status{state.Active, state.Changing, state.Recovering}, d.Status)
}

// dueLocked reports whether there is something to tell a database.
func (k *Keeper) dueLocked(d *state.Database, now []Account) bool {
	return len(gone(d, now)) > 0 || len(k.outdatedLocked(d, now)) > 0 || d.UsersProblem != k.rejected[d.ID].describe(now)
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

// Step tells a database what is different. What somebody may no more comes first.
func (k *Keeper) Step(ctx context.Context, s *state.State, id int) error {
	ctx, cancel := context.WithTimeout(ctx, answersIn)
	defer cancel()
	defer func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		if k.term == s.Term { // one that doesn't answer holds nobody up
			k.tried[id] = s.Revision
		}
	}()
	d := s.Databases[id]
	now := Accounts(s, d)
	var commands [][]any
	forget := gone(d, now)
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
		commands = append(commands, a.set())
	}
	k.mu.Unlock()
	reasons, err := k.tell(ctx, s, d, commands)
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
		if d == nil || then.Term != s.Term { // somebody else leads, and may have brought one of them back
			return nil, nil
		}
		d.Gone = slices.DeleteFunc(d.Gone, func(name string) bool { return slices.Contains(forget, name) })
		return recordProblem(d, problem), nil
	})
	return err
}

// callsBackIn is how long a machine that seems to be away has for an answer.
const callsBackIn = time.Second

// callBack tells a database its users that seems to be away.
func (k *Keeper) callBack(ctx context.Context, s *state.State, d *state.Database, commands [][]any) (map[string]string, error) {
	for _, at := range d.Members {
		ctx, cancel := context.WithTimeout(ctx, callsBackIn)
		reasons, err := k.tellMember(ctx, s, d, at, commands)
		cancel()
		if err == nil {
			return reasons, nil
		}
	}
	return nil, control.Urgent(control.Later("none of its machines is responding"))
}

// tell sends a database commands about its users. It returns the reason for each user whose rules
// the database rejects.
func (k *Keeper) tell(ctx context.Context, s *state.State, d *state.Database, commands [][]any) (map[string]string, error) {
	if len(commands) == 0 {
		return nil, nil
	}
	members := k.Reachable(d)
	if len(members) == 0 { // a machine that comes back serves at once, and is known to be back some seconds later
		return k.callBack(ctx, s, d, commands)
	}
	return k.tellMember(ctx, s, d, members[0], commands)
}

// tellMember is tell for one member. It deletes the users whose rules are rejected.
func (k *Keeper) tellMember(ctx context.Context, s *state.State, d *state.Database, at *state.Member, commands [][]any) (map[string]string, error) {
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

// Reached returns the revision of the state whose users all databases have that can be told.
func (k *Keeper) Reached(s *state.State) int64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	least := s.Revision
	for _, id := range s.DatabaseIDs() {
		least = min(least, k.tried[id])
	}
	return least
}
