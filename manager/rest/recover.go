package rest

import (
	"context"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/machine"
)

// recover adds the route that recovers a cluster from the permanent loss of machines. Redis
// Enterprise serves it on a machine outside any cluster, given a file with the old cluster's state.
// Here every machine already has that state, so the route requires a login and takes no body.
func (a *api) recover() {
	a.handle("POST /v1/bootstrap/recover_cluster", access.ActOnCluster, func(r *request) (any, error) {
		m := machine.Recoverer{Manager: a.m}
		recover := m.Recover
		if r.dryRun() {
			recover = func(ctx context.Context, _ string) (*machine.RecoveryPlan, error) { return m.Plan(ctx) }
		}
		o, err := recover(r.Context(), r.who.Name)
		if err != nil {
			return nil, err
		}
		return shownPlan(o), nil
	})
}

// shownPlan returns the API representation of a recovery plan.
func shownPlan(o *machine.RecoveryPlan) map[string]any {
	databases := []any{}
	for _, f := range o.Databases {
		one := map[string]any{"uid": f.Database.ID, "name": f.Database.Wanted.Name, "outcome": "lost"}
		switch {
		case f.Served:
			one["outcome"] = "served"
		case f.Undecided != "":
			one["outcome"], one["reason"] = "undecided", f.Undecided
		case f.Survivor != nil:
			one["outcome"], one["node_uid"] = "recovered", f.Survivor.Machine
		}
		databases = append(databases, one)
	}
	return map[string]any{"needed": o.Needed(), "renews_cluster": o.Renews, "nodes_away": orEmpty(o.Away), "state_of_node": o.From, "state_revision": o.Revision, "databases": databases}
}
