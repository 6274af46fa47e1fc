package users

import (
	"context"
	"slices"
	"strings"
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

	mu    sync.Mutex
	term  int64                     // of the manager that leads; what another one has done isn't known
	known map[int]map[string]string // what each database was told of its accounts, by name
	tried map[int]int64             // revision of the state that each database was last brought to, or was to be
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
	known := k.known[d.ID]
	return len(gone(d, now)) > 0 || slices.ContainsFunc(now, func(a Account) bool { return known[a.Name] != a.text() })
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
	var set []Account
	for _, a := range now {
		if k.known[d.ID][a.Name] != a.text() {
			set = append(set, a)
		}
	}
	k.mu.Unlock()
	for _, a := range set {
		commands = append(commands, a.set())
	}
	if err := k.tell(ctx, s, d, commands); err != nil {
		return err
	}
	k.mu.Lock()
	if k.term == s.Term {
		known := map[string]string{}
		for _, a := range now {
			known[a.Name] = a.text()
		}
		k.known[d.ID] = known
	}
	k.mu.Unlock()
	if len(forget) == 0 {
		return nil
	}
	_, err := k.Change(ctx, "", func(then *state.State) ([]system.Event, error) {
		d := then.Databases[d.ID]
		if d == nil || then.Term != s.Term { // somebody else leads, and may have brought one of them back
			return nil, nil
		}
		d.Gone = slices.DeleteFunc(d.Gone, func(name string) bool { return slices.Contains(forget, name) })
		return []system.Event{}, nil
	})
	return err
}

// refusedRule is in the answer to a rule that a server doesn't know: its release may be older than that of the managers.
const refusedRule = "Error in ACL SETUSER modifier"

// callsBackIn is how long a machine that seems to be away has for an answer.
const callsBackIn = time.Second

// callBack tells a database its users that seems to be away.
func (k *Keeper) callBack(ctx context.Context, s *state.State, d *state.Database, commands [][]any) error {
	for _, at := range d.Members {
		ctx, cancel := context.WithTimeout(ctx, callsBackIn)
		_, err := k.Operate(ctx, s, d, at, commands...)
		cancel()
		if err == nil {
			return nil
		}
	}
	return control.Later("none of its machines is responding")
}

// tell sends a database commands about its users. Who has a rule that it refuses is to have none, rather than the one from before.
func (k *Keeper) tell(ctx context.Context, s *state.State, d *state.Database, commands [][]any) error {
	members := k.Reachable(d)
	if len(members) == 0 { // a machine that comes back serves at once, and is known to be back some seconds later
		return control.Urgent(k.callBack(ctx, s, d, commands))
	}
	_, err := k.Operate(ctx, s, d, members[0], commands...)
	if err == nil || !strings.Contains(err.Error(), refusedRule) {
		return err
	}
	for _, command := range commands {
		_, err := k.Operate(ctx, s, d, members[0], command)
		if err != nil && strings.Contains(err.Error(), refusedRule) {
			k.Log.Error("a database rejected a user's ACL rules, so the user cannot connect; check whether its release is older than the managers'", "database", d.Wanted.Name, "user", command[2], "reason", err)
			_, err = k.Operate(ctx, s, d, members[0], []any{"ACL", "DELUSER", command[2]})
		}
		if err != nil {
			return err
		}
	}
	return nil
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
