package alerts

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/health"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// machinesField is the state field with the machine IDs that noteMachines saw last.
const machinesField = "alertmachines"

// noteMachines raises alerts for machines that have joined or left since its last call, and reports
// whether it changed s.
func noteMachines(s *state.State, now time.Time) (bool, error) {
	var was []int
	is := s.MachineIDs()
	known := s.Other(machinesField, &was)
	if known && slices.Equal(was, is) {
		return false, nil
	}
	note := func(name string, machines, not []int, format string) error {
		for _, id := range machines {
			if slices.Contains(not, id) || !known {
				continue
			}
			if _, on := Of(s)(health.AlertNamed(name), 0); !on {
				continue
			}
			a := &Alert{Name: name, Object: id, On: true, Since: now.UTC().Truncate(time.Second), Level: health.Info, Text: fmt.Sprintf(format, id)}
			if err := s.SetOther(a.field(), a); err != nil {
				return err
			}
		}
		return nil
	}
	if err := note(events.MachineJoined, is, was, "Machine %d joined the cluster."); err != nil {
		return false, err
	}
	if err := note(events.MachineRemoved, was, is, "Machine %d left the cluster."); err != nil {
		return false, err
	}
	return true, s.SetOther(machinesField, is)
}

// NoteStop records a planned stop of a machine's manager, so that its restart triggers no alert.
func NoteStop(ctx context.Context, c Cluster, machine int) error {
	_, err := c.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
		return []system.Event{{Type: events.MachineStopping, Machine: machine}}, s.SetOther(stoppedField+strconv.Itoa(machine), time.Now().UTC().Truncate(time.Second))
	})
	return err
}

// forgetStops deletes the planned stops that are over a minute old if the machine is reachable.
func forgetStops(s *state.State, c *health.Cluster) (changed bool, err error) {
	for _, m := range c.Machines {
		var at time.Time
		name := stoppedField + strconv.Itoa(m.ID)
		if s.Other(name, &at) && m.Away == 0 && c.Now.Sub(at) > time.Minute {
			changed = true
			if err := s.SetOther(name, nil); err != nil {
				return false, err
			}
		}
	}
	return changed, nil
}
