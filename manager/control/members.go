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

// A member leaves a machine that stays away, is to be empty or leaves the cluster. First another machine gets one: the database never has
// fewer copies than before, unless there is no room elsewhere. Then it stays, and the database says why.

// misplaced returns the members that are to go, or have been told to.
func (b *Databases) misplaced(s *state.State, d *state.Database) (all []*state.Member) {
	after := time.Duration(s.Cluster.ReplaceAfter) * time.Second
	for _, member := range d.Members {
		at := s.Machines[member.Machine]
		gone := at == nil || at.Leaving || at.Maintenance || after > 0 && b.Machines.Away(member.Machine) > after
		// The system database has one on every machine, until that has no other: see ForgetMachines.
		if member.Leaving || gone && d.ID != state.System {
			all = append(all, member)
		}
	}
	return all
}

// lacking reports whether a database has fewer or more members than it is to have, and that can be changed.
func (b *Databases) lacking(s *state.State, d *state.Database) bool {
	more, _ := place.Members(s, d, b.Machines.Met)
	return len(more) > 0 || b.surplus(d) != nil
}

// surplus returns a member that a database doesn't need any more, as it is to have one copy.
func (b *Databases) surplus(d *state.Database) *state.Member {
	if d.ID == state.System || d.Wanted.Replicated || len(d.Members) < 2 {
		return nil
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

// rearrange brings the members of a database where they are wanted, a step at a time. It reports whether they are there, as far as that can be.
func (b *Databases) rearrange(ctx context.Context, s *state.State, d *state.Database, now *shards.Layout, at *state.Member) (done bool, err error) {
	if err := b.complete(ctx, s, d, now); err != nil {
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

// complete returns what a database waits for until all its members are there.
func (b *Databases) complete(ctx context.Context, s *state.State, d *state.Database, now *shards.Layout) error {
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
			if percent := now.Filled(node, shards.UsedMemory(text[0])); percent < 100 { // in tens, as each change is an event
				return Later(fmt.Sprintf("node %d has %d%% of the data", member.Machine, percent/10*10))
			}
		}
		if !now.Has(node) {
			return Later(fmt.Sprintf("syncing data to node %d", member.Machine))
		}
	}
	return nil
}

// release has a database go on without a member, and forgets that when the others do. First the member gives all it has to them, and passes
// its clients' commands on. Then its machine stops it, and passes the clients themselves on. Only then it is no member any more, and would
// refuse them.
func (b *Databases) release(ctx context.Context, s *state.State, d *state.Database, now *shards.Layout, member, at *state.Member) error {
	id := now.Node(s.HostOf(d, member))
	if id == "" {
		return b.forget(ctx, d, member)
	}
	for _, other := range slices.Backward(d.AskedFirst()) {
		if !other.Leaving && b.Machines.Up(other.Machine) {
			at = other // not the one that leaves: its map may become old
		}
	}
	switch {
	case at.ID == member.ID:
		return Later(fmt.Sprintf("node %d has the only replica", member.Machine))
	case member.Empty && d.ID != state.System && b.runs(ctx, d, member): // by the system's own its manager learns that it is forgotten
		return Later(fmt.Sprintf("stopping the replica on node %d", member.Machine))
	case !member.Empty && b.Machines.Up(member.Machine) && now.State(id) != "drained":
		if _, err := b.operate(ctx, s, d, at, []any{"CLUSTER", "DRAIN", id}); err != nil {
			return err
		}
		return Later(fmt.Sprintf("draining node %d", member.Machine))
	case !member.Empty && b.Machines.Up(member.Machine) && now.Mode == "cluster" && len(now.Nodes) == 2:
		// Each of two nodes has a vote that the other needs: it goes while both run, and not after one has stopped.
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
