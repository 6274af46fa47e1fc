package figures

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/redis/go-redis/v9"
	"github.com/tidwall/redcon"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/route/routetest"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// fakeServer answers INFO totals as a server that had so many commands that read.
type fakeServer struct {
	reads, keys atomic.Int64
	empty       atomic.Bool // it has no shards yet
	leads       bool
	client      *redis.Client
}

func newFakeServer(t *testing.T) *fakeServer {
	f := &fakeServer{}
	socket := filepath.Join(t.TempDir(), "op")
	s := redcon.NewServerNetwork("unix", socket, func(c redcon.Conn, cmd redcon.Command) {
		if len(cmd.Args) > 1 && strings.EqualFold(string(cmd.Args[0]), "info") {
			if f.empty.Load() {
				c.WriteBulkString("# Totals\r\nconnected_clients:0\r\n")
				return
			}
			c.WriteBulkString(fmt.Sprintf("# Totals\r\nconnected_clients:3\r\nused_memory_rss:5000\r\ncommands_read:calls=%d,usec=%d\r\ncommands_write:calls=0,usec=0\r\n"+
				"shard1:leads=%t,keys=%d,used_memory=1000,hits=%[1]d\r\n", f.reads.Load(), 100*f.reads.Load(), f.leads, f.keys.Load()))
			return
		}
		c.WriteError("ERR unknown command")
	}, func(redcon.Conn) bool { return true }, nil)
	up := make(chan error, 1)
	go func() { _ = s.ListenServeAndSignal(up) }() // ends with Close
	if err := <-up; err != nil {
		t.Fatal(err)
	}
	f.client = system.Dial(socket)
	t.Cleanup(func() { _, _ = f.client.Close(), s.Close() })
	return f
}

// machinesOf returns the keepers of a cluster of three machines with a database on all of them.
func machinesOf(t *testing.T) (keepers map[int]*Keeper, servers map[int]*fakeServer, c *clustertest.Cluster) {
	c = clustertest.New(t, 3)
	c.Set(t, func(s *state.State) {
		d := &state.Database{ID: 1, Status: state.Active, Wanted: state.Wanted{Name: "db-1", Shards: 1}}
		s.Databases[1] = d
		for id := range s.Machines {
			s.AddMember(d, id)
		}
	})
	keepers, servers = map[int]*Keeper{}, map[int]*fakeServer{}
	for id := range c.State().Machines {
		servers[id] = newFakeServer(t)
		keepers[id] = New(Options{Dir: t.TempDir(), Cluster: onMachine{c, id}, Log: hclog.NewNullLogger(), Operator: func(string) *redis.Client { return servers[id].client },
			Ask: func(ctx context.Context, machine int, path string, out any) error {
				if keepers[machine] == nil {
					return errors.New("it is away")
				}
				w := httptest.NewRecorder()
				keepers[machine].ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil))
				return json.Unmarshal(w.Body.Bytes(), out)
			}})
		keepers[id].syncServers(c.State())
	}
	return keepers, servers, c
}

type onMachine struct {
	*clustertest.Cluster
	id int
}

func (m onMachine) Machine() int { return m.id }

func (k *Keeper) get(t *testing.T, path string, into any) {
	t.Helper()
	text, err := routetest.Ask(t, Routes(func() *Keeper { return k }, func(context.Context) map[int]Shard { return nil }), k.Cluster.State(), access.DBViewer, "GET "+path, "")
	if err == nil {
		err = json.Unmarshal([]byte(text), into)
	}
	if err != nil {
		t.Fatalf("%s: %v in %s", path, err, text)
	}
}

type interval1 struct {
	Interval string
	Start    time.Time `json:"stime"`
	Reads    float64   `json:"read_req"`
	Clients  float64   `json:"conns"`
	Keys     float64   `json:"no_of_keys"`
	Latency  *float64  `json:"avg_latency"`
}

// TestDatabase: every machine answers for the whole database. Traffic is the sum of its members', and data counts once.
func TestDatabase(t *testing.T) {
	keepers, servers, _ := machinesOf(t)
	for _, f := range servers {
		f.keys.Store(7)
	}
	began := time.Now()
	var last map[string]interval1
	keepers[1].get(t, "/v1/bdbs/stats/last", &last)
	if one := last["1"]; one.Interval != "1sec" || one.Clients != 9 || one.Keys != 7 || one.Reads != 0 || one.Latency != nil {
		t.Errorf("before anything happened: %+v", one)
	}
	for _, k := range keepers { // as if that had been two seconds ago
		for _, one := range k.servers {
			one.before.at = one.before.at.Add(-2 * time.Second)
		}
	}
	for _, f := range servers {
		f.reads.Store(200)
	}
	keepers[2].get(t, "/v1/bdbs/stats/last", &last)
	least := math.Floor(600 / (2 + time.Since(began).Seconds()))
	if one := last["1"]; one.Reads < least || one.Reads > 301 || one.Latency == nil || math.Abs(*one.Latency-100) > 1e-6 {
		t.Errorf("after 600 commands in two seconds: %+v", one)
	}
}

// TestLostMachine: the figures of a database and the cluster go on, and what is known of the lost machine are its last words.
func TestLostMachine(t *testing.T) {
	keepers, servers, c := machinesOf(t)
	for id, k := range keepers {
		servers[id].keys.Store(5)
		k.refresh(t.Context())
		k.measureMachine(c.State())
		for _, s := range k.series { // ten seconds are over
			s.add(1, row{start: second(time.Now()) / 10 * 10, seconds: 10, values: s.recent[len(s.recent)-1].values})
		}
	}
	for _, k := range keepers {
		k.exchange(t.Context())
	}
	delete(keepers, 3)
	last := keepers[1].Last()
	if len(last.Machines) != 3 || last.Machines[3].MemoryBytes == 0 || last.Databases[1].Keys != 5 || last.Databases[1].Clients != 9 {
		t.Errorf("known are %v and %+v", last.Machines, last.Databases[1])
	}
	var nodes, databases []struct {
		ID        string `json:"uid"`
		Intervals []interval1
	}
	keepers[1].get(t, "/v1/nodes/stats?interval=10sec", &nodes)
	if len(nodes) != 3 || nodes[2].ID != "3" || len(nodes[2].Intervals) != 1 {
		t.Errorf("of the lost machine there is %+v", nodes)
	}
	keepers[2].get(t, "/v1/bdbs/stats?interval=10sec", &databases)
	if len(databases) != 1 || len(databases[0].Intervals) != 1 || databases[0].Intervals[0].Clients != 9 {
		t.Errorf("of the database there is %+v", databases)
	}
}

// TestLastIsCalm: what alerts look at is of ten seconds, on the machine itself as on others.
func TestLastIsCalm(t *testing.T) {
	keepers, _, c := machinesOf(t)
	for _, k := range keepers {
		values := make([]float64, len(machineKind.columns))
		values[machines], values[busyUser] = 1, 0.25
		k.measureMachine(c.State())
		k.seriesFor(machineName).add(1, row{start: second(time.Now()) / 10 * 10, seconds: 10, values: values})
	}
	keepers[1].exchange(t.Context())
	for id, one := range keepers[1].Last().Machines {
		if one.CPUBusy != 0.25 {
			t.Errorf("machine %d: %v", id, one.CPUBusy)
		}
	}
}

// TestMissedSecond: on a busy machine the second may be missed in which idle servers are asked.
func TestMissedSecond(t *testing.T) {
	keepers, _, c := machinesOf(t)
	k := keepers[1]
	at := second(time.Now())
	for _, one := range k.servers {
		for asked, want := range map[int64]int{0: 1, at - 10: 1, at + 3600: 1, at: 0} {
			one.sampledAt.Store(asked)
			if due := k.syncServers(c.State()); len(due) != want && second(time.Now()) == at {
				t.Errorf("asked at %d, it is %d: %d are due, want %d", asked, at, len(due), want)
			}
		}
	}
}

// TestNewDatabase: a server that was asked before it had its shards is asked again at once.
func TestNewDatabase(t *testing.T) {
	keepers, servers, c := machinesOf(t)
	servers[1].empty.Store(true)
	keepers[1].refresh(t.Context())
	servers[1].empty.Store(false)
	var last map[string]interval1
	keepers[1].get(t, "/v1/shards/stats/last", &last)
	if len(last) != 3 {
		t.Errorf("the shards are %v", last)
	}
	c.Set(t, func(s *state.State) {
		s.Databases[2] = &state.Database{ID: 2, Status: state.Active}
		s.AddMember(s.Databases[2], 1)
	})
	keepers[2].get(t, "/v1/bdbs/stats/last", &last)
	if last["2"].Clients != 3 {
		t.Errorf("of a database that has just come there is %v", last)
	}
}

// TestMovedDatabase: the next machine that has a database knows what was measured before.
func TestMovedDatabase(t *testing.T) {
	keepers, _, c := machinesOf(t)
	start := time.Now().Unix()/3600*3600 - 3600
	keepers[1].seriesFor(databaseName(1)).add(4, row{start: start, seconds: 3600, values: make([]float64, len(dataKind.columns))})
	c.Set(t, func(s *state.State) { s.Databases[1].Members = s.Databases[1].Members[1:2] })
	to := c.State().Databases[1].Members[0].Machine
	k := keepers[to]
	k.syncServers(c.State())
	k.refresh(t.Context())
	k.seriesFor(databaseName(1))
	k.exchange(t.Context())
	delete(keepers, 1) // it isn't needed any more
	var one struct{ Intervals []interval1 }
	k.get(t, "/v1/bdbs/stats/1?interval=1hour", &one)
	if len(one.Intervals) != 1 || one.Intervals[0].Start.Unix() != start {
		t.Errorf("%+v", one)
	}
}

// TestDeletedDatabase frees its room.
func TestDeletedDatabase(t *testing.T) {
	keepers, _, c := machinesOf(t)
	k := keepers[1]
	values := make([]float64, len(dataKind.columns))
	k.seriesFor(databaseName(1)).add(1, row{start: 10, seconds: 1, values: values})
	k.seriesFor(shardName(ShardID(c.State().Databases[1].MemberOn(1), 1))).add(1, row{start: 10, seconds: 1, values: values})
	if files, _ := os.ReadDir(k.dir); len(files) != 2 {
		t.Fatalf("there are %v", files)
	}
	c.Set(t, func(s *state.State) { delete(s.Databases, 1) })
	k.syncServers(c.State())
	if files, _ := os.ReadDir(k.dir); len(files) != 0 || len(k.series) != 0 {
		t.Errorf("left are %v and %v", files, k.series)
	}
	_, err := routetest.Ask(t, Routes(func() *Keeper { return k }, nil), c.State(), access.Admin, "GET /v1/bdbs/stats/last", "")
	if p := (*state.Problem)(nil); !errors.As(err, &p) || !p.Missing {
		t.Errorf("without a database the last figures are %v, want 404", err)
	}
}

// TestQuestions: what can't be meant is refused, and a role for some databases sees those.
func TestQuestions(t *testing.T) {
	keepers, _, c := machinesOf(t)
	routes := Routes(func() *Keeper { return keepers[1] }, func(context.Context) map[int]Shard { return nil })
	for path, want := range map[string]string{
		"/v1/bdbs/stats?interval=2sec":    "must be one of 1sec, 10sec",
		"/v1/bdbs/stats?stime=yesterday":  "is not a valid time, such as",
		"/v1/shards/stats?parent_uid=x":   "is not a valid database ID",
		"/v1/bdbs/stats/x":                "is not a valid ID",
		"/v1/bdbs/stats/2":                "database 2 does not exist",
		"/v1/nodes/stats/last/9":          "node 9 does not exist",
		"/v1/shards/stats/9":              "shard 9 does not exist",
		"/v1/cluster/stats/last?metrics=": "no metrics have been collected yet",
	} {
		if _, err := routetest.Ask(t, routes, c.State(), access.Admin, "GET "+path, ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
	}
	only := c.State().Only(func(id int) bool { return id != 1 })
	if text, err := routetest.Ask(t, routes, only, access.Admin, "GET /v1/bdbs/stats", ""); text != "[]" {
		t.Errorf("for whom no database exists: %s %v", text, err)
	}
	if text, err := routetest.Ask(t, routes, only, access.Admin, "GET /v1/shards/stats", ""); text != "[]" {
		t.Errorf("for whom no database exists: %s %v", text, err)
	}
}

// TestNoRoom: when figures can't be kept the log says it once, whatever their number, and once when they can again.
func TestNoRoom(t *testing.T) {
	keepers, _, _ := machinesOf(t)
	var log strings.Builder
	k := keepers[1]
	k.Log = hclog.New(&hclog.LoggerOptions{Output: &log})
	inTheWay := filepath.Join(k.Options.Dir, dirName)
	if err := os.WriteFile(inTheWay, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	add := func() {
		for id := range 5 {
			k.seriesFor(databaseName(id)).add(1, secondWith(monday, 1, 1))
		}
	}
	add()
	add()
	if err := os.Remove(inTheWay); err != nil {
		t.Fatal(err)
	}
	add()
	if text := log.String(); strings.Count(text, "\n") != 2 || !strings.Contains(text, "databases are not affected") || !strings.Contains(text, "storing metrics again") {
		t.Errorf("the log says\n%s", text)
	}
}

// TestShortValue: what was measured in less than a second is of that second.
func TestShortValue(t *testing.T) {
	if _, ok := covering([]row{{start: 5, seconds: 0.01}}, 5); !ok {
		t.Error("it is of none")
	}
}

// TestBackfillRetries checks that a backfill is repeated until it succeeds, but not forever.
func TestBackfillRetries(t *testing.T) {
	for failures, want := range map[int]int{0: 1, 1: 2, 100: 5} {
		c, requests := clustertest.New(t, 2), 0
		k := New(Options{Dir: t.TempDir(), Cluster: c, Log: hclog.NewNullLogger(),
			Ask: func(context.Context, int, string, any) error {
				if requests++; requests <= failures {
					return errors.New("timeout")
				}
				return nil
			}})
		k.seriesFor(clusterName)
		for range 10 {
			k.fillGaps(t.Context(), c.State(), map[int]*table{1: {}, 2: {}})
		}
		if requests != want {
			t.Errorf("%d failures: %d requests, want %d", failures, requests, want)
		}
	}
}

// TestSweepForgetsFailures checks that the file of a deleted database no longer counts as failing.
func TestSweepForgetsFailures(t *testing.T) {
	c := clustertest.New(t, 1)
	k := New(Options{Dir: t.TempDir(), Cluster: c, Log: hclog.NewNullLogger()})
	kept := &k.seriesFor(machineName).file
	k.recordFileResult(kept, errLowDisk)
	k.recordFileResult(&k.seriesFor(databaseName(7)).file, errLowDisk)
	k.sweep(c.State())
	if len(k.failing) != 1 || !k.failing[kept.path] {
		t.Errorf("failing files: %v", k.failing)
	}
}
