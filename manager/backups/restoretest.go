package backups

import (
	"context"
	"fmt"
	"time"

	"github.com/quorate/quorate/manager/actions"
	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/place"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// This file starts restore tests, weekly or on request, and shows their results in the API. A
// restore test is a job that loads a database's newest backup into a scratch server, to prove that
// it can be restored. That server may use only memory that no database has reserved, which
// determines the choice of the machine.

// Testers tells which machines can run a restore test.
type Testers interface {
	// Up reports whether a machine answers.
	Up(machine int) bool
	// Runs reports whether a machine's manager knows a kind of job.
	Runs(machine int, kind state.ActionKind) bool
}

// RestoreTestTask returns the leading manager's task that starts the weekly restore tests.
func RestoreTestTask(c Cluster, m Testers) control.Task {
	return control.Task{
		Name: "test that a database's backups can be restored", Of: (*state.State).DatabaseIDs,
		Due: func(s *state.State, id int) bool { return scheduleOutdated(s, id) || testDue(s, id, m) },
		Step: func(ctx context.Context, _ *state.State, id int) error {
			_, err := c.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
				if scheduleOutdated(s, id) {
					t := plan.TestsOf(s, id)
					if t.Since.IsZero() {
						t.Since = time.Now().UTC().Truncate(time.Second)
					} else {
						t.Since = time.Time{}
					}
					return []system.Event{}, t.Store(s, id)
				}
				if !testDue(s, id, m) {
					return nil, nil
				}
				_, happened, err := beginTest(s, id, "", m)
				return happened, err
			})
			return later(err)
		},
	}
}

// scheduleOutdated reports whether the weekly schedule has to be started or ended.
func scheduleOutdated(s *state.State, id int) bool {
	return s.Databases[id] != nil && plan.Tested(plan.Of(s, id), plan.RecordOf(s, id)) == plan.TestsOf(s, id).Since.IsZero()
}

// testDue reports whether a test is due and a machine is free to run it.
func testDue(s *state.State, id int, m Testers) bool {
	next := plan.TestsOf(s, id).Next(time.Now())
	if d := s.Databases[id]; d == nil || d.Status != state.Active || next.IsZero() || next.After(time.Now()) {
		return false
	}
	return runningTest(s, id) == nil && tester(s, id, m) != 0
}

// runningTest returns the restore test of a database that is running, or nil.
func runningTest(s *state.State, id int) *state.Action {
	if a := newest(s, id, actions.RestoreTest); a != nil && a.Status == state.ActionRunning {
		return a
	}
	return nil
}

// tester returns the idle machine with the most unreserved memory, or 0. Only machines with a
// replica of the database qualify, because only they are known to reach its backup location.
func tester(s *state.State, id int, m Testers) (best int) {
	busy := map[int]bool{}
	for _, a := range s.Actions {
		if a.Kind == actions.RestoreTest && a.Status == state.ActionRunning {
			busy[a.Machine] = true
		}
	}
	home := Home(s, id, m.Up)
	for _, member := range s.Databases[id].Members {
		at := member.Machine
		if !member.Joined || member.Leaving || member.Witness || home != 0 && at != home || busy[at] || !m.Up(at) || !m.Runs(at, actions.RestoreTest) {
			continue
		}
		if best == 0 || place.Free(s, at) > place.Free(s, best) {
			best = at
		}
	}
	return best
}

// beginTest adds a restore test to a state that is being changed.
func beginTest(s *state.State, id int, who string, m Testers) (*state.Action, []system.Event, error) {
	d := s.Databases[id]
	if d == nil {
		return nil, nil, noDatabase(id)
	}
	at := tester(s, id, m)
	if at == 0 {
		return nil, nil, &state.Problem{Code: "busy", Busy: true, Text: fmt.Sprintf(
			"cannot start a restore test of %s: its machines are down, run another restore test, or have an earlier release; try again later", d.Wanted.Name)}
	}
	return actions.Add(s, actions.Request{Kind: actions.RestoreTest, Database: id, Machine: at, Who: who}, at, m.Up)
}

// testNow starts a restore test, even if the weekly test is turned off.
func (a *handlers) testNow(r *route.Request) (any, error) {
	d, err := r.Database()
	if err != nil {
		return nil, err
	}
	var begun *state.Action
	_, err = a.Change(r.Context(), r.Who.Name, func(s *state.State) (happened []system.Event, err error) {
		begun, happened, err = beginTest(s, d.ID, r.Who.Name, a)
		return happened, err
	})
	if err != nil {
		return nil, err
	}
	return job(begun.ID, "Restore test was triggered"), nil
}

// RestoreTest is the state of a database's restore tests in the API. Absent values are null.
type RestoreTest struct {
	Enabled bool         `json:"enabled"`
	Passed  *plan.Passed `json:"last_success"`
	Failed  *Failed      `json:"last_failure"` // since the last success
	Next    *time.Time   `json:"next_time"`
	Running *string      `json:"running_action_uid"`
}

func restoreTestOf(s *state.State, id int, now time.Time) *RestoreTest {
	t := plan.TestsOf(s, id)
	v := &RestoreTest{Enabled: !plan.Of(s, id).NoRestoreTest, Passed: t.Passed}
	if t.Failures > 0 {
		v.Failed = &Failed{Time: t.Failed, Reason: t.Reason, Attempts: t.Failures}
	}
	if a := runningTest(s, id); a != nil {
		v.Running = &a.ID
	} else if next := t.Next(now); v.Enabled && !next.IsZero() {
		next = latest(next, now).UTC().Truncate(time.Second)
		v.Next = &next
	}
	return v
}
