package actions

import (
	"context"
	"fmt"
	"time"

	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// awayAfter is for how long a machine is away until a job there has failed that wouldn't begin again. If it runs all the same its machine ends it when it
// comes back.
const awayAfter = 5 * time.Minute

// Away has jobs fail whose machines stay away: people would wait for them.
func Away(c Cluster) control.Task {
	return control.Task{
		Name: "fail the jobs of an unreachable machine", Of: (*state.State).MachineIDs,
		Due: func(s *state.State, id int) bool { return len(givenUp(s, id)) > 0 },
		Step: func(ctx context.Context, _ *state.State, id int) error {
			_, err := c.Change(ctx, "", func(s *state.State) (events []system.Event, err error) {
				for _, a := range givenUp(s, id) {
					why := fmt.Sprintf("node %d, which ran the job, has been unreachable since %s", id, s.Machines[id].Absent.Format(time.DateTime))
					if a.Kind == Import {
						why += "; the import may already have changed the data"
					}
					a.End(state.ActionFailed, why, time.Now())
					events = append(events, event(a, "failed", "ERROR"))
				}
				return events, nil
			})
			return err
		},
	}
}

// givenUp returns the jobs of a machine that nobody should wait for any more.
func givenUp(s *state.State, machine int) (all []*state.Action) {
	at := s.Machines[machine]
	if at == nil || at.Absent.IsZero() || time.Since(at.Absent) < awayAfter {
		return nil
	}
	for _, id := range s.ActionIDs() {
		a := s.Actions[id]
		if k := Find(a.Kind); a.Job != nil && a.Machine == machine && a.Status == state.ActionRunning && k != nil && !k.Again {
			all = append(all, a)
		}
	}
	return all
}
