package plain

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

// setKeys creates the given number of keys. Three quarters of them share one slot.
func setKeys(t *testing.T, conn *wire.Conn, prefix string, keys int) {
	t.Helper()
	for i := range keys {
		name := fmt.Sprint("{", prefix, "}", i)
		if i%4 == 0 {
			name = fmt.Sprint(prefix, i)
		}
		conn.Send("SET", name, "v")
	}
	e2e.Must(t, conn.Flush())
	for range keys {
		if r, err := conn.Receive(); err != nil || r.IsError() {
			t.Fatalf("SET: %q %v", r.Raw, err)
		}
	}
}

// TestShardsAllKeys checks that commands that read or change all keys miss none while slots
// migrate.
func TestShardsAllKeys(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartLoopbackPlainNodes(t)
		conns := e2e.DialAll(t, c)
		any := func() *wire.Conn { return conns[rand.IntN(len(conns))] }
		keys := e2e.Scaled(4000, 1000)
		stop := keepMoving(t, c)
		defer stop()
		for round := range e2e.Scaled(12, 2) {
			setKeys(t, any(), fmt.Sprint("k", round, "."), keys)
			for _, count := range []string{"20", "1000"} {
				seen := map[string]bool{}
				for cursor := "0"; ; {
					r := e2e.Do(t, any(), "SCAN", cursor, "COUNT", count)
					if r.IsError() || len(r.Elems) != 2 {
						t.Fatalf("SCAN: %q", r.Raw)
					}
					for _, k := range r.Elems[1].Strings() {
						seen[k] = true
					}
					if cursor = string(r.Elems[0].Str); cursor == "0" {
						break
					}
				}
				if len(seen) != keys {
					t.Errorf("round %d: SCAN finds %d keys of %d", round, len(seen), keys)
				}
			}
			if n, _ := e2e.Do(t, any(), "DBSIZE").Int(); int(n) != keys {
				t.Errorf("round %d: DBSIZE is %d, there are %d keys", round, n, keys)
			}
			if all := e2e.Do(t, any(), "KEYS", "*").Strings(); len(all) != keys {
				t.Errorf("round %d: KEYS finds %d keys of %d", round, len(all), keys)
			}
			e2e.Do(t, any(), "SWAPDB", "0", "1")
			if n, _ := e2e.Do(t, any(), "DBSIZE").Int(); n != 0 {
				t.Errorf("round %d: SWAPDB has left %d keys", round, n)
			}
			e2e.Do(t, any(), "SWAPDB", "1", "0")
			if n, _ := e2e.Do(t, any(), "DBSIZE").Int(); int(n) != keys {
				t.Errorf("round %d: SWAPDB has brought back %d keys of %d", round, n, keys)
			}
			e2e.Do(t, any(), "FLUSHALL")
			if n, _ := e2e.Do(t, any(), "DBSIZE").Int(); n != 0 {
				t.Errorf("round %d: FLUSHALL has left %d keys", round, n)
			}
		}
	})
}

// TestShardsUnreplied checks that all commands of clients with replies turned off are executed
// while slots migrate.
func TestShardsUnreplied(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Loopback: true, Args: harness.Patient})
		conns, over := e2e.DialAll(t, c), make(chan struct{})
		var wait sync.WaitGroup
		var said atomic.Int64
		for who, conn := range conns {
			wait.Go(func() {
				for n := 0; ; n++ {
					select {
					case <-over:
						return
					default:
					}
					conn.Send("CLIENT", "REPLY", "SKIP")
					conn.Send("SET", fmt.Sprint(who, ".", n), "v")
					if _, err := conn.Do("PING"); err != nil {
						t.Error(err)
						return
					}
					said.Add(1)
				}
			})
		}
		for _, shards := range []int{4, 1, 3, 2}[:e2e.Scaled(4, 2)] {
			e2e.Must(t, c.Divide(t.Context(), shards))
		}
		close(over)
		wait.Wait()
		if n, _ := e2e.Do(t, conns[0], "DBSIZE").Int(); n != said.Load() {
			t.Errorf("of %d keys that were set there are %d", said.Load(), n)
		}
	})
}

// TestShardsSwapKilled kills the node that is running SWAPDB. All shards must soon agree on the
// databases, however far it got.
func TestShardsSwapKilled(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartLoopbackPlainNodes(t)
		conn := e2e.DialAll(t, c)[0]
		if r := e2e.Do(t, conn, "CLUSTER", "MIGRATION", "SHARDS", "4"); r.IsError() {
			t.Fatalf("%q", r.Raw)
		}
		const keys = 500
		setKeys(t, conn, "k", keys)
		for round := range e2e.Scaled(5, 2) {
			done := make(chan struct{})
			go func() { // Ends with the node.
				defer close(done)
				for {
					if _, err := e2e.Ask(c.Addr(2), "SWAPDB", "0", "1"); err != nil {
						return
					}
				}
			}()
			// Kill the node at an arbitrary time.
			time.Sleep(time.Duration(100+rand.IntN(50)) * time.Millisecond)
			e2e.Must(t, c.Kill(2))
			<-done
			e2e.Eventually(t, "all keys are in one database", func() error {
				r := e2e.Do(t, conn, "DBSIZE")
				if n, ok := r.Int(); !ok || n != 0 && n != keys {
					return fmt.Errorf("round %d: %q", round, r.Raw)
				}
				return nil
			})
			e2e.Must(t, c.Restart(2))
		}
	})
}

// TestShardsFollowed replicates to redis-server from a server whose shards change.
func TestShardsFollowed(t *testing.T) {
	t.Parallel()
	e2e.Tool(t, "redis-server")
	c := e2e.StartLoopbackPlainNodes(t)
	redis := harness.New(t, harness.Options{Kind: harness.Redis{}, Nodes: 1, Loopback: true})
	conn := e2e.DialAll(t, c)[0]
	e2e.ReplicaOf(t, redis.Addr(0), c.Addr(1))
	if r := e2e.Do(t, conn, "CLUSTER", "MIGRATION", "SHARDS", "3"); r.IsError() {
		t.Fatalf("%q", r.Raw)
	}
	for round := range 3 {
		setKeys(t, conn, fmt.Sprint("k", round), 500)
		e2e.Do(t, conn, "SELECT", fmt.Sprint(round%2))
		e2e.Do(t, conn, "SWAPDB", "0", "1")
	}
	e2e.Do(t, conn, "SELECT", "0")
	want, _ := e2e.Do(t, conn, "DBSIZE").Int()
	e2e.Eventually(t, "redis-server has all keys", func() error {
		r, err := e2e.Ask(redis.Addr(0), "DBSIZE")
		if n, ok := r.Int(); !ok || n != want {
			return errors.Join(err, fmt.Errorf("%q, want %d", r.Raw, want))
		}
		return nil
	})
	if r, err := e2e.Ask(c.Addr(0), "REPLICAOF", "127.0.0.1", fmt.Sprint(harness.Port(redis.Addr(0)))); err == nil || !strings.Contains(err.Error(), "several shards") {
		t.Errorf("a server with several shards follows another one: %q %v", r.Raw, err)
	}
}
