package databases

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// clusterWriters are programs that count in a database in cluster mode through an ordinary library, which may see no error.
type clusterWriters struct {
	client *redis.ClusterClient
	cancel context.CancelFunc
	wg     sync.WaitGroup
	counts []map[string]int64 // by program and key: what was answered last
	errors []error            // the first of each program
	lost   atomic.Value       // Describes the last request that got no reply.
}

// countIn begins to write with so many programs, each with keys in many slots. The library sends a command to so many nodes
// before it gives up.
func countIn(ctx context.Context, addresses []string, port, programs int, password string, tries int) *clusterWriters {
	var at []string
	for _, a := range addresses {
		at = append(at, net.JoinHostPort(a, strconv.Itoa(port)))
	}
	ctx, cancel := context.WithCancel(ctx)
	w := &clusterWriters{cancel: cancel, counts: make([]map[string]int64, programs), errors: make([]error, programs)}
	w.client = redis.NewClusterClient(&redis.ClusterOptions{Addrs: at, MaxRedirects: tries, ReadTimeout: 10 * time.Second, Protocol: 2, Password: password,
		ClusterStateReloadInterval: 2 * time.Second,
		Dialer: func(ctx context.Context, _, address string) (net.Conn, error) {
			return dialLingering(ctx, address, func(err error) { w.lost.Store(err.Error()) })
		}})
	for i := range programs {
		w.counts[i] = map[string]int64{}
		w.wg.Go(func() { // ends with ctx
			for n := 0; ctx.Err() == nil && w.errors[i] == nil; n++ {
				key := fmt.Sprint("count:", i, ":", n%50)
				now, err := w.client.Incr(context.Background(), key).Result()
				if err == nil && now != w.counts[i][key]+1 {
					err = fmt.Errorf("%s: %s was %d and is %d; last lost reply: %v",
						time.Now().Format(time.StampMilli), key, w.counts[i][key], now, w.lost.Load())
				}
				w.counts[i][key], w.errors[i] = now, err
				time.Sleep(time.Millisecond)
			}
		})
	}
	return w
}

// end ends the programs, none of which may have seen an error.
func (w *clusterWriters) end(t *testing.T) {
	t.Helper()
	w.cancel()
	w.wg.Wait()
	for i, err := range w.errors {
		if err != nil {
			t.Errorf("program %d: %v", i, err)
		}
	}
}

// check returns how many writes were counted, and an error unless each is there once.
func (w *clusterWriters) check(ctx context.Context) (total int64, err error) {
	for _, counts := range w.counts {
		for key, n := range counts {
			if now, err := w.client.Get(ctx, key).Int64(); err != nil || now != n {
				return 0, fmt.Errorf("%s is %d, and %d was acknowledged: %w", key, now, n, err)
			}
			total += n
		}
	}
	return total, nil
}

// TestClusterMode: a database in cluster mode gets other numbers of shards, and they other leaders, while its clients see no error. Then it does
// without its copies, and gets them back.
func TestClusterMode(t *testing.T) {
	w := begin(t, 3)
	var d database
	w.must(w.api.ask(w.ctx, w.machines[0].address, http.MethodPost, "/v1/bdbs",
		map[string]any{"name": "db-1", "memory_size": 100 << 20, "replication": true, "oss_cluster": true, "shards_count": 1}, &d))
	path := fmt.Sprintf("/v1/bdbs/%d", d.UID)
	ready := func(what string) { // asks the machine that was told what is wanted: others hear it a moment later
		t.Helper()
		w.until(what, func() error {
			if err := w.api.ask(w.ctx, w.machines[0].address, http.MethodGet, path, nil, &d); err != nil || d.Status != "active" || d.Reason != "" {
				return fmt.Errorf("%s: %s %w", d.Status, d.Reason, err)
			}
			return nil
		})
	}
	ready("it is created")
	var addresses []string
	for _, m := range w.machines {
		addresses = append(addresses, m.address)
	}
	clients := countIn(w.ctx, addresses, d.Endpoints[0].Port, 4, "", 8)
	for _, step := range []struct {
		want    map[string]any
		shards  int
		leading int // machines
	}{
		{map[string]any{"shards_count": 4}, 4, 3},
		{map[string]any{"shards_placement": "dense"}, 4, 1},
		{map[string]any{"shards_count": 2}, 2, 1},
		{map[string]any{"shards_placement": "sparse"}, 2, 2},
	} {
		began := time.Now()
		w.must(w.api.ask(w.ctx, w.machines[0].address, http.MethodPut, path, step.want, nil))
		ready(fmt.Sprint(step.want))
		t.Logf("%v took %v", step.want, time.Since(began).Round(time.Millisecond))
		w.until(fmt.Sprintf("%d shards are led by %d machines", step.shards, step.leading), func() error {
			var shards []struct {
				Role string `json:"role"`
				Node string `json:"node_uid"`
			}
			if err := w.api.ask(w.ctx, w.machines[2].address, http.MethodGet, path+"/shards", nil, &shards); err != nil {
				return err
			}
			masters, leads := 0, map[string]bool{}
			for _, s := range shards {
				if s.Role == "master" {
					masters++
					leads[s.Node] = true
				}
			}
			if masters != step.shards || len(leads) != step.leading {
				return fmt.Errorf("%+v", shards)
			}
			return nil
		})
	}
	clients.end(t)
	defer clients.client.Close()
	total, err := clients.check(w.ctx)
	if t.Logf("%d writes", total); err != nil || total < 1000 {
		t.Fatalf("%d writes: %v", total, err)
	}
	for _, copies := range []bool{false, true} {
		w.must(w.api.ask(w.ctx, w.machines[0].address, http.MethodPut, path, map[string]any{"replication": copies}, nil))
		ready(fmt.Sprint("replication ", copies))
		if n := len(d.Endpoints[0].Addresses); n != map[bool]int{false: 1, true: 3}[copies] {
			t.Errorf("with replication %t it has %d members", copies, n)
		}
		w.until("clients find all data", func() error { _, err := clients.check(w.ctx); return err })
	}
	w.must(w.machines[0].off()) // the copies are real
	w.until("clients find all data without a machine", func() error { _, err := clients.check(w.ctx); return err })
}
