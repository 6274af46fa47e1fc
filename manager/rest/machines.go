package rest

import (
	"fmt"
	"maps"
	"math"
	"runtime"
	"strconv"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/alerts"
	"github.com/quorate/quorate/manager/exporter"
	"github.com/quorate/quorate/manager/machine"
	"github.com/quorate/quorate/manager/place"
	"github.com/quorate/quorate/manager/requests"
	"github.com/quorate/quorate/manager/session"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/survey"
)

// This file serves the cluster's settings, its machines and its shards, with the paths and fields
// of Redis Enterprise, so that existing tools work. There, a "node" is a machine, a "bdb" is a
// database, and a "shard" is one replica. Responses combine the stored state (r.s) with a survey:
// the recent reports of all reachable machines.

// maxServers is the shard limit per machine that is reported to tools that expect one. It is not
// enforced; the real limit is memory.
const maxServers = 100

func (a *api) machines() {
	// Monitoring agents use this route as a liveness check.
	a.handle("GET /v1/{$}", access.ViewCluster, func(r *request) (any, error) { return map[string]any{"name": r.s.Cluster.Name}, nil })
	a.handle("GET /v1/cluster", access.ViewCluster, func(r *request) (any, error) {
		// Without a majority, this machine responds from its cached state; as_of shows its age.
		all := map[string]any{"name": r.s.Cluster.Name, "created_time": timestamp(r.s.Cluster.Created), "cnm_https_port": r.s.Machines[a.m.Machine()].Port(machine.APIPort),
			"replace_after": r.s.Cluster.ReplaceAfter, "as_of": timestamp(a.m.AsOf()), "login_lockout_threshold": r.s.Cluster.Lockout().Threshold,
			"login_lockout_counter_reset_after": r.s.Cluster.Lockout().ResetAfter, "login_lockout_duration": r.s.Cluster.Lockout().Duration,
			"cm_session_timeout_minutes": int(session.IdleFor(r.s).Minutes()), "metrics_auth": r.s.Metrics != nil && r.s.Metrics.Login,
			"mask_bdb_credentials": true} // passwords can be replaced, but never read
		maps.Copy(all, showPasswordRules(r.s.Cluster.Passwords()))
		maps.Copy(all, alerts.Shown(r.s))
		if at := r.s.Cluster.Generation; at != 0 {
			all["recovered_time"] = timestamp(time.UnixMilli(at)) // the last recovery from a lost majority
		}
		return all, nil
	})
	a.handle("PUT /v1/cluster", access.UpdateCluster, func(r *request) (any, error) {
		var in struct {
			ReplaceAfter *int  `json:"replace_after"`
			MetricsLogin *bool `json:"metrics_auth"`
			Idle         *int  `json:"cm_session_timeout_minutes"`
			Masked       *bool `json:"mask_bdb_credentials"`
			lockout
			passwordRules
		}
		told, rest, err := alerts.Split(r.s, r.body)
		if err != nil {
			return nil, err
		}
		if err := decodeAll(rest, &in); err != nil {
			return nil, err
		}
		if in.Masked != nil && !*in.Masked {
			return nil, state.Invalid("invalid_param", "mask_bdb_credentials supports only the value true")
		}
		rules := r.s.Cluster.Lockout()
		in.lockout.edit(&rules)
		if problem := rules.Check(); problem != nil { // validate before storing any part of the request
			return nil, problem
		}
		passwords := r.s.Cluster.Passwords()
		in.passwordRules.edit(&passwords)
		if problem := passwords.Check(); problem != nil {
			return nil, problem
		}
		if in.ReplaceAfter != nil {
			if problem := requests.CheckReplaceAfter(*in.ReplaceAfter); problem != nil {
				return nil, problem
			}
		}
		if in.Idle != nil {
			if err := session.SetIdle(r.Context(), a.m.Operator(), r.who.Name, *in.Idle); err != nil {
				return nil, err
			}
		}
		if in.passwordRules != (passwordRules{}) {
			if err := a.editor(r).SetPasswordRules(r.Context(), in.passwordRules.edit); err != nil {
				return nil, err
			}
		}
		if in.MetricsLogin != nil {
			if _, err := exporter.Set(r.Context(), a.m.Operator(), r.who.Name, func(m *state.Metrics) { m.Login = *in.MetricsLogin }); err != nil {
				return nil, err
			}
		}
		if in.ReplaceAfter != nil {
			if err := a.m.ReplaceAfter(r.Context(), r.who.Name, *in.ReplaceAfter); err != nil {
				return nil, err
			}
		}
		if in.lockout != (lockout{}) {
			if err := (machine.Users{Manager: a.m}).SetLockout(r.Context(), r.who.Name, in.lockout.edit); err != nil {
				return nil, err
			}
		}
		if err := told.Store(r.Context(), a.m.Operator(), r.who.Name); err != nil {
			return nil, err
		}
		return map[string]any{"name": r.s.Cluster.Name, "replace_after": a.m.State().Cluster.ReplaceAfter}, nil
	})
	a.handle("GET /v1/nodes", access.ViewNodes, func(r *request) (any, error) {
		now, all := a.survey(r), []any{}
		for _, id := range r.s.MachineIDs() {
			all = append(all, a.node(r.s, now, id))
		}
		return all, nil
	})
	a.handle("GET /v1/nodes/status", access.ViewNodes, func(r *request) (any, error) { return a.nodesStatus(r.s, a.survey(r)), nil })
	a.handle("GET /v1/nodes/{uid}", access.ViewNodes, func(r *request) (any, error) {
		id, err := r.machine()
		if err != nil {
			return nil, err
		}
		return a.node(r.s, a.survey(r), id), nil
	})
	a.handle("PUT /v1/nodes/{uid}", access.UpdateNode, a.setZone)
	a.handle("POST /v1/nodes/{uid}/actions/{action}", access.ActOnNode, func(r *request) (any, error) {
		id, err := r.machine()
		if err != nil {
			return nil, err
		}
		switch r.PathValue("action") {
		case "maintenance_on", "maintenance_off":
			err = a.m.Maintain(r.Context(), r.who.Name, id, r.PathValue("action") == "maintenance_on")
		case "remove":
			err = a.m.Remove(r.Context(), r.who.Name, id)
		default:
			err = &state.Problem{Code: "not_found", Text: "unknown action: expected maintenance_on, maintenance_off or remove", Missing: true}
		}
		return map[string]any{"action_uid": fmt.Sprintf("node-%d-%s", id, r.PathValue("action"))}, err
	})
	a.handle("GET /v1/shards", access.ViewShards, func(r *request) (any, error) {
		all := []any{}
		for _, one := range a.survey(r).Shards {
			all = append(all, shard(&one))
		}
		return all, nil
	})
	a.handle("GET /v1/bdbs/{uid}/shards", access.ViewShards, func(r *request) (any, error) {
		d, err := r.database()
		if err != nil {
			return nil, err
		}
		all := []any{}
		for _, one := range a.survey(r).Shards {
			if one.Database == d.ID {
				all = append(all, shard(&one))
			}
		}
		return all, nil
	})
	// Some clients list the modules before they create a database.
	a.handle("GET /v1/modules", access.ViewModules, listModules)
	// Quorate needs no license, but monitoring agents read the expiry date, and one fails without
	// it.
	a.handle("GET /v1/license", access.ViewLicense, func(r *request) (any, error) {
		return map[string]any{"license": "", "key": "", "expired": false, "activation_date": timestamp(r.s.Cluster.Created), "expiration_date": "2999-12-31T00:00:00Z",
			"shards_limit": math.MaxInt32, "features": []string{}, "owner": nil, "cluster_name": nil}, nil
	})
}

func (r *request) machine() (int, error) {
	id, err := r.number("uid")
	if err == nil && r.s.Machines[id] == nil {
		err = &state.Problem{Code: "node_not_found", Text: fmt.Sprintf("node %d does not exist", id), Missing: true}
	}
	return id, err
}

func (a *api) node(s *state.State, now *survey.Survey, id int) map[string]any {
	at, shards := s.Machines[id], []int{}
	for _, one := range now.Shards {
		if one.Machine == id {
			shards = append(shards, one.ID)
		}
	}
	all := map[string]any{"uid": id, "addr": at.Address, "port_offset": at.PortOffset, "external_addr": orEmpty(at.External), "status": "down", "cores": at.Cores, "total_memory": at.Memory,
		"rack_id": at.Zone, "accept_servers": !at.Maintenance && !at.Leaving, "shard_count": len(shards), "shard_list": shards, "architecture": architecture(),
		"os_name": runtime.GOOS, "max_listeners": 100, "max_redis_servers": maxServers, "supported_database_versions": []any{map[string]string{"db_type": "redis", "version": redisVersion}}}
	if r := now.Machines[id]; r != nil {
		all["status"], all["software_version"], all["uptime"] = "active", r.Version, r.Up
		if p := r.Platform; p.System != "" {
			all["os_name"], all["os_version"], all["architecture"] = p.System, p.Version, p.Architecture
		}
	}
	if at.Leaving {
		all["status"] = "decommissioning"
	}
	return all
}

// nodesStatus is what "rladmin status nodes" shows.
func (a *api) nodesStatus(s *state.State, now *survey.Survey) map[string]any {
	all := map[string]any{}
	for id, at := range s.Machines {
		masters, slaves := []int{}, []int{}
		for _, one := range now.Shards {
			if one.Machine == id && one.Leads {
				masters = append(masters, one.ID)
			} else if one.Machine == id {
				slaves = append(slaves, one.ID)
			}
		}
		role := "slave"
		if s.Leader == id {
			role = "master"
		}
		one := map[string]any{"hostname": at.Name, "role": role, "node_status": "down", "cores": at.Cores, "total_memory": at.Memory, "addr": at.Address, "port_offset": at.PortOffset,
			"external_addr": orEmpty(at.External), "rack_id": at.Zone, "free_provisional_ram": max(0, place.Free(a.m.State(), id)), "total_provisional_ram": place.Total(at),
			"node_overbooking_depth": 0, "master_shards": masters, "slave_shards": slaves, "maintenance": at.Maintenance, "leaving": at.Leaving, "max_redis_servers": maxServers, "last_seen_seconds": int(now.Away[id].Seconds()),
			"syncing": now.Syncing[id], "problems": orEmpty(now.Problems[id])}
		if r := now.Machines[id]; r != nil {
			one["node_status"], one["free_ram"], one["software_version"] = "active", max(0, min(r.Free, at.Memory-resident(r))), r.Version
		}
		all[strconv.Itoa(id)] = one
	}
	return all
}

// resident returns the total resident memory of a machine's database servers. It is needed for
// free_ram because the memory assigned to databases may be less than the physical memory.
func resident(r *machine.Report) (bytes int64) {
	for _, f := range r.Members {
		n, err := strconv.ParseInt(f.Info["used_memory_rss"], 10, 64)
		if err == nil { // a server that is receiving bulk data is not queried
			bytes += n
		}
	}
	return bytes
}

func shard(one *survey.Shard) map[string]any {
	role, status, detail := "slave", "active", "ok"
	if one.Leads {
		role = "master"
	}
	if !one.Up {
		status, detail = "inactive", "down"
	} else if one.NoPrimary {
		detail = "no_primary"
	} else if one.Lacks() {
		detail = "loading"
	}
	return map[string]any{"uid": strconv.Itoa(one.ID), "bdb_uid": one.Database, "node_uid": strconv.Itoa(one.Machine), "role": role, "assigned_slots": one.Slots, "status": status,
		"detailed_status": detail, "used_memory": one.Bytes, "keys": one.Keys, "report_timestamp": timestamp(time.Now())}
}
