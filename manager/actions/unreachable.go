package actions

import (
	"context"
	"fmt"
	"time"

	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// awayAfter is how long a machine may be unreachable before its non-restartable jobs are marked as
// failed. If such a job is still running, the machine stops it after reconnecting.
const awayAfter = 5 * time.Minute

// Away returns the task that fails the jobs of unreachable machines, so that users do not wait for
// them indefinitely.
func Away(c Cluster) control.Task {
	return control.Task{
		Name: "fail the jobs of an unreachable machine", Of: (*state.State).MachineIDs,
		Due: func(s *state.State, id int) bool { return len(abandonedJobs(s, id)) > 0 },
		Step: func(ctx context.Context, _ *state.State, id int) error {
			_, err := c.Change(ctx, "", func(s *state.State) (events []system.Event, err error) {
				for _, a := range abandonedJobs(s, id) {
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

// abandonedJobs returns a machine's running, non-restartable jobs if the machine has been
// unreachable for awayAfter.
func abandonedJobs(s *state.State, machine int) (all []*state.Action) {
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
