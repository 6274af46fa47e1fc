package crdb

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/regions/roster"
)

// reportTimeout limits the wait for the instances' health reports.
const reportTimeout = 10 * time.Second

// health handles health_report by querying the instances concurrently.
func (v *Service) health(q *route.Request) (any, error) {
	r, err := find(q.State, q.PathValue("guid"))
	if err != nil {
		return nil, err
	}
	asked := r.Instances
	// An unknown ID selects all instances, as in Redis Enterprise.
	if id, _ := strconv.Atoi(q.URL.Query().Get("instance_id")); r.instance(id) != nil {
		asked = []instance{*r.instance(id)}
	}
	ctx, cancel := context.WithTimeout(q.Context(), reportTimeout)
	defer cancel()
	all := make([]map[string]any, len(asked))
	var wg sync.WaitGroup
	for i, in := range asked {
		wg.Go(func() { all[i] = v.healthOf(ctx, r, &in) }) // ends with ctx; waited for below
	}
	wg.Wait()
	return all, nil
}

func (v *Service) healthOf(ctx context.Context, r *record, in *instance) map[string]any {
	all := map[string]any{"guid": r.GUID, "name": r.Name, "cluster_name": in.Name, "connection_error": nil, "configurations": []any{}, "connections": []any{}}
	var now *report
	var err error
	if in.ID == r.Own {
		now = v.report(ctx, r.GUID)
	} else {
		now, err = v.send(ctx, &peer{address: in.Address}, &order{Do: doLook, From: r.Own, To: in.ID, CRDB: &r.description})
	}
	if err != nil {
		all["connection_error"] = err.Error()
		return all
	}
	if now.Status == "" {
		all["connection_error"] = "its database was deleted"
		return all
	}
	var instances, connections []any
	for _, other := range now.Members {
		instances = append(instances, other.shown(in.ID, now.Database))
		status := now.connection(other.Region)
		links := []any{}
		if other.ID != in.ID {
			links = append(links, map[string]string{"link_uid": fmt.Sprintf("%d:%d", now.Database, other.ID), "status": map[bool]string{true: "up", false: "down"}[status == "ok"]})
		}
		connections = append(connections, map[string]any{"name": other.Name, "status": status, "replication_links": links})
	}
	all["active_config_version"], all["connections"] = now.Version, connections
	all["configurations"] = []any{map[string]any{
		"name": r.Name, "version": now.Version, "instances": instances, "encryption": r.encrypted(), "causal_consistency": false,
		"protocol_version": protocolVersion, "featureset_version": protocolVersion,
		"status": cmp.Or(map[state.Status]string{state.Active: "commit-completed", state.Failed: "failed"}[now.Status], "committed"),
	}}
	return all
}

// connection returns "ok", or the problem with the reporting region's link to the named region.
func (now *report) connection(region string) string {
	if now.Regions == nil {
		return now.Reason
	}
	i := slices.IndexFunc(now.Regions.Regions, func(r roster.Row) bool { return r.Name == region })
	switch {
	case now.Regions.Role == "given-up":
		return "the other instances have removed this one"
	case i < 0:
		return "it is not a region of the database"
	case !now.Regions.Regions[i].Reached:
		return cmp.Or(now.Regions.Regions[i].Problem, "it is unreachable")
	}
	return "ok"
}
