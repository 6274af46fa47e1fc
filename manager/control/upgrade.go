package control

import (
	"context"
	"fmt"
	"slices"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/servers"
	"github.com/quorate/quorate/manager/shards"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// This file implements rolling upgrades. Each machine keeps several releases of the server, and
// Database.Release says which one a database's members (its server processes) should run, so a
// restart upgrades a member. Users request the upgrades of their databases. The system database,
// which stores the managers' own state, follows the managers' release automatically.

// Release returns the release for a new database: the managers' release if all report the same one,
// and otherwise the system database's.
func Release(s *state.State, m Machines) string {
	newest := ""
	for id := range s.Machines {
		r := m.Last(id)
		if r == nil || newest != "" && r.Newest != newest {
			return s.Databases[state.System].Release
		}
		newest = r.Newest
	}
	return newest
}

// UpgradeSystem returns the task that upgrades the system database once all managers have the same
// release.
func UpgradeSystem(c Cluster, m Machines) Task {
	return Task{
		Name: "upgrade the system database",
		Due: func(s *state.State, _ int) bool {
			d := s.Databases[state.System]
			return d.Status == state.Active && d.Release != Release(s, m)
		},
		Step: func(ctx context.Context, s *state.State, _ int) error {
			release := Release(s, m)
			_, err := c.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
				d := s.Databases[state.System]
				if d.Release == release {
					return nil, nil
				}
				d.Release, d.Status = release, state.Changing
				return []system.Event{{Type: events.UpgradeStarted, Text: release}}, nil
			})
			return err
		},
	}
}

// upgradeNext restarts the next member that does not run its database's release. With more than two
// members, it first waits for the database to be fully healthy, so that only one is down at a time.
func (b *Databases) upgradeNext(ctx context.Context, s *state.State, d *state.Database, now *shards.Layout) error {
	reports := b.Machines.Look(ctx, false)
	for _, member := range d.Members {
		r := reports[member.Machine]
		if r == nil {
			continue // the machine starts the right release when it returns
		}
		i := slices.IndexFunc(r.Servers, func(one servers.Status) bool { return one.Name == state.ServerName(d.ID, member) })
		next := d.Release
		if !slices.Contains(r.Releases, next) {
			next = r.Newest // what a machine starts if it lacks the database's release
		}
		if i < 0 || r.Servers[i].Release == "" || r.Servers[i].Release == next {
			continue
		}
		if len(d.Members) > 2 && now.Complete != "yes" {
			return Later("rolling upgrade in progress: " + now.Reason)
		}
		if err := b.Machines.Restart(ctx, member.Machine, state.ServerName(d.ID, member)); err != nil {
			return err
		}
		return Later(fmt.Sprintf("upgrading the replica on node %d", member.Machine))
	}
	return nil
}
