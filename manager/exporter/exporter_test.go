package exporter

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/figures"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/survey"
	"github.com/quorate/quorate/regions/roster"
)

// fake is a cluster with two machines, of which one answers, and a database.
type fake struct {
	*clustertest.Cluster
	keeper *figures.Keeper
}

func (f *fake) Figures() *figures.Keeper { return f.keeper }

func (f *fake) Survey(context.Context) *survey.Survey {
	s := &survey.Survey{Machines: map[int]*host.Report{1: {Version: "1.0.0", Members: map[string]*host.Figures{}}}}
	for _, id := range f.State().DatabaseIDs() {
		d := f.State().Databases[id]
		s.Machines[1].Members[state.ServerName(id, d.Members[0])] = &host.Figures{Info: map[string]string{"maxclients": "100", "used_memory": "3000", "used_cpu_user": "1.5", "commands_read": "calls=7,usec=70"}}
		s.Shards = append(s.Shards, survey.Shard{ID: figures.ShardID(d.Members[0], 1), Database: id, Machine: 1, Slots: "0-16383", Leads: true, Up: true})
	}
	return s
}

func (f *fake) Unserved(context.Context, *state.State, *state.Database) string { return "" }

func (f *fake) Regions(context.Context) map[int]*roster.Status {
	return map[int]*roster.Status{1: {OnlyHere: 7, Regions: []roster.Row{{Name: "eu", Reached: true, Late: 1500}, {Name: "us", Late: -1, Lacks: -1}}}}
}

func newFake(t *testing.T, name string) *fake {
	c := clustertest.New(t, 2)
	c.Set(t, func(s *state.State) {
		d := &state.Database{ID: 1, Status: state.Active, Wanted: state.Wanted{Name: name, Port: 12000, Size: 5000}}
		s.Databases[1] = d
		s.AddMember(d, 1)
	})
	return &fake{c, figures.New(figures.Options{Dir: t.TempDir(), Cluster: c, Log: hclog.NewNullLogger(), Operator: func(string) *redis.Client { return nil },
		Ask: func(context.Context, int, string, any) error { return errors.New("it is away") }})}
}

func get(t *testing.T, c Cluster, path string) map[string]*dto.MetricFamily {
	t.Helper()
	w := httptest.NewRecorder()
	Handler(c, hclog.NewNullLogger()).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
	parser := expfmt.NewTextParser(model.UTF8Validation)
	all, err := parser.TextToMetricFamilies(w.Body)
	if err != nil || w.Code != http.StatusOK {
		t.Fatalf("%s: %d %v", path, w.Code, err)
	}
	return all
}

func label(m *dto.Metric, name string) string {
	i := slices.IndexFunc(m.GetLabel(), func(l *dto.LabelPair) bool { return l.GetName() == name })
	if i < 0 {
		return "-"
	}
	return m.GetLabel()[i].GetValue()
}

// TestFromTheFirstSecond: all that a dashboard asks for is there before anybody was measured.
func TestFromTheFirstSecond(t *testing.T) {
	all := get(t, newFake(t, "db-1"), "/metrics")
	for _, name := range []string{"bdb_up", "bdb_total_req", "bdb_total_req_max", "bdb_used_memory", "bdb_conns", "listener_conns", "redis_up", "redis_maxclients", "node_up", "cluster_shards_limit", "quorate_database_capture_backlog_bytes", "quorate_database_leases_expired_per_second"} {
		if all[name] == nil {
			t.Errorf("there is no %s", name)
		}
	}
	if up := all["bdb_up"].GetMetric()[0]; up.GetGauge().GetValue() != 1 || label(up, "status") != "active" || label(up, "cluster") != "cluster.local" || label(up, "bdb") != "1" || label(up, "bdb_name") != "-" {
		t.Errorf("%v", up)
	}
	for _, up := range all["quorate_machine_up"].GetMetric() {
		if want := boolValue(label(up, "node") == "1"); up.GetGauge().GetValue() != want {
			t.Errorf("%v, want %v", up, want)
		}
	}
	if up := all["node_up"].GetMetric(); len(up) != 1 || label(up[0], "cnm_version") != "1.0.0" {
		t.Errorf("%v", up)
	}
	for name, family := range all {
		if family.GetType() != dto.MetricType_GAUGE {
			t.Errorf("%s is a %s", name, family.GetType())
		}
	}
	if first := get(t, newFake(t, "db-1"), "/"); len(first) != len(all) {
		t.Errorf("/ has %d families, and /metrics %d", len(first), len(all))
	}
}

// TestTextStaysText: what somebody has chosen is the value of one label.
func TestTextStaysText(t *testing.T) {
	name := "a\"} 1\nbdb_up{bdb=\"2\\<script>é"
	f := newFake(t, name)
	f.Set(t, func(s *state.State) { s.Metrics = &state.Metrics{Names: true} })
	up := get(t, f, "/metrics")["bdb_up"].GetMetric()
	if len(up) != 1 || label(up[0], "bdb_name") != name {
		t.Errorf("%v", up)
	}
}

// TestCounters: the second version has counters, and of one machine none of the labels that say which.
func TestCounters(t *testing.T) {
	f := newFake(t, "db-1")
	all, here := get(t, f, "/v2"), get(t, f, "/v2/node")
	one := all["endpoint_read_requests"].GetMetric()[0]
	if one.GetCounter().GetValue() != 7 || label(one, "db") != "1" || label(one, "node") != "1" {
		t.Errorf("%v", one)
	}
	one = here["endpoint_read_requests"].GetMetric()[0]
	if one.GetCounter().GetValue() != 7 || label(one, "node") != "-" || label(one, "cluster") != "-" {
		t.Errorf("%v", one)
	}
}

// TestRegions: both versions show each region, without the figures that aren't known.
func TestRegions(t *testing.T) {
	for _, path := range []string{"/metrics", "/v2"} {
		all := get(t, newFake(t, "db-1"), path)
		for name, want := range map[string]string{"reached": "eu=1 us=0 ", "late_seconds": "eu=1.5 ", "lacking_writes": "eu=0 ", "only_here_writes": "-=7 "} {
			got := ""
			for _, m := range all["quorate_region_"+name].GetMetric() {
				got += fmt.Sprintf("%s=%v ", label(m, "region"), m.GetGauge().GetValue())
			}
			if got != want {
				t.Errorf("%s at %s: %s, want %s", name, path, got, want)
			}
		}
	}
}

// TestShardMemory checks that the first of several shards does not report the memory of them all.
func TestShardMemory(t *testing.T) {
	for shards, want := range map[int]float64{1: 3000, 2: 0} { // The fake's shard itself is empty.
		f := newFake(t, "db-1")
		f.Set(t, func(s *state.State) { s.Databases[1].Wanted.Shards = shards })
		got := get(t, f, "/metrics")["redis_used_memory"].GetMetric()
		if len(got) != 1 || got[0].GetGauge().GetValue() != want {
			t.Errorf("%d shards: %v, want %v", shards, got, want)
		}
	}
}
