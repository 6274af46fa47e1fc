package control

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/shards"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// This file reconciles databases with their desired state. Each step first inspects the running
// database and is safe to repeat, so any manager can continue after an interruption.

// Databases is the reconciler for databases.
type Databases struct {
	Cluster  Cluster
	Machines Machines
	Users    Users
	Log      hclog.Logger
	// Recover takes the next step in recovering a database from a single member, and reports
	// whether such a recovery is in progress.
	Recover func(ctx context.Context, d *state.Database) (bool, error)

	defaults defaults
}

// Users manages the ACLs of databases.
type Users interface {
	// Default returns the ACL rules of the default user.
	Default(w *state.Wanted) []string
	// Limited reports whether a database's users already have the current restrictions.
	Limited(d *state.Database) bool
	// Limit applies those restrictions through the reachable member at.
	Limit(ctx context.Context, s *state.State, d *state.Database, at *state.Member) error
}

// Task returns the task that reconciles all databases, including the system database.
func (b *Databases) Task() Task {
	return Task{Name: "reconcile a database", Of: everyDatabase, Due: b.due, Step: b.reconcile, Explain: b.explain}
}

func everyDatabase(s *state.State) []int { return slices.Collect(maps.Keys(s.Databases)) }

// operate runs modifying commands on a member, fenced by the term in s.
func (b *Databases) operate(ctx context.Context, s *state.State, d *state.Database, member *state.Member, commands ...[]any) ([]string, error) {
	return b.Machines.Command(ctx, s, d, member, s.Term, commands)
}

// command runs read-only commands on a member.
func (b *Databases) command(ctx context.Context, s *state.State, d *state.Database, member *state.Member, commands ...[]any) ([]string, error) {
	return b.Machines.Command(ctx, s, d, member, 0, commands)
}

// createTimeout is how long a new database may take to start.
const createTimeout = 2 * time.Minute

// due reports whether a database needs reconciliation.
func (b *Databases) due(s *state.State, id int) bool {
	d := s.Databases[id]
	switch {
	case d == nil, d.Status == state.Failed:
		return false // a failed database can only be deleted
	case d.Status != state.Active, d.Reason != "", d.ID != state.System && !b.Users.Limited(d):
		return true
	}
	for _, member := range d.Members {
		if !member.Joined && b.Machines.Up(member.Machine) || member.Recover != 0 {
			return true
		}
	}
	return len(b.misplaced(s, d)) > 0 || d.ID != state.System && b.needsResize(s, d) || b.witnessNeeded(s, d) || b.witnessCandidate(s, d, 0) != nil
}

// reconcile runs one step, with faster retries during an adoption.
func (b *Databases) reconcile(ctx context.Context, s *state.State, id int) error {
	d := s.Databases[id]
	if d.Adoption != nil { // clients may be waiting
		return Urgent(b.step(ctx, s, d))
	}
	return b.step(ctx, s, d)
}

// explain records why a database has not reached its desired state.
func (b *Databases) explain(ctx context.Context, s *state.State, id int, why error) {
	d := s.Databases[id]
	if d.Reason == why.Error() {
		return
	}
	_, err := b.Cluster.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
		now := s.Databases[d.ID]
		if now == nil || now.Status == state.Active && len(now.Members) > 0 && d.Status != state.Active {
			return nil, nil
		}
		now.Reason = why.Error()
		severity := "WARNING"
		if errors.As(why, new(Later)) {
			severity = "INFO"
		}
		return []system.Event{{Type: events.DatabaseDelayed, Severity: severity, Database: d.ID, Text: why.Error()}}, nil
	})
	if err != nil {
		b.Log.Warn("cannot record why a database is not ready", "database", d.Wanted.Name, "reason", err)
	}
}

// step runs the stages of reconciliation in order, and returns at the first one that must wait.
// When all are done, it marks the database as active.
func (b *Databases) step(ctx context.Context, s *state.State, d *state.Database) error {
	if d.Status == state.Deleting {
		return b.finishDeletion(ctx, d)
	}
	if recovers, err := b.Recover(ctx, d); recovers || err != nil {
		return err
	}
	if d.Adoption != nil {
		if begun, err := b.beginStep(ctx, s, d); !begun || err != nil {
			return err
		}
	}
	now, at, err := Look(ctx, s, d, b.Machines)
	if err != nil {
		return b.failedToBegin(ctx, d, err)
	}
	if err := b.promote(ctx, s, d, now); err != nil {
		return err
	}
	if err := b.mergeShards(ctx, s, d, now, at); err != nil {
		return err
	}
	if done, err := b.rearrange(ctx, s, d, now, at); !done || err != nil {
		return err
	}
	if d.Adoption != nil {
		return b.takeOver(ctx, s, d, now, at)
	}
	if d.Lead != 0 {
		return b.failOver(ctx, s, d, at)
	}
	if d.Status == state.Changing {
		if err := b.upgradeNext(ctx, s, d, now); err != nil {
			return err
		}
	}
	if d.Status != state.Active && d.ID != state.System {
		if err := b.reshard(ctx, s, d, now, at); err != nil {
			return err
		}
	}
	if d.Status == state.Changing && d.ID != state.System {
		if err := b.apply(ctx, s, d, at); err != nil {
			return err
		}
	}
	for name, value := range d.Wanted.Directives {
		if _, err := b.operate(ctx, s, d, at, []any{"CONFIG", "SET", name, value}); err != nil {
			return err
		}
	}
	if d.Status != state.Active && d.Wanted.Region.Name != "" {
		if err := b.setUpRegion(ctx, s, d, at); err != nil {
			return err
		}
	}
	if err := b.demote(ctx, s, d, now); err != nil {
		return err
	}
	if d.ID != state.System && !b.Users.Limited(d) {
		if err := b.Users.Limit(ctx, s, d, at); err != nil {
			return err
		}
	}
	_, err = b.Cluster.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
		then := s.Databases[d.ID]
		if then == nil || then.Action != d.Action || then.Status != d.Status {
			return nil, nil // the desired state has changed meanwhile
		}
		news := then.Status != state.Active || then.Reason != ""
		then.Status, then.Reason, then.Wanted.Directives = state.Active, "", nil
		for _, member := range then.Members {
			if !member.Joined && b.Machines.Up(member.Machine) && now.Has(now.Node(s.HostOf(then, member))) {
				member.Joined, news = true, true
			}
		}
		if !news { // avoid a needless event, which would wake every manager
			return nil, nil
		}
		return []system.Event{{Type: events.DatabaseReady, Database: d.ID, Text: d.Wanted.Name}}, nil
	})
	return err
}

// Look queries a database's layout with CLUSTER STATE, and also returns the member that replied.
func Look(ctx context.Context, s *state.State, d *state.Database, m Machines) (now *shards.Layout, at *state.Member, err error) {
	for _, member := range d.AskedFirst() {
		if !m.Up(member.Machine) {
			continue
		}
		texts, failed := m.Command(ctx, s, d, member, 0, [][]any{{"CLUSTER", "STATE"}})
		if failed != nil {
			err = errors.Join(err, failed)
			continue
		}
		if now, err = shards.Parse(texts[0]); err != nil {
			return nil, nil, err
		}
		if now.Node(s.HostOf(d, member)) != "" {
			return now, member, nil
		}
		err = Later("its replicas have not connected to each other yet")
	}
	if err == nil {
		err = errors.New("none of its machines is up")
	}
	return nil, nil, err
}

// failedToBegin marks a new database as failed and drops its members if a server cannot start or
// createTimeout has passed. Otherwise it returns err, so that the step is retried.
func (b *Databases) failedToBegin(ctx context.Context, d *state.Database, err error) error {
	if d.Status != state.Pending {
		return err
	}
	why, hopeless := "", false
	for _, member := range d.Members {
		r := b.Machines.Last(member.Machine)
		if r == nil {
			continue
		}
		for _, one := range r.Servers {
			if one.Name == state.ServerName(d.ID, member) && one.Problem != "" {
				why = fmt.Sprintf("node %d: %s", member.Machine, one.Problem)
				hopeless = hopeless || !strings.HasPrefix(one.Problem, "signal: ") // A killed server is restarted.
			}
		}
	}
	if !hopeless && time.Since(d.Created) < createTimeout {
		return err
	}
	if why == "" {
		why = err.Error()
	}
	_, err = b.Cluster.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
		now := s.Databases[d.ID]
		if now == nil || now.Status != state.Pending {
			return nil, nil
		}
		now.Status, now.Reason, now.Members = state.Failed, why, nil
		return []system.Event{{Type: events.DatabaseFailed, Severity: "ERROR", Database: d.ID, Text: why}}, nil
	})
	return err
}

// apply sends the desired settings to a running database.
func (b *Databases) apply(ctx context.Context, s *state.State, d *state.Database, at *state.Member) error {
	set := []any{"CONFIG", "SET"}
	for _, one := range host.SharedSettings(&d.Wanted) {
		set = append(set, one[0], one[1])
	}
	if _, err := b.operate(ctx, s, d, at, set); err != nil {
		return err
	}
	if err := b.setDefaultUser(ctx, d.ID, at); err != nil {
		return err
	}
	for _, member := range d.Members {
		if b.Machines.Up(member.Machine) { // the others read their configuration files when they return
			r := b.Machines.Last(member.Machine)
			if r == nil {
				return Later(fmt.Sprintf("node %d has not reported its data directory yet", member.Machine))
			}
			set := []any{"CONFIG", "SET"}
			for _, one := range host.OwnSettings(d, member, r.Dir) {
				if one[0] != "quorate-memory-limit" || !b.stillEvicts(ctx, s, d, member) {
					set = append(set, one[0], one[1])
				}
			}
			if _, err := b.operate(ctx, s, d, member, set); err != nil {
				return err
			}
		}
	}
	return nil
}

// stillEvicts reports whether a member of a cache that has been shrunk holds too much data for its
// new process limit, under which it would refuse writes. It then keeps the old limit until the next
// change or restart.
func (b *Databases) stillEvicts(ctx context.Context, s *state.State, d *state.Database, member *state.Member) bool {
	limit := host.ProcessMemory(&d.Wanted)
	if limit == 0 || d.Wanted.Eviction == "noeviction" {
		return false
	}
	texts, err := b.command(ctx, s, d, member, []any{"INFO", "memory"})
	if err != nil {
		return false
	}
	number := func(name string) int64 {
		_, rest, _ := strings.Cut(texts[0], "\n"+name+":")
		text, _, _ := strings.Cut(rest, "\r")
		n, _ := strconv.ParseInt(text, 10, 64) // A missing field counts as 0.
		return n
	}
	return number("used_memory") > limit/2 && number("process_memory_limit") > limit
}

// finishDeletion removes a database from the state once no reachable machine has a server for it.
// Unreachable machines delete their servers when they return.
func (b *Databases) finishDeletion(ctx context.Context, d *state.Database) error {
	for _, member := range d.Members {
		if b.runs(ctx, d, member) {
			return Later(fmt.Sprintf("node %d is deleting its data", member.Machine))
		}
	}
	b.deleteAdoptionUser(ctx, d)
	_, err := b.Cluster.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
		delete(s.Databases, d.ID)
		return []system.Event{{Type: events.DatabaseDeleted, Database: d.ID, Text: d.Wanted.Name}}, nil
	})
	return err
}
