package rest

import (
	"testing"
	"time"

	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/jobs"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/survey"
)

// TestShownAction: how far an action is comes from who does it, and when it has ended from the list.
func TestShownAction(t *testing.T) {
	s := state.New("id", "cluster.local", time.Unix(0, 0))
	s.Machines[1], s.Machines[2] = &state.Machine{ID: 1}, &state.Machine{ID: 2, Leaving: true}
	s.Databases[7] = &state.Database{ID: 7, Status: state.Changing, Action: "change", Reason: "it copies data", Members: []*state.Member{{ID: 1, Machine: 1, Joined: true}, {ID: 2, Machine: 2}}}
	now := &survey.Survey{Machines: map[int]*host.Report{1: {Jobs: map[string]jobs.Status{
		"runs": {Begun: true, Running: true, Percent: 40, Said: "copying: 40%"}, "waits": {},
	}}}}
	ended := &state.Action{ID: "ended", Kind: "backup", Machine: 1, Databases: []int{7}, Name: "db-7", Who: "ann", Job: &state.Job{}}
	ended.End(state.ActionFailed, "no room", time.Unix(60, 0))
	for _, one := range []struct {
		a        *state.Action
		progress int
		status   state.ActionStatus
		text     string
	}{
		{&state.Action{ID: "runs", Kind: "backup", Machine: 1, Job: &state.Job{}}, 40, "running", "copying: 40%"},
		{&state.Action{ID: "waits", Kind: "backup", Machine: 1, Job: &state.Job{}}, 0, "queued", ""},
		{&state.Action{ID: "away", Kind: "backup", Machine: 2, Job: &state.Job{}}, 0, "running", "node 2, which runs the action, is not responding"},
		{&state.Action{ID: "change", Kind: state.ChangeDatabase, Databases: []int{7}}, 33, "running", "it copies data"},
		{&state.Action{ID: "node-2-remove", Kind: state.RemoveMachine, Machine: 2, Members: 3}, 50, "running", "databases left to move off the machine: 1"},
		{ended, 0, "failed", "no room"},
	} {
		if one.a.Ended.IsZero() {
			one.a.Status = state.ActionRunning
		}
		got := shownAction(s, now, one.a)
		about := got["additional_info"].(map[string]any)
		if got["progress"] != one.progress || got["status"] != one.status || about["description"] != one.text {
			t.Errorf("%s: %v", one.a.ID, got)
		}
		if _, over := got["end_time"]; over != (one.a == ended) || (about["error"] == "no room") != over {
			t.Errorf("%s: %v", one.a.ID, got)
		}
	}
	if got := shownAction(s, now, ended); got["object_name"] != "bdb:7" || got["originator_username"] != "ann" || got["end_time"] != "1970-01-01T00:01:00Z" {
		t.Errorf("%v", got)
	}
}
