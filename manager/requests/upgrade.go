package requests

import (
	"context"
	"slices"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// A machine is upgraded by restarting its manager with the new program: the databases go on with the old one. Each gets the new one when its owner
// wants it, a member at a time, so that clients are served all the while if there are copies. The system database follows by itself, as soon as
// all managers have the same release.

// UpgradeDatabase has a database run the release of the managers.
func (q *Requests) UpgradeDatabase(ctx context.Context, who string, id int) (*state.Database, error) {
	release := q.Release
	s, err := q.Cluster.Load().Change(ctx, who, func(s *state.State) ([]system.Event, error) {
		d, err := FindActive(s, id)
		if err != nil {
			return nil, err
		}
		for _, member := range d.Members {
			if !q.knows(member.Machine, release) {
				return nil, state.Invalid("invalid_version", "node %d does not have release %s: install it there and restart its manager", member.Machine, release)
			}
		}
		if d.Release == release {
			return nil, nil
		}
		d.Action = state.NewActionID()
		d.Release, d.Status, d.Changed = release, state.Changing, time.Now().UTC().Truncate(time.Second)
		return []system.Event{{Type: events.DatabaseUpgrades, Database: id, Text: release}}, nil
	})
	if err != nil {
		return nil, err
	}
	return s.Databases[id], nil
}

// knows reports whether a machine can run a release.
func (q *Requests) knows(machine int, release string) bool {
	r := q.Machines.Last(machine)
	return r != nil && slices.Contains(r.Releases, release)
}
