package exporter

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quorate/quorate/manager/state"
)

// This file produces the Prometheus metrics at /v2, for dashboards and alert rules written for
// Redis Enterprise's second set of metrics. There, "node" is a machine, and "redis_server" one
// replica of a shard. The values come from the reports of the machines' managers (s.survey) and
// from the metrics collector (s.present).

// v2 exports Redis Enterprise's v2 metrics, which use counters and leave rates to Prometheus. The
// latency histograms have a sum and a count, but no buckets.
func (s *scrape) v2() { s.collectV2(0) }

// v2Node exports the v2 metrics of this machine alone, without constantLabels.
func (s *scrape) v2Node() {
	s.bare = true
	s.collectV2(s.c.Machine())
}

func (s *scrape) counter(name string, v float64, of labels) {
	s.add(prometheus.CounterValue, name, v, of)
}

// statuses maps a database's status to the value of db_status.
var statuses = map[state.Status]float64{state.Active: 0, state.Changing: 1, state.Pending: 2, state.Deleting: 4, state.Recovering: 5, state.Failed: 99}

// collectV2 exports the v2 metrics of one machine, or of the whole cluster if machine is 0.
func (s *scrape) collectV2(machine int) {
	s.key = "db"
	here := func(id int) bool { return machine == 0 || machine == id }
	for _, id := range s.state.MachineIDs() {
		if here(id) {
			s.machineV2(id)
		}
	}
	for _, id := range s.state.DatabaseIDs() {
		d := s.state.Databases[id]
		of := s.database(d)
		if machine == 0 {
			copies := 1.0
			if d.Wanted.Replicated {
				copies = 2
			}
			tls := "disabled"
			if d.Wanted.TLS {
				tls = "enabled"
			}
			s.backups(d)
			s.regionMetrics(d)
			s.percentiles(d)
			s.coordination(d)
			s.gauge("db_memory_limit_bytes", float64(d.Wanted.Size), of)
			s.gauge("db_replication_factor", copies, of)
			s.gauge("db_status", statuses[d.Status], of)
			s.gauge("db_config", 1, labels{"db", number(id), "db_name", d.Wanted.Name, "db_version", d.Release, "db_port", number(d.Wanted.Port), "tls_mode", tls})
		}
		for _, member := range d.Members {
			if here(member.Machine) {
				s.endpoint(d, member)
			}
		}
	}
	seen := map[[2]int]bool{}
	for i := range s.survey.Shards {
		one := &s.survey.Shards[i]
		if d := s.state.Databases[one.Database]; d != nil && here(one.Machine) {
			process := [2]int{one.Database, one.Machine}
			s.redis("redis_server_", d, one, !seen[process])
			seen[process] = true
		}
	}
	if machine != 0 {
		return
	}
	s.gauge("total_nodes_count", float64(len(s.state.Machines)), nil)
	s.gauge("total_live_nodes_count", float64(len(s.survey.Machines)), nil)
	s.gauge("has_quorum", boolValue(2*len(s.survey.Machines) > len(s.state.Machines)), nil)
	s.gauge("license_shards_limit", math.MaxInt32, nil)
	s.gauge("users_count", float64(len(s.state.Cluster.Users)), nil)
}

func (s *scrape) machineV2(id int) {
	of, r, n := labels{"node", number(id)}, s.survey.Machines[id], s.present.Machines[id]
	s.gauge("quorate_machine_up", boolValue(r != nil), of)
	if r != nil {
		s.gauge("node_metrics_up", 1, of)
	}
	s.gauge("is_primary", boolValue(s.state.Leader == id), of)
	if r != nil && !r.CertificateEnds.IsZero() {
		s.gauge("node_cert_expires_in_seconds", time.Until(r.CertificateEnds).Round(time.Second).Seconds(), append(of, "logical_name", "api"))
	}
	if n == nil {
		return
	}
	for name, from := range map[string]string{
		"available_memory_bytes": "available_memory", "available_memory_no_overbooking_bytes": "available_memory_no_overbooking",
		"provisional_memory_bytes": "provisional_memory", "provisional_memory_no_overbooking_bytes": "provisional_memory_no_overbooking",
		"persistent_storage_free_bytes": "persistent_storage_free", "persistent_storage_avail_bytes": "persistent_storage_avail",
		"ephemeral_storage_free_bytes": "ephemeral_storage_free", "ephemeral_storage_avail_bytes": "ephemeral_storage_avail",
	} {
		s.gauge("node_"+name, n.Now[from], of)
	}
}

// endpoint exports a database's client traffic on one machine, counted since the server started.
func (s *scrape) endpoint(d *state.Database, member *state.Member) {
	info := s.info(d, member.Machine)
	if info == nil {
		return
	}
	of := append(s.database(d), "node", number(member.Machine), "proxy", number(member.Machine))
	value := func(text string) float64 {
		v, _ := strconv.ParseFloat(text, 64) // 0 if an earlier release lacks the field
		return v
	}
	for _, kind := range []string{"read", "write", "other"} {
		calls, micros, _ := strings.Cut(strings.TrimPrefix(info["commands_"+kind], "calls="), ",usec=")
		s.counter("endpoint_"+kind+"_requests", value(calls), of)
		s.counter("endpoint_"+kind+"_responses", value(calls), of)
		s.counter("endpoint_"+kind+"_requests_latency_histogram_count", value(calls), of)
		s.counter("endpoint_"+kind+"_requests_latency_histogram_sum", value(micros), of)
	}
	came := value(info["total_connections_received"])
	s.counter("endpoint_client_connections", came, of)
	s.counter("endpoint_client_disconnections", max(0, came-value(info["connected_clients"])), of)
	s.counter("endpoint_client_establishment_failures", value(info["rejected_connections"]), of)
	if denied, known := info["acl_access_denied_auth"]; known { // a partial report must not look like a reset
		s.counter("endpoint_failed_user_password_authentication", value(denied), of)
	}
	s.counter("endpoint_ingress", value(info["total_net_input_bytes"]), of)
	s.counter("endpoint_egress", value(info["total_net_output_bytes"]), of)
}

// constantLabels are the same for all metrics of one machine, so /v2/node omits them.
var constantLabels = []string{"cluster", "node"}

func (s *scrape) shown(label string) bool { return !s.bare || !slices.Contains(constantLabels, label) }
