package databases

import (
	"flag"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/test/harness"
)

var many = flag.Int("databases.many", 0, "measure a cluster with so many databases with replication")

// TestMany measures what many databases cost, and how quickly another one is there. It needs flags, as its result is figures.
func TestMany(t *testing.T) {
	if *many == 0 {
		t.Skip("without -databases.many")
	}
	override(t, &promised, "8gb")
	w := begin(t, 3)
	w.api.Transport.(*http.Transport).DisableKeepAlives = false
	var first []time.Duration
	var ports []int
	for i := range *many {
		var d database
		began := time.Now()
		w.must(w.api.ask(w.ctx, w.machines[i%3].address, http.MethodPost, "/v1/bdbs", map[string]any{"name": fmt.Sprint("db-", i), "memory_size": 20 << 20, "replication": true}, &d))
		c := redis.NewClient(&redis.Options{Addr: fmt.Sprintf("%s:%d", w.machines[(i+1)%3].address, d.Endpoints[0].Port), MaxRetries: -1, Protocol: 2})
		for c.Set(w.ctx, "k", "v", 0).Err() != nil {
			time.Sleep(5 * time.Millisecond)
		}
		first = append(first, time.Since(began))
		c.Close()
		ports = append(ports, d.Endpoints[0].Port)
	}
	t.Logf("from the request to the first write: median %v, the last ten %v", median(first), median(first[max(0, len(first)-10):]))
	w.until("all are active", func() error {
		var all []database
		if err := w.api.ask(w.ctx, w.machines[0].address, http.MethodGet, "/v1/bdbs", nil, &all); err != nil {
			return err
		}
		if i := slices.IndexFunc(all, func(d database) bool { return d.Status != "active" }); i >= 0 {
			return fmt.Errorf("%s is %s", all[i].Name, all[i].Status)
		}
		return nil
	})
	time.Sleep(10 * time.Second) // a figure of idle servers, which rest when nothing has happened for a while
	for _, path := range []string{"/v1/bdbs", "/v1/bdbs/1", "/v1/nodes", "/v1/shards"} {
		var took []time.Duration
		for range 30 {
			began := time.Now()
			w.must(w.api.ask(w.ctx, w.machines[1].address, http.MethodGet, path, nil, nil))
			took = append(took, time.Since(began))
			time.Sleep(50 * time.Millisecond)
		}
		slices.Sort(took)
		t.Logf("GET %s: median %v, slowest %v", path, median(took), took[len(took)-1])
	}
	const idle = 20 * time.Second
	before := w.processorTime()
	time.Sleep(idle)
	t.Logf("processor time of all servers and managers while nothing happens: %.1f %% of one processor", 100*(w.processorTime()-before).Seconds()/idle.Seconds())
	again := w.writtenAgain(ports)
	t.Logf("a machine dies: databases are written again after %v (median), all after %v", median(again), slices.Max(again).Round(time.Millisecond))
	time.Sleep(idle)
	w.machines = w.machines[1:]
	before = w.processorTime()
	time.Sleep(idle)
	t.Logf("processor time of the rest: %.1f %% of one processor", 100*(w.processorTime()-before).Seconds()/idle.Seconds())
}

// writtenAgain ends the first machine, and returns after what time each database has acknowledged a write at the second.
func (w *world) writtenAgain(ports []int) []time.Duration {
	took, dead := make([]time.Duration, len(ports)), make(chan struct{})
	var began time.Time
	var wg sync.WaitGroup
	for i, port := range ports {
		c := redis.NewClient(&redis.Options{Addr: fmt.Sprintf("%s:%d", w.machines[1].address, port), MaxRetries: -1, Protocol: 2, ReadTimeout: time.Minute})
		w.must(c.Ping(w.ctx).Err())
		wg.Go(func() { // ends with a write, or with the test
			defer c.Close()
			for <-dead; c.Set(w.ctx, "k", "v", 0).Err() != nil && w.ctx.Err() == nil; {
				time.Sleep(20 * time.Millisecond)
			}
			took[i] = time.Since(began)
		})
	}
	began = time.Now()
	err := w.machines[0].off()
	close(dead)
	wg.Wait()
	w.must(err)
	return took
}

func median(all []time.Duration) time.Duration {
	all = slices.Clone(all)
	slices.Sort(all)
	return all[len(all)/2].Round(100 * time.Microsecond)
}

// processorTime returns what everything has taken of it.
func (w *world) processorTime() time.Duration {
	var pids []int
	for _, m := range w.machines {
		pids = append(append(pids, m.servers()...), m.cmd.Process.Pid)
	}
	sum, err := harness.CPUTime(pids)
	w.must(err)
	return sum
}

// override changes a setting of this package until the test and its machines have ended.
func override[T any](t *testing.T, setting *T, value T) {
	before := *setting
	*setting = value
	t.Cleanup(func() { *setting = before })
}
