package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/place"
	"github.com/quorate/quorate/manager/servers"
	"github.com/quorate/quorate/manager/shards"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// This file moves database members off machines that stay unreachable, are in maintenance or are
// leaving the cluster. The replacement is added and synced first, so that redundancy does not drop.
// If no other machine has capacity, the member stays and the database's status gives the reason.

// misplaced returns the members that should move or are already leaving.
func (b *Databases) misplaced(s *state.State, d *state.Database) (all []*state.Member) {
	after := time.Duration(s.Cluster.ReplaceAfter) * time.Second
	for _, member := range d.Members {
		at := s.Machines[member.Machine]
		gone := at == nil || at.Leaving || at.Maintenance || after > 0 && b.Machines.Away(member.Machine) > after
		// The system database keeps its member until the machine has no others: see ForgetMachines.
		if member.Leaving || gone && d.ID != state.System {
			all = append(all, member)
		}
	}
	return all
}

// needsResize reports whether a database has too many members, or too few and another can be
// placed.
func (b *Databases) needsResize(s *state.State, d *state.Database) bool {
	more, _ := place.Members(s, d, b.Machines.Met)
	return len(more) > 0 || b.surplus(d) != nil
}

// surplus returns a member to remove from a database whose replication is turned off, or nil.
func (b *Databases) surplus(d *state.Database) *state.Member {
	if d.ID == state.System || d.Wanted.Replicated || len(d.Members) < 2 {
		return nil
	}
	// Remove an unreachable member first, because the remaining ones need a majority.
	down := func(m *state.Member) bool { return !b.Machines.Up(m.Machine) }
	serves := func(m *state.Member) bool { return !m.Witness && !m.Leaving && !down(m) }
	if i := slices.IndexFunc(d.Members, down); i >= 0 && slices.ContainsFunc(d.Members, serves) {
		return d.Members[i]
	}
	if w := d.Witness(); w != nil {
		return w
	}
	for _, member := range d.AskedFirst()[1:] {
		if !member.Leaving {
			return member
		}
	}
	return nil
}

// rearrange takes the next step in adding, moving and removing members. It reports whether nothing
// is left to change.
func (b *Databases) rearrange(ctx context.Context, s *state.State, d *state.Database, now *shards.Layout, at *state.Member) (done bool, err error) {
	if err := b.checkSynced(ctx, s, d, now); err != nil {
		return false, err
	}
	for _, member := range d.Members {
		if member.Leaving {
			return false, b.release(ctx, s, d, now, member, at)
		}
	}
	if d.ID == state.System {
		return true, nil
	}
	misplaced := b.misplaced(s, d)
	changed := false
	_, err = b.Cluster.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
		changed = false
		then := s.Databases[d.ID]
		if then == nil || then.Status == state.Deleting {
			return nil, nil
		}
		for _, member := range misplaced {
			if i := slices.IndexFunc(then.Members, func(o *state.Member) bool { return o.ID == member.ID }); i >= 0 {
				then.Members[i].Leaving = true
			}
		}
		machines, problem := place.Members(s, then, b.Machines.Met)
		if problem != nil && len(machines) == 0 {
			return nil, problem
		}
		for _, id := range machines {
			s.AddMember(then, id)
		}
		if extra := b.surplus(then); len(machines) == 0 && extra != nil {
			extra.Leaving = true
		} else if len(machines) == 0 && len(misplaced) == 0 {
			return nil, nil
		}
		changed = true
		return []system.Event{{Type: events.MembersChanged, Database: d.ID, Text: d.Wanted.Name}}, nil
	})
	return !changed && err == nil, err
}

// checkSynced returns a Later error until every reachable member that is not leaving has the data.
func (b *Databases) checkSynced(ctx context.Context, s *state.State, d *state.Database, now *shards.Layout) error {
	for _, member := range d.Members {
		if member.Leaving || !b.Machines.Up(member.Machine) {
			continue
		}
		node := now.Node(s.HostOf(d, member))
		if node != "" && !member.Joined && !d.Wanted.Cluster && !member.Witness {
			text, err := b.command(ctx, s, d, member, []any{"INFO", "memory"})
			if err != nil {
				return errors.Join(Later(fmt.Sprintf("syncing data to node %d", member.Machine)), err)
			}
			// Round down to 10%, because each new text is logged as an event.
			if percent := now.Filled(node, shards.UsedMemory(text[0])); percent < 100 {
				return Later(fmt.Sprintf("node %d has %d%% of the data", member.Machine, percent/10*10))
			}
		}
		if !now.Has(node) {
			return Later(fmt.Sprintf("syncing data to node %d", member.Machine))
		}
	}
	return nil
}

// release takes the next step in removing a member. This order keeps its clients served:
//
//  1. The member is drained, and forwards its clients' commands.
//  2. Its machine stops it, and relays client connections to other members.
//  3. The database removes it. If it still ran, it would now refuse clients.
//  4. It is deleted from the state.
func (b *Databases) release(ctx context.Context, s *state.State, d *state.Database, now *shards.Layout, member, at *state.Member) error {
	id := now.Node(s.HostOf(d, member))
	if id == "" {
		return b.forget(ctx, d, member)
	}
	for _, other := range slices.Backward(d.AskedFirst()) {
		if !other.Leaving && b.Machines.Up(other.Machine) {
			at = other // the leaving member's view may become stale
		}
	}
	switch {
	case at.ID == member.ID:
		return Later(fmt.Sprintf("node %d has the only replica", member.Machine))
	// A member of the system database keeps running: its manager learns of the removal through it.
	case member.Empty && d.ID != state.System && b.runs(ctx, d, member):
		return Later(fmt.Sprintf("stopping the replica on node %d", member.Machine))
	case !member.Empty && b.Machines.Up(member.Machine) && now.State(id) != "drained":
		if _, err := b.operate(ctx, s, d, at, []any{"CLUSTER", "DRAIN", id}); err != nil {
			return err
		}
		return Later(fmt.Sprintf("draining node %d", member.Machine))
	case !member.Empty && b.Machines.Up(member.Machine) && now.Mode == "cluster" && len(now.Nodes) == 2:
		// With two nodes, the removal needs both votes, so it must happen while both run.
	case !member.Empty && b.Machines.Up(member.Machine):
		return b.edit(ctx, d, member, events.MemberEmpty, func(_ *state.Database, then *state.Member) { then.Empty = true })
	}
	if _, err := b.operate(ctx, s, d, at, []any{"CLUSTER", "DRAIN", id, "REMOVE"}); err != nil {
		return err
	}
	return Later(fmt.Sprintf("removing the replica on node %d", member.Machine))
}

// runs reports whether a machine still has a member's server.
func (b *Databases) runs(ctx context.Context, d *state.Database, member *state.Member) bool {
	r := b.Machines.Look(ctx, false)[member.Machine]
	return r != nil && slices.ContainsFunc(r.Servers, func(one servers.Status) bool { return one.Name == state.ServerName(d.ID, member) })
}

// edit changes a member in the state.
func (b *Databases) edit(ctx context.Context, d *state.Database, member *state.Member, what string, edit func(*state.Database, *state.Member)) error {
	_, err := b.Cluster.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
		then := s.Databases[d.ID]
		if then == nil {
			return nil, nil
		}
		i := slices.IndexFunc(then.Members, func(o *state.Member) bool { return o.ID == member.ID })
		if i < 0 {
			return nil, nil
		}
		edit(then, then.Members[i])
		return []system.Event{{Type: what, Database: d.ID, Machine: member.Machine, Text: d.Wanted.Name}}, nil
	})
	return err
}

// forget takes a member out of the state.
func (b *Databases) forget(ctx context.Context, d *state.Database, member *state.Member) error {
	return b.edit(ctx, d, member, events.MemberRemoved, func(then *state.Database, gone *state.Member) {
		then.Members = slices.DeleteFunc(then.Members, func(o *state.Member) bool { return o == gone })
	})
}
