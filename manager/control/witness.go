package control

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/place"
	"github.com/quorate/quorate/manager/shards"
	"github.com/quorate/quorate/manager/state"
)

// One of a database's three members (server processes) may be a witness, which saves memory: it
// votes and stores the Raft log and snapshots, but does not load the data. When a full replica is
// lost, the witness is promoted and loads the data from its own files. When there are three full
// replicas again, one is demoted.
//
// A role changes first in the state, then in the member's configuration file and its running
// server. Reconciliation promotes before its other changes and demotes after them.

// promoteAfter is how long a replica's machine must be unreachable before the witness is promoted.
// It exceeds the duration of most restarts.
const promoteAfter = time.Minute

// witnessNeeded reports whether a database's witness should be promoted to a full replica.
func (b *Databases) witnessNeeded(s *state.State, d *state.Database) bool {
	w, staying := d.Witness(), d.Staying()
	switch {
	case w == nil, !d.Wanted.Replicated: // without replication, the witness is removed instead
		return false
	case !d.Witnessed():
		return true // the request that disabled the witness has checked the free memory
	case place.Free(s, w.Machine) < place.Need(&d.Wanted)-place.NeedOf(d, w):
		return false
	}
	return len(staying) < place.Copies || d.Lead == w.Machine || slices.ContainsFunc(staying, func(m *state.Member) bool {
		return m != w && (b.Machines.Away(m.Machine) > promoteAfter || m.Machine == d.WitnessOn)
	})
}

// witnessCandidate returns the member to demote, or nil if none should be. It prefers the machine
// d.WitnessOn, and then the one with the least free memory other than leads, the primary's machine.
func (b *Databases) witnessCandidate(s *state.State, d *state.Database, leads int) *state.Member {
	if !d.Witnessed() || d.Witness() != nil || len(d.Members) != place.Copies ||
		slices.ContainsFunc(d.Members, func(m *state.Member) bool { return m.Leaving || !b.Machines.Met(m.Machine) }) {
		return nil
	}
	rank := func(m *state.Member) int {
		switch m.Machine {
		case d.WitnessOn:
			return 0
		case leads:
			return 2
		}
		return 1
	}
	return slices.MinFunc(d.Members, func(x, y *state.Member) int {
		return cmp.Or(cmp.Compare(rank(x), rank(y)), cmp.Compare(place.Free(s, x.Machine), place.Free(s, y.Machine)), cmp.Compare(y.ID, x.ID))
	})
}

// promote turns the witness into a full replica if needed. It returns Later while that is in
// progress.
func (b *Databases) promote(ctx context.Context, s *state.State, d *state.Database, now *shards.Layout) error {
	if b.witnessNeeded(s, d) {
		return b.setWitness(ctx, d, d.Witness(), false)
	}
	return b.applyRoles(ctx, s, d, now, false)
}

// demote turns a spare replica into the witness. It returns Later while that is in progress.
func (b *Databases) demote(ctx context.Context, s *state.State, d *state.Database, now *shards.Layout) error {
	leads := 0
	for _, member := range d.Members {
		if now.Role(now.Node(s.HostOf(d, member))) == "master" {
			leads = member.Machine
		}
	}
	if spare := b.witnessCandidate(s, d, leads); spare != nil {
		if now.Complete != "yes" {
			return Later("waiting for all replicas before demoting one to a witness")
		}
		return b.setWitness(ctx, d, spare, true)
	}
	return b.applyRoles(ctx, s, d, now, true)
}

// setWitness stores a member's desired role.
func (b *Databases) setWitness(ctx context.Context, d *state.Database, member *state.Member, witness bool) error {
	what := events.WitnessPromoted
	if witness {
		what = events.CopyDemoted
	}
	why := becoming(member.Machine, witness)
	return cmp.Or(b.edit(ctx, d, member, what, func(then *state.Database, m *state.Member) {
		m.Witness, then.Reason = witness, why.Error() // a Reason keeps the task due, even for a new leader
		if witness {
			then.WitnessOn = 0
		}
	}), error(why))
}

// applyRoles reconfigures the next server whose role differs from the state. It only demotes if
// witness is true, and only promotes otherwise.
func (b *Databases) applyRoles(ctx context.Context, s *state.State, d *state.Database, now *shards.Layout, witness bool) error {
	for _, member := range d.Staying() {
		role := now.Role(now.Node(s.HostOf(d, member)))
		if member.Witness != witness || role == "" || (role == "witness") == witness || !b.Machines.Up(member.Machine) {
			continue
		}
		if witness && len(d.Staying()) < place.Copies {
			continue // the server would refuse it
		}
		set := []any{"CONFIG", "SET"}
		for _, one := range host.RoleSettings(d, member) {
			set = append(set, one[0], one[1])
		}
		if _, err := b.operate(ctx, s, d, member, set); err != nil {
			return err
		}
		return Urgent(becoming(member.Machine, witness))
	}
	return nil
}

func becoming(machine int, witness bool) Later {
	if witness {
		return Later(fmt.Sprintf("node %d is becoming the witness", machine))
	}
	return Later(fmt.Sprintf("the witness on node %d is loading the data", machine))
}
