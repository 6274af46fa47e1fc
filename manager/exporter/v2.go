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

// v2 shows counters, of which Prometheus makes rates. Of the latencies there are sum and count, and no histogram.
func (s *scrape) v2() { s.second(0) }

// v2Node is v2 of this machine alone, without the labels that it would have everywhere.
func (s *scrape) v2Node() {
	s.bare = true
	s.second(s.c.Machine())
}

func (s *scrape) counter(name string, v float64, of labels) {
	s.add(prometheus.CounterValue, name, v, of)
}

// statuses are the numbers that stand for them.
var statuses = map[state.Status]float64{state.Active: 0, state.Changing: 1, state.Pending: 2, state.Deleting: 4, state.Recovering: 5, state.Failed: 99}

// second shows all of v2 that is about a machine; 0: the whole cluster.
func (s *scrape) second(machine int) {
	s.key = "db"
	here := func(id int) bool { return machine == 0 || machine == id }
	for _, id := range s.state.MachineIDs() {
		if here(id) {
			s.secondNode(id)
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
			s.saved(d)
			s.inRegions(d)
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
	s.gauge("has_quorum", truth(2*len(s.survey.Machines) > len(s.state.Machines)), nil)
	s.gauge("license_shards_limit", math.MaxInt32, nil)
	s.gauge("users_count", float64(len(s.state.Cluster.Users)), nil)
}

func (s *scrape) secondNode(id int) {
	of, r, n := labels{"node", number(id)}, s.survey.Machines[id], s.present.Machines[id]
	s.gauge("quorate_machine_up", truth(r != nil), of)
	if r != nil {
		s.gauge("node_metrics_up", 1, of)
	}
	s.gauge("is_primary", truth(s.state.Leader == id), of)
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

// endpoint shows what clients have done at one of a database's machines since its server began.
func (s *scrape) endpoint(d *state.Database, member *state.Member) {
	info := s.info(d, member.Machine)
	if info == nil {
		return
	}
	of := append(s.database(d), "node", number(member.Machine), "proxy", number(member.Machine))
	value := func(text string) float64 {
		v, _ := strconv.ParseFloat(text, 64) // the server has written it; "" from an earlier release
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

// everywhere are the labels that a page about one machine leaves out.
var everywhere = []string{"cluster", "node"}

func (s *scrape) shown(label string) bool { return !s.bare || !slices.Contains(everywhere, label) }
