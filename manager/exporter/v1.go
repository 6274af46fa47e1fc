package exporter

import (
	"cmp"
	"math"
	"strconv"
	"time"

	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/figures"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/survey"
)

// This file produces the Prometheus metrics at /metrics, with Redis Enterprise's names, so that its
// dashboards and alert rules work unchanged. There, "node" is a machine, "bdb" a database, and
// "redis" one replica of a shard. Rates come from the metrics collector (s.present), and status and
// INFO fields from the reports of the machines' managers (s.survey).

// v1 exports Redis Enterprise's v1 metrics. All are gauges, including the precomputed rates.
func (s *scrape) v1() {
	s.gauge("cluster_shards_limit", math.MaxInt32, labels{"shard_type", "ram"})
	for _, id := range s.state.MachineIDs() {
		s.node(s.state.Machines[id])
	}
	shards := map[int][]survey.Shard{}
	for _, one := range s.survey.Shards {
		shards[one.Database] = append(shards[one.Database], one)
	}
	for _, id := range s.state.DatabaseIDs() {
		d := s.state.Databases[id]
		s.bdb(d, len(shards[id]))
		for _, member := range d.Members {
			s.listener(d, member)
		}
		seen := map[int]bool{} // machines whose process metrics have been exported
		for i := range shards[id] {
			one := &shards[id][i]
			s.redis("redis_", d, one, !seen[one.Machine])
			seen[one.Machine] = true
		}
	}
}

func (s *scrape) node(at *state.Machine) {
	of, r, n := labels{"node", number(at.ID)}, s.survey.Machines[at.ID], s.present.Machines[at.ID]
	version := ""
	if r != nil {
		version = r.Version
		if !r.CertificateEnds.IsZero() {
			s.gauge("node_cert_expiration_seconds", time.Until(r.CertificateEnds).Round(time.Second).Seconds(), append(of, "logical_name", "api", "path", r.Dir+"/machine.pem"))
		}
	}
	s.gauge("quorate_machine_up", boolValue(r != nil), of)
	if r != nil { // published alert rules count the series: count(node_up) != 3
		s.gauge("node_up", 1, append(of, "addr", at.Address, "cnm_version", version))
	}
	if n == nil {
		return
	}
	for _, name := range nodeGauges {
		s.gauge("node_"+name, n.Now[name], of)
	}
	for _, name := range nodeRates {
		s.gauge("node_"+name, n.Now[name], of)
		s.gauge("node_"+name+"_max", n.Most[name], of)
		s.gauge("node_"+name+"_min", n.Least[name], of)
		s.gauge("node_"+name+"_median", n.Median[name], of)
	}
	if v, ok := n.Now["avg_latency"]; ok {
		s.gauge("node_avg_latency", v/1e6, of)
	}
}

// noMetrics stands in for an object that has not been sampled yet.
var noMetrics = &figures.Numbers{}

func (s *scrape) bdb(d *state.Database, shards int) {
	of, n := s.database(d), cmp.Or(s.present.Databases[d.ID], noMetrics)
	served := d.Status != state.Pending && d.Status != state.Failed && s.c.Unserved(s.ctx, s.state, d) == ""
	s.gauge("bdb_up", boolValue(served), append(of, "status", string(d.Status)))
	s.gauge("bdb_status", 1, append(of, "status", string(d.Status)))
	s.gauge("bdb_memory_limit", float64(d.Wanted.Size), of)
	s.backups(d)
	s.regionMetrics(d)
	s.percentiles(d)
	s.coordination(d)
	s.gauge("bdb_shards_used", float64(shards), append(of, "shard_type", "ram"))
	for _, name := range bdbGauges {
		s.gauge("bdb_"+name, n.Now[name], of)
	}
	for _, name := range bdbRates {
		s.gauge("bdb_"+name, n.Now[name], of)
		s.gauge("bdb_"+name+"_max", n.Most[name], of)
	}
	for _, name := range latencies {
		if v, ok := n.Now[name]; ok {
			s.gauge("bdb_"+name, v/1e6, of)
			s.gauge("bdb_"+name+"_max", n.Most[name]/1e6, of)
		}
	}
}

// percentiles exports the latency of a database's recent requests, if it had any.
func (s *scrape) percentiles(d *state.Database) {
	for _, p := range []string{"p50", "p99"} {
		if micros, ok := cmp.Or(s.present.Databases[d.ID], noMetrics).Now[p+"_latency"]; ok {
			s.gauge("quorate_database_latency_seconds", micros/1e6, append(s.database(d), "percentile", p))
		}
	}
}

// backups exports the status of a database's backups and restore tests, if backups are enabled.
func (s *scrape) backups(d *state.Database) {
	o, r, now := plan.Of(s.state, d.ID), plan.RecordOf(s.state, d.ID), time.Now()
	if !o.Active() {
		return
	}
	s.gauge("quorate_backup_age_seconds", plan.Age(o, r, now).Seconds(), s.database(d))
	s.gauge("quorate_backup_failures", float64(r.Failures), s.database(d))
	tests := plan.TestsOf(s.state, d.ID)
	s.gauge("quorate_restore_test_failures", float64(tests.Failures), s.database(d))
	if p := tests.Passed; p != nil {
		s.gauge("quorate_restore_test_last_success_timestamp_seconds", float64(p.Time.Unix()), s.database(d))
		s.gauge("quorate_restore_test_files_only", boolValue(p.FilesOnly), s.database(d))
	}
}

// listener exports a database's client traffic on one machine.
func (s *scrape) listener(d *state.Database, member *state.Member) {
	endpoint := number(d.ID) + ":1"
	of := append(s.database(d), "endpoint", endpoint, "node", number(member.Machine), "port", number(s.state.Machines[member.Machine].Port(d.PortOf(member))), "proxy", endpoint+":"+number(member.Machine))
	n := cmp.Or(s.present.Members[member.ID], noMetrics)
	s.gauge("listener_conns", n.Now["conns"], of)
	for _, name := range listenerRates {
		s.gauge("listener_"+name, n.Now[name], of)
		s.gauge("listener_"+name+"_max", n.Most[name], of)
	}
	// A response is sent only when it is complete, so started and finished responses are equal.
	s.gauge("listener_total_started_res", n.Now["total_res"], of)
	for latency, requests := range map[string]string{"acc_latency": "total_req", "acc_read_latency": "read_req", "acc_write_latency": "write_req", "acc_other_latency": "other_req"} {
		s.gauge("listener_"+latency, n.Now["avg_"+latency[len("acc_"):]]*n.Now[requests], of)
	}
}

// redis exports the metrics of one replica of a shard. All shards of a database on one machine
// share a process. whole is set for the first of them, which carries the process-wide metrics.
func (s *scrape) redis(prefix string, d *state.Database, one *survey.Shard, whole bool) {
	role, status := "slave", "inactive"
	if one.Leads {
		role = "master"
	}
	if one.Up {
		status = "active"
	}
	process := append(s.database(d), "node", number(one.Machine), "redis", number(one.ID), "role", role, "slots", one.Slots)
	of := append(process[:len(process):len(process)], "status", status)
	s.gauge(prefix+"up", boolValue(one.Up), of)
	if !one.Leads {
		s.gauge(prefix+"master_link_status", boolValue(one.Up && !one.NoPrimary && !one.Lacks()), of)
	}
	info := s.info(d, one.Machine)
	if info == nil {
		return
	}
	n := cmp.Or(s.present.Shards[one.ID], noMetrics)
	s.gauge("quorate_shard_requests_per_second", n.Now["total_req"], of)
	s.gauge(prefix+"no_of_keys", n.Now["no_of_keys"], of)
	s.gauge(prefix+"db0_keys", n.Now["no_of_keys"], of)
	s.gauge(prefix+"db0_expires", n.Now["no_of_expires"], of)
	s.gauge(prefix+"db0_avg_ttl", n.Now["avg_ttl"], of)
	s.gauge(prefix+"forwarding_state", 0, of) // slot migration has no such state here
	sharded := !whole || d.Wanted.Shards > 1
	if sharded { // used_memory in INFO includes the other shards
		s.gauge(prefix+"used_memory", n.Now["used_memory"], of)
	}
	if !whole {
		return
	}
	for _, name := range shardInfo {
		if sharded && name == "used_memory" {
			continue
		}
		if v, err := strconv.ParseFloat(info[name], 64); err == nil {
			s.gauge(prefix+name, v, of)
		}
	}
	for name, to := range renamed {
		if v, err := strconv.ParseFloat(info[name], 64); err == nil {
			s.gauge(prefix+to, v, of)
		}
	}
	s.gauge(prefix+"keyspace_write_hits", 0, of) // as in Redis, only reads count
	s.gauge(prefix+"keyspace_write_misses", 0, of)
	value := func(name string) float64 {
		v, _ := strconv.ParseFloat(info[name], 64) // 0 if the field is missing
		return v
	}
	s.gauge(prefix+"process_cpu_usage_percent", 100*(n.Now["shard_cpu_user"]+n.Now["shard_cpu_system"]), process)
	for to, name := range map[string]string{"cpu_user": "used_cpu_user", "cpu_system": "used_cpu_sys", "main_thread_cpu_user": "used_cpu_user", "main_thread_cpu_system": "used_cpu_sys"} {
		s.gauge(prefix+"process_"+to+"_seconds_total", value(name), process)
	}
	s.gauge(prefix+"process_resident_memory_bytes", value("used_memory_rss"), process)
	for _, name := range []string{host.VirtualMemory, host.OpenFiles, host.MostFiles} { // Linux only
		if info[name] != "" {
			s.gauge(prefix+name, value(name), process)
		}
	}
	s.gauge(prefix+"process_start_time_seconds", float64(time.Now().Unix())-value("uptime_in_seconds"), process)
}

// info returns the INFO fields of a database's member on a machine, or nil if it did not respond.
func (s *scrape) info(d *state.Database, machine int) map[string]string {
	r, member := s.survey.Machines[machine], d.MemberOn(machine)
	if r == nil || member == nil || r.Members[state.ServerName(d.ID, member)] == nil {
		return nil
	}
	return r.Members[state.ServerName(d.ID, member)].Info
}
