package requests

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/place"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// SetZone changes a machine's zone, and moves replicas of rack-aware databases that then share a
// zone. It returns a warning for each database whose replicas have nowhere to move.
func (q *Requests) SetZone(ctx context.Context, who string, id int, zone string) (warnings []string, err error) {
	if problem := state.CheckZone(zone); problem != nil {
		return nil, problem
	}
	_, err = q.Cluster.Load().Change(ctx, who, func(s *state.State) ([]system.Event, error) {
		at := s.Machines[id]
		if at == nil {
			return nil, &state.Problem{Code: "node_not_found", Text: fmt.Sprintf("node %d does not exist", id), Missing: true}
		}
		if warnings = nil; at.Zone == zone {
			return nil, nil
		}
		text := fmt.Sprintf("%s, was %s", cmp.Or(zone, "none"), cmp.Or(at.Zone, "none"))
		at.Zone = zone
		for _, n := range s.DatabaseIDs() {
			if problem := spreadOverZones(s, s.Databases[n], q.Machines.Up); problem != nil {
				warnings = append(warnings, fmt.Sprintf("%s has several replicas in one zone, and they cannot move: %s.", s.Databases[n].Wanted.Name, problem.Text))
			}
		}
		return []system.Event{{Type: events.ZoneChanged, Machine: id, Text: text}}, nil
	})
	return warnings, err
}

// spreadOverZones replaces the members of a rack-aware database that share a zone with another one.
// If no machine can take them, it changes nothing and returns the reason.
func spreadOverZones(s *state.State, d *state.Database, up func(int) bool) *state.Problem {
	if !d.Wanted.Zones || d.Status == state.Deleting {
		return nil
	}
	var zones []string
	var crowded []*state.Member
	for _, member := range d.AskedFirst() {
		at := s.Machines[member.Machine]
		if at == nil || member.Leaving {
			continue
		}
		if slices.Contains(zones, at.Zone) {
			member.Leaving = true
			crowded = append(crowded, member)
		}
		zones = append(zones, at.Zone)
	}
	if len(crowded) == 0 {
		return nil
	}
	machines, problem := place.Members(s, d, up)
	if problem != nil {
		for _, member := range crowded {
			member.Leaving = false
		}
		return problem
	}
	for _, id := range machines {
		s.AddMember(d, id)
	}
	return nil
}
