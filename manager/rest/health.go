package rest

import (
	"slices"
	"strconv"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/alerts"
	"github.com/quorate/quorate/manager/backups"
	"github.com/quorate/quorate/manager/health"
	"github.com/quorate/quorate/manager/state"
)

// health adds the routes that serve the findings of package health.
func (a *api) health() {
	a.handle("GET /v4/cluster/health", access.ViewCluster, func(r *request) (any, error) {
		c := a.healthInput(r)
		report, nodes, databases := c.Report(), []any{}, []any{}
		only, _ := strconv.ParseBool(r.URL.Query().Get("issues_only"))
		for i := range c.Machines {
			m := &c.Machines[i]
			status := machineStatus(m)
			stop, pause := c.Without(m.ID)
			if !only || status != health.OK {
				nodes = append(nodes, map[string]any{"uid": m.ID, "status": status, "stops_databases": orEmpty(stop), "interrupts_databases": orEmpty(pause)})
			}
		}
		for i := range c.Databases {
			d := &c.Databases[i]
			if status := databaseStatus(report, d); !only || status != "active" {
				databases = append(databases, map[string]any{"uid": d.ID, "name": d.Name, "status": status})
			}
		}
		return map[string]any{"fqdn": r.s.Cluster.Name, "status": health.Worst(report), "summary": c.Headline(report), "findings": orEmpty(report),
			"nodes": nodes, "database_infos": databases, "active_alerts": alerts.Active(r.s)}, nil
	})
	a.handle("GET /v4/db/{uid}/health", access.ViewDatabases, func(r *request) (any, error) {
		d, err := r.database()
		if err != nil {
			return nil, err
		}
		c := a.healthInput(r)
		report, at := c.Report(), slices.IndexFunc(c.Databases, func(one health.Database) bool { return one.ID == d.ID })
		return map[string]any{"uid": d.ID, "status": databaseStatus(report, &c.Databases[at]), "high_availability": d.Wanted.Replicated, "last_backup_time": backups.Shown(r.s, d.ID, nil)["last_backup_time"], "findings": orEmpty(findingsOf(report, d.ID))}, nil
	})
}

// findingsOf returns the findings about one database.
func findingsOf(report []health.Finding, database int) (all []health.Finding) {
	for _, f := range report {
		if f.Database == database {
			all = append(all, f)
		}
	}
	return all
}

// databaseStatus summarizes a database's health as one of Redis Enterprise's status values.
func databaseStatus(report []health.Finding, d *health.Database) string {
	switch {
	case d.Unserved || !created(state.Status(d.Status)):
		return "down"
	case health.Worst(findingsOf(report, d.ID)) != health.OK:
		return "warning"
	}
	return "active"
}

func machineStatus(m *health.Machine) health.Level {
	switch {
	case m.Away > 0 && !m.Serving:
		return health.Error
	case m.Away > 0 || len(m.Problems) > 0:
		return health.Warning
	}
	return health.OK
}

// healthInput collects the cluster status that package health evaluates.
func (a *api) healthInput(r *request) *health.Cluster {
	return alerts.Known(r.Context(), a.m, r.s, a.survey(r))
}
