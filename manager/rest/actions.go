package rest

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/actions"
	"github.com/quorate/quorate/manager/machine"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/survey"
)

// actions adds the routes for long-running operations. As in Redis Enterprise, /v1 lists only
// unfinished database changes, while /v2 also lists jobs, machine removals and recently ended
// actions.
func (a *api) actions() {
	a.handle("GET /v1/actions", access.ViewActions, func(r *request) (any, error) {
		now, all := a.survey(r), []any{}
		for _, id := range r.s.DatabaseIDs() {
			if d := r.s.Databases[id]; d.Status != state.Active {
				all = append(all, action(d, now))
			}
		}
		return map[string]any{"actions": []any{}, "state-machines": all}, nil
	})
	a.handle("GET /v1/actions/{uid}", access.ViewActions, func(r *request) (any, error) {
		for _, id := range r.s.DatabaseIDs() {
			if d := r.s.Databases[id]; d.Action == r.PathValue("uid") {
				return action(d, a.survey(r)), nil
			}
		}
		return a.action(r)
	})
	a.handle("GET /v2/actions", access.ViewActions, func(r *request) (any, error) {
		now, all := a.survey(r), []any{}
		for _, id := range r.s.ActionIDs() {
			if one := r.s.Actions[id]; a.sees(r, one) {
				all = append(all, shownAction(r.s, now, one))
			}
		}
		return all, nil
	})
	a.handle("GET /v2/actions/{uid}", access.ViewActions, a.action)
	a.handle("GET /v2/actions/{uid}/log", access.ViewActions, func(r *request) (any, error) {
		one, err := a.named(r)
		if err != nil {
			return nil, err
		}
		text, err := machine.Jobs{Manager: a.m}.ReadLog(r.Context(), one.ID)
		return map[string]any{"action_uid": one.ID, "log": text}, err
	})
	a.handle("POST /v2/actions", access.UpgradeDatabase, a.beginJob)
	for _, version := range []string{"v1", "v2"} {
		a.handle("DELETE /"+version+"/actions/{uid}", access.UpgradeDatabase, func(r *request) (any, error) {
			one, err := a.named(r)
			if err == nil {
				one, err = machine.Jobs{Manager: a.m}.Cancel(r.Context(), r.who.Name, one.ID)
			}
			if err != nil {
				return nil, err
			}
			return shownAction(r.s, a.survey(r), one), nil
		})
	}
}

// beginJob starts a job: an action that runs as a one-off process.
func (a *api) beginJob(r *request) (any, error) {
	var in struct {
		Kind     string            `json:"name"`
		Database int               `json:"bdb_uid"`
		Machine  int               `json:"node_uid"`
		Settings map[string]string `json:"settings"`
	}
	if err := decodeAll(r.body, &in); err != nil {
		return nil, err
	}
	if in.Database != 0 && r.s.Databases[in.Database] == nil {
		return nil, &state.Problem{Code: "db_not_found", Text: fmt.Sprintf("database %d does not exist", in.Database), Missing: true}
	}
	wanted := actions.Request{Kind: state.ActionKind(in.Kind), Database: in.Database, Machine: in.Machine, Settings: in.Settings, Who: r.who.Name}
	if r.who.How == access.Machine {
		wanted.Owner = a.m.Machine()
	}
	one, err := machine.Jobs{Manager: a.m}.Begin(r.Context(), wanted)
	if err != nil {
		return nil, err
	}
	return shownAction(r.s, a.survey(r), one), nil
}

// sees reports whether the caller may see an action: it must involve no database that is hidden
// from the caller.
func (a *api) sees(r *request, one *state.Action) bool {
	all := a.m.State().Databases
	return !slices.ContainsFunc(one.Databases, func(id int) bool { return all[id] != nil && r.s.Databases[id] == nil })
}

// named returns the action that the path names.
func (a *api) named(r *request) (*state.Action, error) {
	one := r.s.Actions[r.PathValue("uid")]
	if one == nil || !a.sees(r, one) {
		return nil, &state.Problem{Code: "action_not_found", Text: "the action does not exist or has expired", Missing: true}
	}
	return one, nil
}

func (a *api) action(r *request) (any, error) {
	one, err := a.named(r)
	if err != nil {
		return nil, err
	}
	return shownAction(r.s, a.survey(r), one), nil
}

// action returns the /v1 representation of a database's latest change.
func action(d *state.Database, now *survey.Survey) map[string]any {
	name, status := "SMUpdateBDB", "active"
	switch d.Status {
	case state.Pending:
		name = "SMCreateBDB"
	case state.Deleting:
		name = "SMDeleteBDB"
	case state.Failed:
		name, status = "SMCreateBDB", "failed"
	case state.Active:
		status = "completed"
	}
	return map[string]any{"action_uid": d.Action, "name": name, "object_name": "bdb:" + strconv.Itoa(d.ID), "status": status,
		"progress": strconv.Itoa(now.Progress(d)), "description": d.Reason}
}

// shownAction returns the /v2 representation of an action.
func shownAction(s *state.State, now *survey.Survey, one *state.Action) map[string]any {
	kind := "state-machine"
	if one.Job != nil {
		kind = "task"
	}
	progress, status, text := actionProgress(s, now, one)
	about := map[string]any{"description": text}
	all := map[string]any{"action_uid": one.ID, "action_type": kind, "name": one.Kind, "status": status, "progress": progress, "creation_time": one.Began.Unix(),
		"start_time": timestamp(one.Began), "originator_username": cmp.Or(one.Who, "manager"), "additional_info": about}
	if !one.Ended.IsZero() {
		all["end_time"] = timestamp(one.Ended)
	}
	if one.Job != nil && !one.Ended.IsZero() {
		about["result"] = one.Result
	}
	if one.Status == state.ActionFailed {
		about["error"] = text
	}
	if one.Machine != 0 {
		all["node_uid"] = strconv.Itoa(one.Machine)
		about["object_type"], about["object_uid"] = "node", strconv.Itoa(one.Machine)
	}
	if len(one.Databases) > 0 {
		all["object_name"] = "bdb:" + strconv.Itoa(one.Databases[0])
		about["object_type"], about["object_uid"], about["object_name"] = "bdb", strconv.Itoa(one.Databases[0]), one.Name
	}
	return all
}

// actionProgress returns an action's progress in percent, its status and a description.
func actionProgress(s *state.State, now *survey.Survey, one *state.Action) (progress int, status state.ActionStatus, text string) {
	switch status = one.Status; {
	case status == state.ActionCompleted:
		return 100, status, one.Text
	case status != state.ActionRunning:
		return 0, status, one.Text
	case one.Job != nil:
		r := now.Machines[one.Machine]
		if r == nil {
			return 0, status, fmt.Sprintf("node %d, which runs the action, is not responding", one.Machine)
		}
		job := r.Jobs[one.ID]
		if !job.Begun && !job.Running {
			return 0, "queued", ""
		}
		return job.Percent, status, job.Said
	case one.Kind == state.RemoveMachine:
		left := 0
		for _, id := range s.DatabaseIDs() {
			if s.Databases[id].MemberOn(one.Machine) != nil {
				left++
			}
		}
		return 100 * max(0, one.Members-left) / (one.Members + 1), status, fmt.Sprintf("databases left to move off the machine: %d", left)
	}
	progress = 100
	for _, id := range one.Databases { // report the database with the least progress
		if d := s.Databases[id]; d != nil && d.Action == one.ID {
			if n := now.Progress(d); n < progress {
				progress, text = n, d.Reason
			}
		}
	}
	return progress, status, text
}
