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

// Of a database's three members one may be a witness. It becomes a copy when another one is missed, from its own files; when there are three copies again
// one of them becomes a witness. The state says which member is to be one, its file follows, and so does the server that runs. A witness stops being one
// before anything else is changed, and a member becomes one after all else.

// missedAfter is for how long a copy's machine is away until the witness becomes a copy: longer than most restarts take.
const missedAfter = time.Minute

// witnessNeeded reports whether the witness of a database is to become a copy.
func (b *Databases) witnessNeeded(s *state.State, d *state.Database) bool {
	w, staying := d.Witness(), d.Staying()
	switch {
	case w == nil, !d.Wanted.Replicated: // it leaves
		return false
	case !d.Witnessed():
		return true // whoever has changed that has seen to the room
	case place.Free(s, w.Machine) < place.Need(&d.Wanted)-place.NeedOf(d, w):
		return false
	}
	return len(staying) < place.Copies || d.Lead == w.Machine || slices.ContainsFunc(staying, func(m *state.Member) bool {
		return m != w && (b.Machines.Away(m.Machine) > missedAfter || m.Machine == d.WitnessOn)
	})
}

// spareCopy returns the member that is to become the witness, nil if none is: on the machine that was chosen for it, else on the one with least room that
// doesn't lead.
func (b *Databases) spareCopy(s *state.State, d *state.Database, leads int) *state.Member {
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

// promote has the witness of a database become a copy if it is needed, and returns what is waited for.
func (b *Databases) promote(ctx context.Context, s *state.State, d *state.Database, now *shards.Layout) error {
	if b.witnessNeeded(s, d) {
		return b.setWitness(ctx, d, d.Witness(), false)
	}
	return b.tellRoles(ctx, s, d, now, false)
}

// demote has a copy become the witness if there is one too many, and returns what is waited for.
func (b *Databases) demote(ctx context.Context, s *state.State, d *state.Database, now *shards.Layout) error {
	leads := 0
	for _, member := range d.Members {
		if now.Role(now.Node(s.HostOf(d, member))) == "master" {
			leads = member.Machine
		}
	}
	if spare := b.spareCopy(s, d, leads); spare != nil {
		if now.Complete != "yes" {
			return Later("waiting for all replicas before demoting one to a witness")
		}
		return b.setWitness(ctx, d, spare, true)
	}
	return b.tellRoles(ctx, s, d, now, true)
}

// setWitness changes what a member is to be.
func (b *Databases) setWitness(ctx context.Context, d *state.Database, member *state.Member, witness bool) error {
	what := events.WitnessPromoted
	if witness {
		what = events.CopyDemoted
	}
	why := becoming(member.Machine, witness)
	return cmp.Or(b.edit(ctx, d, member, what, func(then *state.Database, m *state.Member) {
		m.Witness, then.Reason = witness, why.Error() // with a reason any manager that leads goes on
		if witness {
			then.WitnessOn = 0
		}
	}), error(why))
}

// tellRoles has the servers that are to be witnesses, or the others, be that.
func (b *Databases) tellRoles(ctx context.Context, s *state.State, d *state.Database, now *shards.Layout, witness bool) error {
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
