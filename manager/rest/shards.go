package rest

import (
	"encoding/json"
	"fmt"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/requests"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
)

// moving adds the routes for shard migration and failover. They respond once the request is stored;
// clients then poll the action or the database for progress.
func (a *api) moving() {
	for route, named := range map[string]bool{"POST /v1/shards/{uid}/actions/{action}": true, "POST /v1/shards/actions/{action}": false} {
		a.handle(route, access.MoveShard, func(r *request) (any, error) {
			in := struct {
				Shards []json.Number `json:"shard_uids"`
				Target json.Number   `json:"target_node_uid"`
				Try    bool          `json:"dry_run"`
				Roles  bool          `json:"preserve_roles"`
				Move   bool          `json:"require_move"`
				// Rebind and Most are ignored: every machine accepts clients, so no endpoint needs
				// to move, and databases always migrate concurrently.
				Rebind bool `json:"force_rebind"`
				Most   int  `json:"max_concurrent_bdb_migrations"`
				Zones  bool `json:"override_rack_policy"`
			}{Target: "0"}
			if len(r.body) > 0 || !named {
				if err := decodeAll(r.body, &in); err != nil {
					return nil, err
				}
			}
			ids, err := numbers(in.Shards)
			if err != nil {
				return nil, err
			}
			if named {
				id, err := r.number("uid")
				if err != nil {
					return nil, &state.Problem{Code: "shard_not_exist", Text: err.Error(), Missing: true}
				}
				ids = append(ids, id)
			}
			target, err := numbers([]json.Number{in.Target})
			if err != nil {
				return nil, err
			}
			try := in.Try || r.dryRun()
			switch r.PathValue("action") {
			case "failover":
				d, err := a.m.FailOverTo(r.Context(), r.who, ids, target[0], try)
				if err != nil {
					return nil, err
				}
				return map[string]any{"action_uid": d.Action, "description": "Failover was triggered"}, nil
			case "migrate":
				if in.Zones {
					return nil, state.Invalid("invalid_param", "override_rack_policy supports only the value false: to let replicas share a zone, set the database's rack_aware to false")
				}
				all, err := a.m.MigrateWith(r.Context(), r.who, ids, requests.Migration{Target: target[0], PreserveRoles: in.Roles, RequireMove: in.Move, DryRun: try})
				if err != nil {
					return nil, err
				}
				return map[string]any{"action_uid": all[0].Action, "description": "Migrate was triggered"}, nil
			}
			return nil, &state.Problem{Code: "not_found", Text: "unknown action: expected failover or migrate", Missing: true}
		})
	}
}

// numbers parses IDs, which some clients send as JSON strings.
func numbers(all []json.Number) ([]int, error) {
	var read []int
	for _, one := range all {
		n, err := one.Int64()
		if err != nil || n < 0 || n > 1<<31 {
			return nil, route.Bad(fmt.Errorf("%.40q is not a valid ID", one.String()))
		}
		read = append(read, int(n))
	}
	return read, nil
}
