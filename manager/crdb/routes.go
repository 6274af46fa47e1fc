package crdb

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// This file serves Redis Enterprise's API for Active-Active databases (CRDBs), which accept writes
// in several clusters and have one "instance" in each. A change must reach all those clusters, so a
// request only plans its steps and stores them as a task. The leading manager runs the task, and
// the client polls it at /v1/crdb_tasks.

// Routes returns the routes for authenticated users. Changes affect other clusters, so a role that
// is limited to some databases does not permit them.
func (v *Service) Routes() []*route.Route {
	return []*route.Route{
		{Pattern: "GET /v1/crdbs", Right: access.ViewDatabases, Run: list},
		{Pattern: "POST /v1/crdbs", Right: access.CreateDatabase, Tries: true, Run: v.post},
		{Pattern: "GET /v1/crdbs/{guid}", Right: access.ViewDatabases, Run: get},
		{Pattern: "PATCH /v1/crdbs/{guid}", Right: access.UpdateDatabase, Tries: true, Run: v.patch},
		{Pattern: "DELETE /v1/crdbs/{guid}", Right: access.DeleteDatabase, Run: v.delete},
		{Pattern: "POST /v1/crdbs/{guid}/updates", Right: access.UpdateDatabase, Tries: true, Run: v.updates},
		{Pattern: "PUT /v1/crdbs/{guid}/flush", Right: access.DeleteDatabase, Run: v.flush},
		{Pattern: "PUT /v1/crdbs/{guid}/purge", Right: access.DeleteDatabase, Run: v.purge},
		{Pattern: "GET /v1/crdbs/{guid}/health_report", Right: access.ViewDatabases, Run: v.health},
		{Pattern: "POST /v1/crdbs/{guid}/instance", Right: access.CreateDatabase, Run: v.handleUserOrder},
		{Pattern: "POST /v1/crdbs/{guid}/upgrade", Right: access.UpgradeDatabase, Run: refuse("upgrade each instance in its own cluster with POST /v1/bdbs/{uid}/upgrade")},
		{Pattern: "GET /v1/crdb_tasks", Right: access.ViewDatabases, Run: listTasks},
		{Pattern: "GET /v1/crdb_tasks/{id}", Right: access.ViewDatabases, Run: getTask},
		{Pattern: "POST /v1/crdb_tasks/{id}/actions/cancel", Right: access.UpdateDatabase, Run: refuse("tasks cannot be canceled: a task that makes no progress fails automatically")},
	}
}

func refuse(text string) func(*route.Request) (any, error) {
	return func(*route.Request) (any, error) { return nil, unsupported("%s", text) }
}

func list(q *route.Request) (any, error) {
	all := []any{}
	for _, r := range objects[record](q.State, recordField) {
		if q.State.Databases[r.Database] != nil {
			all = append(all, r.shown())
		}
	}
	return all, nil
}

func get(q *route.Request) (any, error) {
	r, err := find(q.State, q.PathValue("guid"))
	if err != nil {
		return nil, err
	}
	if id := q.URL.Query().Get("instance_id"); id != "" && id != strconv.Itoa(r.Own) {
		return nil, unsupported("instance_id: this cluster has instance %d; for another instance, send the request to its cluster", r.Own)
	}
	return r.shown(), nil
}

// visibleTasks returns the tasks of the databases that the caller may view.
func visibleTasks(q *route.Request) []*task {
	return slices.DeleteFunc(tasksOf(q.State), func(t *task) bool {
		_, err := find(q.State, t.GUID)
		return err != nil && !q.Who.SeesAll()
	})
}

func listTasks(q *route.Request) (any, error) {
	all := []any{}
	for _, t := range visibleTasks(q) {
		all = append(all, t.shown())
	}
	return all, nil
}

func getTask(q *route.Request) (any, error) {
	for _, t := range visibleTasks(q) {
		if t.ID == q.PathValue("id") {
			return t.shown(), nil
		}
	}
	return nil, &state.Problem{Code: "task_not_found", Text: fmt.Sprintf("task %.40q does not exist: tasks are kept for one day, in the cluster that received the request", q.PathValue("id")), Missing: true}
}

func (v *Service) post(q *route.Request) (any, error) {
	var in crdbObject
	if err := q.Decode(&in); err != nil {
		return nil, err
	}
	return v.accept(q, func(s *state.State) (*task, error) {
		if _, err := find(s, in.GUID); err == nil {
			return nil, invalid("guid: a database with this GUID already exists")
		}
		return v.planCreate(&in)
	})
}

func (v *Service) patch(q *route.Request) (any, error) {
	var m modification
	if err := q.Decode(&m.CRDB); err != nil {
		return nil, err
	}
	return v.acceptFor(q, func(r *record) (*task, error) { return v.planUpdate(r, &m) })
}

func (v *Service) updates(q *route.Request) (any, error) {
	var m modification
	if err := q.Decode(&m); err != nil {
		return nil, err
	}
	return v.acceptFor(q, func(r *record) (*task, error) { return v.planUpdate(r, &m) })
}

func (v *Service) delete(q *route.Request) (any, error) {
	return v.acceptFor(q, func(r *record) (*task, error) { return planDelete(r), nil })
}

func (v *Service) flush(q *route.Request) (any, error) {
	return v.acceptFor(q, func(r *record) (*task, error) { return planOwn(r, opFlush, doFlush), nil })
}

func (v *Service) purge(q *route.Request) (any, error) {
	var in struct {
		Instances []int `json:"instances"`
	}
	if err := q.Decode(&in); err != nil {
		return nil, err
	}
	return v.acceptFor(q, func(r *record) (*task, error) {
		if !slices.Equal(in.Instances, []int{r.Own}) {
			return nil, invalid("instances: a cluster can purge only its own instance, which is %d", r.Own)
		}
		return planOwn(r, opPurge, doDelete), nil
	})
}

// acceptFor is accept for the database that the path names.
func (v *Service) acceptFor(q *route.Request, plan func(*record) (*task, error)) (any, error) {
	return v.accept(q, func(s *state.State) (*task, error) {
		r, err := find(s, q.PathValue("guid"))
		if err != nil {
			return nil, err
		}
		return plan(r)
	})
}

// accept stores the task of a request, and returns it. plan may be called again, with a newer state.
func (v *Service) accept(q *route.Request, plan func(*state.State) (*task, error)) (any, error) {
	var t *task
	_, err := v.Cluster.Change(q.Context(), q.Who.Name, func(s *state.State) (_ []system.Event, err error) {
		if t, err = plan(s); err != nil || q.Try {
			return nil, err
		}
		t.Who = q.Who.Name
		return begin(s, t)
	})
	if err == nil && q.Try {
		err = v.dryRun(q, t)
	}
	if err != nil {
		return nil, err
	}
	return t.shown(), nil
}

// dryRun runs only the initial validation steps of a task that is not stored.
func (v *Service) dryRun(q *route.Request, t *task) error {
	t.dryRun = true
	for peers := map[int]*peer{}; t.Steps[t.Done].Do == doAdmit || t.Steps[t.Done].Do == doTry; {
		now, err := v.runStep(q.Context(), t, peers)
		if err == nil {
			err = t.succeed(now, q.State.Cluster.ID)
		}
		if err != nil {
			t.fail(err)
			return state.Invalid("crdb_refused", "%s: %s", t.Errors[0].Cluster, t.Errors[0].Text)
		}
	}
	t.Status, t.work = finished, work{}
	return nil
}
