package figures

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/route/routetest"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

var (
	servers = flag.String("figures.servers", "", "measure what it costs to ask these servers: their operators' sockets, as a pattern")
	many    = flag.Int("figures.databases", 0, "measure how long a year of so many databases takes")
)

// processorTime returns what this process, and those with a file pid beside a socket, have taken of it.
func processorTime(t *testing.T, sockets []string) (own, others time.Duration) {
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		t.Fatal(err)
	}
	for _, s := range sockets {
		pid, err := os.ReadFile(filepath.Join(filepath.Dir(s), "pid"))
		if err != nil {
			t.Fatal(err)
		}
		threads, _ := filepath.Glob("/proc/" + strings.TrimSpace(string(pid)) + "/task/*/schedstat")
		for _, f := range threads {
			b, _ := os.ReadFile(f) // a thread may have ended
			var ns int64
			_, _ = fmt.Sscan(string(b), &ns)
			others += time.Duration(ns)
		}
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano()), others
}

// TestServersCost measures the CPU time that sampling running servers takes. Run it as root, with
// -figures.servers '/var/lib/quorate-manager/servers/database-*/op' -v.
func TestServersCost(t *testing.T) {
	sockets, _ := filepath.Glob(*servers)
	if len(sockets) == 0 {
		t.Skip("without -figures.servers")
	}
	c, clients := clustertest.New(t, 1), map[string]*redis.Client{}
	c.Set(t, func(s *state.State) {
		for i, socket := range sockets {
			d := &state.Database{ID: i + 1, Status: state.Active, Wanted: state.Wanted{Name: fmt.Sprint("db-", i), Shards: 1}}
			s.Databases[d.ID] = d
			clients[state.ServerName(d.ID, s.AddMember(d, 1))] = system.Dial(socket)
		}
	})
	k := New(Options{Dir: t.TempDir(), Cluster: c, Log: hclog.Default(), Operator: func(name string) *redis.Client { return clients[name] },
		Ask: func(context.Context, int, string, any) error { return errors.New("it is away") }})
	const long = time.Minute
	measure := func(what string) {
		own, others := processorTime(t, sockets)
		time.Sleep(long)
		ownNow, othersNow := processorTime(t, sockets)
		t.Logf("%s: %.2f %% of a processor here, %.2f %% by %d servers", what, 100*(ownNow-own).Seconds()/long.Seconds(), 100*(othersNow-others).Seconds()/long.Seconds(), len(sockets))
	}
	measure("nobody asks")
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); k.Run(ctx) }() // ends with ctx
	time.Sleep(5 * time.Second)
	measure("they are measured")
	stop()
	<-ended
	measure("nobody asks")
}

// TestYearsCost likewise.
func TestYearsCost(t *testing.T) {
	if *many == 0 {
		t.Skip("without -figures.databases")
	}
	c := clustertest.New(t, 1)
	c.Set(t, func(s *state.State) {
		for id := 1; id <= *many; id++ {
			s.Databases[id] = &state.Database{ID: id, Status: state.Active}
			s.AddMember(s.Databases[id], 1)
		}
	})
	k := New(Options{Dir: t.TempDir(), Cluster: c, Log: hclog.Default(), Operator: func(string) *redis.Client { return nil }})
	all := make([][]row, len(Rings))
	for ring := firstOnDisk; ring < len(Rings); ring++ {
		last := time.Now().Unix() / Rings[ring].Seconds * Rings[ring].Seconds
		for i := range int64(Rings[ring].Rows) {
			r := secondWith(last-i*Rings[ring].Seconds, 1.5, 7)
			for j := range r.values {
				r.values[j] += float64(j) / 3
			}
			all[ring] = append(all[ring], r)
		}
	}
	size := int64(0)
	for id := range c.State().Databases {
		f := &k.seriesFor(databaseName(id)).file
		if err := f.create(all); err != nil {
			t.Fatal(err)
		}
		st, err := os.Stat(f.path)
		if err != nil {
			t.Fatal(err)
		}
		size = st.Size()
	}
	t.Logf("a file has %d bytes", size)
	for _, path := range []string{"/v1/bdbs/stats/1?interval=1week", "/v1/bdbs/stats/1", "/v1/bdbs/stats?interval=1week", "/v1/bdbs/stats?interval=1hour", "/v1/bdbs/stats", "/v1/usage_report"} {
		const times = 10
		length := 0
		began, _ := processorTime(t, nil) // others may keep the machine busy
		for range times {
			text, err := routetest.Ask(t, Routes(func() *Keeper { return k }, nil), c.State(), access.Admin, "GET "+path, "")
			if err != nil {
				t.Fatal(err)
			}
			length = len(text)
		}
		ended, _ := processorTime(t, nil)
		t.Logf("%s: %v of a processor, %d bytes", path, ((ended - began) / times).Round(10*time.Microsecond), length)
	}
}
