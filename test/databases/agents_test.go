package databases

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// TestAgents: monitoring agents get what they ask for, as they are. The requests, and what is read of the answers, are those of Datadog's check
// redisenterprise, of New Relic's integration and of AppDynamics' extension for Redis Enterprise, and of Grafana's data source for Redis.
func TestAgents(t *testing.T) {
	w := begin(t, 1)
	at := w.machines[0].address
	get := func(path string, into any) {
		t.Helper()
		if err := w.api.ask(w.ctx, at, http.MethodGet, path, nil, into); err != nil {
			t.Errorf("%s: %v", path, err)
		}
	}
	since := "?stime=" + time.Now().UTC().Add(-2*time.Minute).Format("2006-01-02T15:04:05Z")
	var refused *refusal
	if err := w.api.ask(w.ctx, at, http.MethodGet, "/v1/bdbs/stats/last", nil, nil); !errors.As(err, &refused) || refused.status != http.StatusNotFound {
		t.Errorf("without a database: %v, want 404", err) // Datadog counts on it
	}
	var d database
	w.must(w.api.ask(w.ctx, at, http.MethodPost, "/v1/bdbs", map[string]any{"name": "db-1", "memory_size": 30 << 20, "port": 12000}, &d))
	c := redis.NewClient(&redis.Options{Addr: at + ":12000", Protocol: 2})
	defer c.Close()
	w.until("the database is active and has traffic", func() error {
		if err := c.Set(w.ctx, "a", 1, 0).Err(); err != nil {
			return err
		}
		if err := w.api.ask(w.ctx, at, http.MethodGet, "/v1/bdbs/1", nil, &d); err != nil || d.Status != "active" {
			return fmt.Errorf("it is %s: %w", d.Status, err)
		}
		return nil
	})

	// New Relic: decoded as strictly as there.
	var cluster struct{ Name string }
	var license struct {
		ActivationDate time.Time `json:"activation_date"`
		ExpirationDate time.Time `json:"expiration_date"`
		Expired        bool
		Features       []string
		ShardsLimit    int `json:"shards_limit"`
	}
	var nodes []struct {
		UID          int
		Addr         string
		Status       string
		Cores        int
		TotalMemory  int64    `json:"total_memory"`
		ExternalAddr []string `json:"external_addr"`
		ShardList    []int    `json:"shard_list"`
		Uptime       int
	}
	var bdbs []struct {
		UID         int
		Name        string
		MemorySize  int64 `json:"memory_size"`
		Replication bool
		ShardsCount int `json:"shards_count"`
		Crdt        bool
		Endpoints   []struct{ Addr []string }
	}
	var events []struct {
		Time           time.Time
		Type, Severity string
		NodeUID        string `json:"node_uid"`
		BdbUID         int    `json:"bdb_uid"`
	}
	type measured map[string]any
	var stats map[int]measured
	get("/v1/cluster", &cluster)
	get("/v1/license", &license)
	get("/v1/nodes", &nodes)
	get("/v1/bdbs", &bdbs)
	get("/v1/logs"+since, &events)
	w.until("the database has its first sample", func() error {
		if get("/v1/bdbs/stats/last", &stats); stats[1]["total_req"] == nil {
			return fmt.Errorf("its metrics are %v", stats[1])
		}
		return nil
	})
	if cluster.Name == "" || license.ShardsLimit == 0 || license.ExpirationDate.Before(time.Now()) || len(nodes) != 1 || nodes[0].Status != "active" || nodes[0].Cores == 0 ||
		len(bdbs) != 1 || len(bdbs[0].Endpoints[0].Addr) != 1 || len(events) == 0 {
		t.Errorf("%+v %+v %+v %+v %+v", cluster, license, nodes, bdbs, events)
	}

	// Datadog.
	var boot struct {
		Local struct {
			Version string `json:"software_version"`
			Disk    int64  `json:"persistent_storage_size"`
		} `json:"local_node_info"`
	}
	get("/v1/bootstrap", &boot)
	get("/v1/logs"+since+"&order=desc&limit=100", &events)
	if boot.Local.Version == "" || boot.Local.Disk <= 0 {
		t.Errorf("the version or the disk size is missing: %+v", boot.Local)
	}
	has := func(where string, one measured, names string) {
		t.Helper()
		for name := range strings.FieldsSeq(names) {
			if _, is := one[name].(float64); !is {
				t.Errorf("%s: %s is %v", where, name, one[name])
			}
		}
	}
	has("the database", stats[1], "used_memory read_hits read_misses write_hits write_misses conns egress_bytes ingress_bytes evicted_objects expired_objects no_of_keys other_req read_req write_req total_req shard_cpu_system")

	// AppDynamics: first whether anybody is there, then lists, of which it takes what is active by a name and an ID.
	get("/v1/", nil)
	var shards []map[string]any
	var ofNodes, ofShards map[string]measured
	var ofCluster measured
	w.until("the shard is active", func() error { // answers about the cluster may be half a second old
		if get("/v1/shards", &shards); len(shards) != 1 || shards[0]["status"] != "active" {
			return fmt.Errorf("the shards are %v", shards)
		}
		return nil
	})
	get("/v1/nodes/stats/last", &ofNodes)
	get("/v1/shards/stats/last", &ofShards)
	get("/v1/cluster/stats/last", &ofCluster)
	has("the shard", ofShards[fmt.Sprint(shards[0]["uid"])], "used_memory mem_size_lua used_memory_peak used_memory_rss no_of_keys read_hits read_misses total_req write_hits write_misses")
	has("the machine", ofNodes["1"], "free_memory available_memory provisional_memory cpu_idle conns total_req")
	has("the cluster", ofCluster, "free_memory available_memory provisional_memory cpu_idle conns total_req")

	// Prometheus: everybody may ask, until the cluster wants a login.
	metrics := func(user, password string) int {
		t.Helper()
		req, err := http.NewRequestWithContext(w.ctx, http.MethodGet, "https://"+at+":8070/metrics", nil)
		w.must(err)
		if user != "" {
			req.SetBasicAuth(user, password)
		}
		resp, err := w.api.Do(req)
		w.must(err)
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		w.must(err)
		if has := strings.Contains(string(text), "\nbdb_total_req{"); has != (resp.StatusCode == http.StatusOK) {
			t.Errorf("%d with metrics: %t", resp.StatusCode, has)
		}
		return resp.StatusCode
	}
	open := metrics("", "")
	w.must(w.api.ask(w.ctx, at, http.MethodPut, "/v1/cluster", map[string]any{"metrics_auth": true}, nil))
	if closed, wrong, right := metrics("", ""), metrics(user, "wrong"), metrics(user, password); open != 200 || closed != 401 || wrong != 401 || right != 200 {
		t.Errorf("metrics answer %d; with a login wanted %d without one, %d with a wrong one, %d with one", open, closed, wrong, right)
	}

	// Grafana's data source: what it offers for a server.
	for _, request := range []string{"PING", "INFO server", "INFO clients", "INFO memory", "INFO persistence", "INFO stats", "INFO replication", "INFO cpu", "INFO commandstats", "INFO errorstats",
		"INFO cluster", "INFO keyspace", "INFO everything", "CLIENT LIST", "SLOWLOG GET 10", "TYPE a", "GET a", "TTL a", "HGETALL h", "SMEMBERS s", "XRANGE x - +", "SCAN 0 COUNT 100", "MEMORY USAGE a"} {
		var args []any
		for word := range strings.FieldsSeq(request) {
			args = append(args, word)
		}
		if err := c.Do(w.ctx, args...).Err(); err != nil {
			t.Errorf("%s: %v", request, err)
		}
	}
}
