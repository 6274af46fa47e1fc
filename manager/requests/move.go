package requests

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/bytesize"
	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/place"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/survey"
	"github.com/quorate/quorate/manager/system"
)

// This file handles manual shard migration and failover. Both are stored as desired state, which
// the leading manager implements while the database stays available (control/failover.go,
// control/members.go).
//
// A member is the process that holds all of a database's replicas on one machine, so those replicas
// migrate together. The primary can be chosen only for a database with one shard that is not in
// cluster mode. Otherwise the server balances the primaries itself, and would undo a manual choice.

// replica is a replica that a request names. The API calls each replica a shard.
type replica struct {
	survey.Shard
	member *state.Member
}

// findShards returns the replicas with the given IDs, if the caller may move all of them.
func (q *Requests) findShards(now *survey.Survey, who *access.Principal, ids []int) ([]replica, error) {
	if len(ids) == 0 {
		return nil, state.Invalid("missing_field", "shard_uids: at least one shard is required")
	}
	s := q.state()
	var all []replica
	for _, id := range ids {
		i := slices.IndexFunc(now.Shards, func(one survey.Shard) bool { return one.ID == id })
		if i < 0 || s.Databases[now.Shards[i].Database] == nil || !who.Sees(now.Shards[i].Database) {
			return nil, &state.Problem{Code: "shard_not_exist", Text: fmt.Sprintf("shard %d does not exist", id), Missing: true}
		}
		if d := s.Databases[now.Shards[i].Database]; !who.MayWith(access.MoveShard, d.ID) {
			return nil, &state.Problem{Code: "unauthorized_action", Text: fmt.Sprintf("shard %d belongs to %s and requires the permission %s on that database, which %s does not have", id, d.Wanted.Name, access.MoveShard, who.Name)}
		}
		member := s.Databases[now.Shards[i].Database].MemberOn(now.Shards[i].Machine)
		if member == nil {
			return nil, &state.Problem{Code: "db_busy", Text: fmt.Sprintf("shard %d is being migrated", id), Busy: true}
		}
		all = append(all, replica{now.Shards[i], member})
	}
	return all, nil
}

// FailOver requests that another replica take over from the given primaries, which must belong to
// one database. It returns that database. try requests a dry run.
func (q *Requests) FailOver(ctx context.Context, who *access.Principal, ids []int, try bool) (*state.Database, error) {
	return q.FailOverTo(ctx, who, ids, 0, try)
}

// FailOverTo is FailOver to the replica on a given machine, or to any replica if target is 0.
func (q *Requests) FailOverTo(ctx context.Context, who *access.Principal, ids []int, target int, try bool) (*state.Database, error) {
	now := q.Surveyor.SurveyNow(ctx)
	all, err := q.findShards(now, who, ids)
	if err != nil {
		return nil, err
	}
	for _, one := range all {
		switch {
		case one.Database != all[0].Database:
			return nil, state.Invalid("failover_shards_different_bdb", "shards %d and %d belong to different databases: specify shards of one database", all[0].ID, one.ID)
		case !one.Leads:
			return nil, state.Invalid("shard_is_slave", "shard %d is not a primary: specify the primary", one.ID)
		}
	}
	if problem := checkFailover(q.state(), all); problem != nil {
		return nil, problem
	}
	return q.editDatabase(ctx, who.Name, events.FailoverRequested, all[0].Database, try, func(_ *state.State, d *state.Database) error {
		var others []int
		for _, member := range d.Members {
			if member.Machine != all[0].Machine && !member.Leaving && !member.Witness && member.Joined && q.Machines.Up(member.Machine) {
				others = append(others, member.Machine)
			}
		}
		if target != 0 {
			if !slices.Contains(others, target) {
				return state.Invalid("failover_not_possible", "cannot fail over %s to node %d, which has no replica that can take over: choose another machine", d.Wanted.Name, target)
			}
			others = []int{target}
		}
		if len(others) == 0 {
			return state.Invalid("failover_not_possible", "database %d (%s) has no other replica on a machine that is up", d.ID, d.Wanted.Name)
		}
		d.Lead = slices.MinFunc(others, func(a, b int) int { return countPrimaries(now, a) - countPrimaries(now, b) })
		return nil
	})
}

// checkFailover returns a problem if the database's primaries cannot be chosen manually.
func checkFailover(s *state.State, all []replica) *state.Problem {
	d := s.Databases[all[0].Database]
	switch {
	case d.Wanted.Cluster:
		return state.Invalid("failover_not_possible", "cannot fail over %s: in cluster mode, each machine is the primary of its own shard. If a machine stops, its shards fail over automatically", d.Wanted.Name)
	case d.Wanted.Shards > 1:
		return state.Invalid("failover_not_possible", "cannot fail over %s: the primaries of its %d shards are always balanced over its machines. If a machine stops, its shards fail over automatically", d.Wanted.Name, d.Wanted.Shards)
	}
	return nil
}

// Migrate moves replicas to the target machine, or to any with enough memory if target is 0, and
// returns their databases. If roles is set, primaries stay primaries. try requests a dry run.
func (q *Requests) Migrate(ctx context.Context, who *access.Principal, ids []int, target int, roles, try bool) ([]*state.Database, error) {
	return q.MigrateWith(ctx, who, ids, Migration{Target: target, PreserveRoles: roles, DryRun: try})
}

// Migration holds the options of MigrateWith.
type Migration struct {
	Target        int // 0 means any machine with enough memory
	PreserveRoles bool
	// RequireMove rejects a target that already has a replica, instead of failing over to it.
	RequireMove bool
	DryRun      bool
}

// MigrateWith is Migrate with all options.
func (q *Requests) MigrateWith(ctx context.Context, who *access.Principal, ids []int, o Migration) ([]*state.Database, error) {
	target := o.Target
	now := q.Surveyor.SurveyNow(ctx)
	all, err := q.findShards(now, who, ids)
	if err != nil {
		return nil, err
	}
	if s := q.state(); target != 0 && s.Machines[target] == nil {
		return nil, &state.Problem{Code: "node_not_found", Text: fmt.Sprintf("node %d does not exist", target), Missing: true}
	}
	var databases []int
	for _, one := range all {
		if !slices.Contains(databases, one.Database) {
			databases = append(databases, one.Database)
		}
	}
	var moved []*state.Database
	_, err = q.Cluster.Load().Change(ctx, who.Name, func(s *state.State) ([]system.Event, error) {
		moved = nil
		var happened []system.Event
		action := state.NewActionID()
		for _, id := range databases {
			d, err := FindActive(s, id)
			if err != nil {
				return nil, err
			}
			if there := d.MemberOn(target); o.RequireMove && there != nil && !there.Witness {
				return nil, state.Invalid("migrate_not_possible", "%s already has a replica on node %d: choose another machine", d.Wanted.Name, target)
			}
			own := slices.DeleteFunc(slices.Clone(all), func(one replica) bool { return one.Database != id })
			changed, problem := q.moveMember(s, d, now, own, target, o.PreserveRoles)
			if problem != nil {
				return nil, problem
			}
			moved = append(moved, d)
			if !changed {
				continue
			}
			d.Action, d.Status, d.Changed, d.Reason = action, state.Changing, time.Now().UTC().Truncate(time.Second), ""
			happened = append(happened, system.Event{Type: events.MigrationRequested, Database: id, Machine: target, Text: d.Wanted.Name})
		}
		if o.DryRun {
			return nil, nil
		}
		return happened, nil
	})
	return moved, err
}

// moveMember edits d so that the member with the given replicas moves to the target machine. It
// reports whether anything changed.
func (q *Requests) moveMember(s *state.State, d *state.Database, now *survey.Survey, shards []replica, target int, roles bool) (bool, *state.Problem) {
	from := shards[0].Machine
	for _, one := range shards {
		if one.Machine != from {
			return false, state.Invalid("migrate_not_possible", "shards %d and %d of %s are on different machines: migrate the shards of one machine at a time", shards[0].ID, one.ID, d.Wanted.Name)
		}
	}
	member := d.MemberOn(from)
	if member == nil {
		return false, &state.Problem{Code: "db_busy", Text: d.Wanted.Name + " is being migrated", Busy: true}
	}
	leads := slices.ContainsFunc(shards, func(one replica) bool { return one.Leads })
	switch there := d.MemberOn(target); {
	case from == target:
		return false, nil
	case there != nil && there.Witness: // a witness has all files, so the two members swap roles
		if free, need := place.Free(s, target), place.Need(&d.Wanted)-place.NeedOf(d, there); free < need {
			return false, state.Invalid("insufficient_resources", "%s needs %s more on node %d, which has %s free", d.Wanted.Name, bytesize.Text(need), target, bytesize.Text(max(0, free)))
		}
		if d.WitnessOn = from; leads && roles {
			d.Lead = target
		}
		return true, nil
	case there != nil && leads && checkFailover(s, shards) == nil: // a failover has the same effect
		d.Lead = target
		return true, nil
	case there != nil:
		return false, state.Invalid("migrate_not_possible", "%s already has a replica on node %d, and two replicas on one machine would fail together", d.Wanted.Name, target)
	}
	if missing := omittedShards(now, shards); missing != "" {
		return false, state.Invalid("migrate_not_possible", "the shards of %s on node %d run in one process and must migrate together: also specify %s", d.Wanted.Name, from, missing)
	}
	member.Leaving = true
	machines, problem := place.Members(s, d, func(id int) bool { return (target == 0 || id == target) && q.Machines.Up(id) })
	if problem != nil {
		return false, problem
	}
	for _, id := range machines {
		s.AddMember(d, id)
		if leads && roles && checkFailover(s, shards) == nil {
			d.Lead = id
		}
	}
	return len(machines) > 0, nil
}

// editDatabase applies edit to an active database and starts a new action. It is for changes other
// than those of the configuration.
func (q *Requests) editDatabase(ctx context.Context, who, what string, id int, try bool, edit func(*state.State, *state.Database) error) (*state.Database, error) {
	var then *state.Database
	_, err := q.Cluster.Load().Change(ctx, who, func(s *state.State) ([]system.Event, error) {
		d, err := FindActive(s, id)
		if err != nil {
			return nil, err
		}
		if err := edit(s, d); err != nil {
			return nil, err
		}
		d.Action = state.NewActionID()
		d.Status, d.Changed, d.Reason = state.Changing, time.Now().UTC().Truncate(time.Second), ""
		then = d
		if try {
			return nil, nil
		}
		return []system.Event{{Type: what, Database: id, Machine: d.Lead, Text: d.Wanted.Name}}, nil
	})
	return then, err
}

// countPrimaries returns the number of primaries on a machine.
func countPrimaries(now *survey.Survey, machine int) (count int) {
	for _, one := range now.Shards {
		if one.Leads && one.Machine == machine {
			count++
		}
	}
	return count
}

// omittedShards returns the comma-separated IDs of the replicas that run in the same process as the
// named ones, but are not among them.
func omittedShards(now *survey.Survey, named []replica) string {
	var all []string
	for _, one := range now.Shards {
		if one.Database == named[0].Database && one.Machine == named[0].Machine && !slices.ContainsFunc(named, func(r replica) bool { return r.ID == one.ID }) {
			all = append(all, fmt.Sprint(one.ID))
		}
	}
	return strings.Join(all, ", ")
}
