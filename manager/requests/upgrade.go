package requests

import (
	"context"
	"slices"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// Restarting a manager with a new executable upgrades only the manager. Each database keeps its
// release until a user requests the upgrade, which restarts one member at a time so that a
// replicated database stays available. The system database is upgraded automatically once all
// managers run the same release.

// UpgradeDatabase requests a rolling upgrade of a database to this manager's release.
func (q *Requests) UpgradeDatabase(ctx context.Context, who string, id int) (*state.Database, error) {
	release := q.Release
	s, err := q.Cluster.Load().Change(ctx, who, func(s *state.State) ([]system.Event, error) {
		d, err := FindActive(s, id)
		if err != nil {
			return nil, err
		}
		for _, member := range d.Members {
			if !q.hasRelease(member.Machine, release) {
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

// hasRelease reports whether a release is installed on a machine.
func (q *Requests) hasRelease(machine int, release string) bool {
	r := q.Machines.Last(machine)
	return r != nil && slices.Contains(r.Releases, release)
}
