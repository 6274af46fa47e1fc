package rest

import (
	"maps"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/backups"
	"github.com/quorate/quorate/manager/exporter"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
)

// policy returns the routes of /v1/cluster/policy, which combines backup and metrics settings.
func policy(c exporter.Changer) []*route.Route {
	shown := func(s *state.State) map[string]any {
		all := backups.ShownPolicy(s)
		maps.Copy(all, map[string]any{"metrics_exporter_expose_bdb_name": s.Metrics != nil && s.Metrics.Names})
		return all
	}
	return []*route.Route{
		{Pattern: "GET /v1/cluster/policy", Right: access.ViewCluster, Run: func(r *route.Request) (any, error) { return shown(r.State), nil }},
		{Pattern: "PUT /v1/cluster/policy", Right: access.UpdateCluster, Run: func(r *route.Request) (any, error) {
			var in struct {
				Names   *bool `json:"metrics_exporter_expose_bdb_name"`
				Backups *int  `json:"max_simultaneous_backups"`
			}
			err := r.Decode(&in)
			s := r.State
			if err == nil && in.Backups != nil { // first, because only this value can be invalid
				s, err = backups.SetMost(r.Context(), c, r.Who.Name, *in.Backups)
			}
			if err == nil && in.Names != nil {
				s, err = exporter.Set(r.Context(), c, r.Who.Name, func(m *state.Metrics) { m.Names = *in.Names })
			}
			if err != nil {
				return nil, err
			}
			return shown(s), nil
		}},
	}
}
