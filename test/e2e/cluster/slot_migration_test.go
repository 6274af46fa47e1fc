package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
)

// slotWriters are clients that increment their own keys while slots migrate.
type slotWriters struct {
	client *redis.ClusterClient
	stop   chan struct{}
	wg     sync.WaitGroup

	mu     sync.Mutex
	acked  map[string]int64 // the highest reply for each key
	tried  map[string]int64 // the number of commands sent for each key
	errors []error
	took   []time.Duration
}

const keysPerWriter = 40

func writeToSlots(c *harness.Cluster, writers int) *slotWriters {
	w := &slotWriters{stop: make(chan struct{}), acked: map[string]int64{}, tried: map[string]int64{},
		client: redis.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs(), MaxRedirects: 8, ReadTimeout: 10 * time.Second, Protocol: 2})}
	for i := range writers {
		w.wg.Add(1)
		go w.run(i) // ends with w.stop
	}
	return w
}

func (w *slotWriters) run(id int) {
	defer w.wg.Done()
	for i := 0; ; i++ {
		select {
		case <-w.stop:
			return
		default:
		}
		key := fmt.Sprintf("count:%d:%d", id, i%keysPerWriter)
		began := time.Now()
		n, err := w.client.Incr(context.Background(), key).Result()
		took := time.Since(began)
		w.mu.Lock()
		w.tried[key]++
		w.took = append(w.took, took)
		if err != nil {
			w.errors = append(w.errors, err)
		} else if n <= w.acked[key] {
			w.errors = append(w.errors, fmt.Errorf("%s was %d and is %d: a write is lost", key, w.acked[key], n))
		} else {
			w.acked[key] = n
		}
		w.mu.Unlock()
		time.Sleep(time.Millisecond)
	}
}

// finish stops the writers and compares every key with the replies. If exact is set, no increment
// may have been applied twice.
func (w *slotWriters) finish(t *testing.T, exact bool) {
	t.Helper()
	// This takes longer on a busy machine.
	e2e.Eventually(t, "enough writes to prove something", func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if n := len(w.took) - len(w.errors); n < 500 {
			return fmt.Errorf("%d writes", n)
		}
		return nil
	})
	close(w.stop)
	w.wg.Wait()
	defer w.client.Close()
	for key := range w.tried { // A write that was not acknowledged may still have created its key.
		if _, acked := w.acked[key]; !acked && !exact {
			e2e.Eventually(t, "a write of "+key, func() (err error) {
				w.acked[key], err = w.client.IncrBy(context.Background(), key, 0).Result()
				return err
			})
		}
	}
	total := int64(0)
	for key, acked := range w.acked {
		var n int64
		e2e.Eventually(t, "a read of "+key, func() (err error) {
			n, err = w.client.Get(context.Background(), key).Int64()
			return err
		})
		if total += n; n < acked || exact && n != w.tried[key] {
			t.Errorf("%s is %d: %d was acknowledged, %d commands were sent", key, n, acked, w.tried[key])
		}
	}
	slices.Sort(w.took)
	t.Logf("%d writes, %d errors; 99%% within %v, 99.9%% within %v, the longest took %v", total, len(w.errors),
		w.took[len(w.took)*99/100], w.took[len(w.took)*999/1000], w.took[len(w.took)-1])
	if total < 500 {
		flaky.Errorf(t, "%d writes: that proves nothing", total)
	}
}

// migration returns a field of CLUSTER MIGRATION STATUS for one migration.
func migration(addr, id, field string) (string, error) {
	r, err := e2e.Ask(addr, "CLUSTER", "MIGRATION", "STATUS", "ID", id)
	if err != nil || len(r.Elems) != 1 {
		return "", errors.Join(err, fmt.Errorf("%s doesn't know the move %s: %q", addr, id, r.Raw))
	}
	f := r.Elems[0].Elems
	for i := 0; i+1 < len(f); i += 2 {
		if string(f[i].Str) == field {
			return string(f[i+1].Str), nil
		}
	}
	return "", fmt.Errorf("no field %s", field)
}

// importSlots migrates half of each slot range of the other nodes to one node, and returns the
// migration's ID.
func importSlots(t *testing.T, c *harness.Cluster, to int) (id string) {
	t.Helper()
	e2e.Eventually(t, "the move begins", func() error {
		m, err := e2e.Leaders(c.Addr(to))
		if err != nil {
			return err
		}
		args := []string{"CLUSTER", "MIGRATION", "IMPORT"}
		for r, leader := range m {
			if leader != c.Addr(to) {
				args = append(args, strconv.Itoa(r[0]), strconv.Itoa(r[0]+(r[1]-r[0])/2))
			}
		}
		r, err := e2e.Ask(c.Addr(to), args...)
		if err != nil || r.Kind == '-' {
			return fmt.Errorf("%q, %w", r.Raw, err)
		}
		id = string(r.Str)
		return nil
	})
	return id
}

// moveEnds waits until any node reports that a migration has completed.
func moveEnds(t *testing.T, c *harness.Cluster, id string) {
	t.Helper()
	e2e.Eventually(t, "the move completes", func() error {
		var last error
		for i := range c.Len() {
			state, err := migration(c.Addr(i), id, "state")
			if err == nil && state == "completed" {
				return nil
			}
			last = fmt.Errorf("%s: %w", state, err)
		}
		return last
	})
}

// keysOnce checks that the nodes together hold as many keys as were written, so that no key is in
// two shards.
func keysOnce(t *testing.T, c *harness.Cluster, want int) {
	t.Helper()
	e2e.Eventually(t, "each key is in one group", func() error {
		sum := 0
		for i := range c.Len() {
			r, err := e2e.Ask(c.Addr(i), "DBSIZE")
			if err != nil {
				return err
			}
			n, _ := r.Int()
			sum += int(n)
		}
		if sum != want {
			return fmt.Errorf("%d keys, want %d", sum, want)
		}
		return nil
	})
}

// TestSlotsMoveUnderLoad migrates slots back and forth. A standard client library sees no error,
// every command runs once, and writes to those slots are delayed only briefly.
func TestSlotsMoveUnderLoad(t *testing.T) {
	cli := e2e.Tool(t, "redis-cli")
	t.Parallel()
	c := startPatientCluster(t)
	e2e.Shards(t, c)
	w := writeToSlots(c, 8)
	var waits []int
	for i := range e2e.Scaled(200, 6) {
		to := c.Addr(i % c.Len())
		id := importSlots(t, c, i%c.Len())
		moveEnds(t, c, id)
		pause, err := migration(to, id, "write_pause_ms")
		e2e.Must(t, err)
		ms, _ := strconv.Atoi(pause)
		waits = append(waits, ms)
	}
	w.finish(t, true)
	for _, err := range w.errors {
		t.Errorf("a client saw: %v", err)
	}
	slices.Sort(waits)
	t.Logf("clients waited for the new owner of slots in %d moves: %v ms", len(waits), waits)
	keysOnce(t, c, len(w.acked))
	clusterIsClean(t, cli, c)
	e2e.AwaitEqualReplicas(t, c)
}

// TestSlotsMoveWhileNodesDie kills nodes at random times during a migration. Whatever their role,
// the migration continues and no acknowledged write is lost.
func TestSlotsMoveWhileNodesDie(t *testing.T) {
	cli := e2e.Tool(t, "redis-cli")
	t.Parallel()
	c := e2e.StartCluster(t)
	e2e.Shards(t, c)
	w := writeToSlots(c, 8)
	// Any node may be the source, the target or the leader of the control group.
	for round := range e2e.Scaled(30, 3) {
		to, victim := round%c.Len(), rand.IntN(c.Len())
		id := importSlots(t, c, to)
		time.Sleep(time.Duration(rand.IntN(300)) * time.Millisecond)
		e2e.Must(t, c.Kill(victim))
		time.Sleep(time.Duration(rand.IntN(1000)) * time.Millisecond)
		e2e.Must(t, c.Restart(victim))
		e2e.Must(t, c.WaitReady(context.Background()))
		moveEnds(t, c, id)
	}
	w.finish(t, false)
	for _, err := range w.errors {
		if strings.Contains(err.Error(), "is lost") {
			t.Error(err)
		} else {
			t.Log(err)
		}
	}
	keysOnce(t, c, len(w.acked))
	e2e.Eventually(t, "the cluster is whole", func() error { return c.WaitReady(context.Background()) })
	// The restarted node has its shard back, but the slot maps may not show that yet.
	e2e.Eventually(t, "the slot maps have the preferred leaders", func() error {
		for _, addr := range c.Addrs() {
			runs, err := e2e.Leaders(addr)
			leads := map[int]string{}
			for run, leader := range runs {
				leads[run[0]] = leader
			}
			if err := errors.Join(err, c.Settled(t.Context(), leads)); err != nil {
				return err
			}
		}
		return nil
	})
	clusterIsClean(t, cli, c)
	e2e.AwaitEqualReplicas(t, c)
}
