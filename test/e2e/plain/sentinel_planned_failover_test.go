package plain

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

// TestPlannedFailoverWritesOnce checks that a planned failover duplicates no write. The clients
// disconnect when a Sentinel announces a new primary, and resend their unanswered commands to it.
// They have subscribed only just before, and not at the primary. Their pipelines span shards.
func TestPlannedFailoverWritesOnce(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := startAsSentinels(t)
		e2e.Must(t, c.Divide(t.Context(), 4))
		var master atomic.Int64
		master.Store(int64(masterAt(t, c, 0)))

		const writers = 6
		var (
			mu   sync.Mutex
			open = map[*wire.Conn]bool{}
			done atomic.Bool
			idle atomic.Bool
			wg   sync.WaitGroup
			sent [writers]int
		)
		write := func(conn *wire.Conn, list string, n int) bool {
			replies, err := sendAll(conn, fmt.Sprintf("RPUSH {a}%s %d", list, n), fmt.Sprintf("RPUSH {b}%s %d", list, n),
				fmt.Sprintf("RPUSH {c}%s %d", list, n))
			return err == nil && replies[2].Raw[0] == ':'
		}
		for i := range writers {
			wg.Go(func() {
				for list := fmt.Sprint("l", i); !done.Load(); {
					conn, err := wire.Dial(context.Background(), c.Addr(int(master.Load())), e2e.Timeout)
					if err != nil {
						time.Sleep(time.Millisecond)
						continue
					}
					mu.Lock()
					open[conn] = true
					mu.Unlock()
					for !done.Load() && write(conn, list, sent[i]) {
						sent[i]++
						if idle.Load() {
							time.Sleep(100 * time.Millisecond)
						}
					}
					mu.Lock()
					delete(open, conn)
					mu.Unlock()
					conn.Close()
				}
			})
		}
		for round := range 4 {
			idle.Store(true)
			time.Sleep(6 * time.Second) // Until all nodes know that nobody subscribes.
			idle.Store(false)
			time.Sleep(100 * time.Millisecond)
			old := int(master.Load())
			other := (old + 1) % 3
			ear, err := wire.Dial(context.Background(), c.PagesAddr(other), e2e.Timeout)
			e2e.Must(t, err)
			e2e.Must(t, e2e.ErrorOf(ear.Do("PSUBSCRIBE", "*")))
			changed := make(chan error, 1)
			go func() { // Its result is read below.
				if round%2 == 0 {
					changed <- e2e.ErrorOf(e2e.Ask(c.Addr(other), "SENTINEL", "FAILOVER", "mymaster"))
				} else {
					changed <- errors.Join(c.Terminate(old), c.Restart(old))
				}
			}()
			event(t, ear, "+switch-master", "mymaster ")
			ear.Close()
			master.Store(int64(masterAt(t, c, other)))
			mu.Lock()
			for conn := range open {
				conn.Close()
			}
			mu.Unlock()
			e2e.Must(t, <-changed)
			e2e.Must(t, c.WaitReady(t.Context()))
		}
		done.Store(true)
		wg.Wait()
		for i := range 3 * writers {
			n := sent[i/3]
			values := e2e.Reply(t, c.Addr(0), "LRANGE", fmt.Sprintf("{%c}l%d", 'a'+i%3, i/3), "0", "-1").Strings()
			for at, v := range values {
				if v != fmt.Sprint(at) {
					t.Fatalf("list %d: value %s is at place %d", i, v, at)
				}
			}
			if len(values) < n || len(values) > n+1 || n == 0 {
				t.Errorf("list %d has %d values, and %d were acknowledged", i, len(values), n)
			}
		}
	})
}

// TestThawedNodeDropsAbandonedWrites sends writes to a frozen node and disconnects, as a client does
// before it resends them elsewhere.
func TestThawedNodeDropsAbandonedWrites(t *testing.T) {
	t.Parallel()
	c := startShards(t, 3, 4)
	frozen := e2e.LeaderOf(t, c)
	conns := make([]*wire.Conn, 12)
	for i := range conns {
		conn, err := wire.Dial(t.Context(), c.Addr(frozen), e2e.Timeout)
		e2e.Must(t, err)
		defer conn.Close()
		e2e.Must(t, e2e.ErrorOf(conn.Do("SET", fmt.Sprint("k", i), "first")))
		conns[i] = conn
	}
	e2e.Pause(t, c, frozen)
	time.Sleep(3 * time.Second) // The pause is the input.
	for i, conn := range conns {
		conn.Send("SET", fmt.Sprint("k", i), "abandoned")
		e2e.Must(t, conn.Flush())
		if i > 0 {
			conn.Close()
		}
	}
	e2e.Resume(t, c, frozen)
	e2e.Must(t, e2e.ErrorOf(conns[0].Receive())) // A client that has stayed is served.
	e2e.Eventually(t, "the other sessions have ended", func() error {
		if r, err := e2e.Ask(c.Addr(frozen), "CLIENT", "LIST"); err != nil || bytes.Count(r.Str, []byte("cmd=set")) > 1 {
			return fmt.Errorf("%s, %v", r.Str, err)
		}
		return nil
	})
	for i := 1; i < len(conns); i++ {
		if got := e2e.Text(t, c.Addr(frozen), "GET", fmt.Sprint("k", i)); got != "first" {
			t.Errorf("key %d is %q", i, got)
		}
	}
}

// TestPlannedFailoverSuspendsPops pushes when a new primary is announced, at which moment Sentinel clients
// close their connections. A pop that stays connected continues.
func TestPlannedFailoverSuspendsPops(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := startAsSentinels(t)
		e2e.Must(t, c.Divide(t.Context(), 4))
		old := masterAt(t, c, 0)
		other := c.Addr((old + 1) % 3)
		ear := e2e.Dial(t, c.PagesAddr((old+1)%3), e2e.Timeout)
		e2e.Must(t, e2e.ErrorOf(ear.Do("PSUBSCRIBE", "*")))
		consumers := make([]*wire.Conn, 12)
		for i := range consumers {
			consumers[i] = e2e.Dial(t, c.Addr(old), e2e.Timeout)
			consumers[i].Send("BRPOP", fmt.Sprint("q", i), "0")
			e2e.Must(t, consumers[i].Flush())
		}
		awaitBlocked(t, c.Addr(old), len(consumers))
		e2e.Text(t, other, "SENTINEL", "FAILOVER", "mymaster")
		event(t, ear, "+switch-master", "mymaster ")
		for i := range consumers {
			e2e.Text(t, other, "RPUSH", fmt.Sprint("q", i), "job")
		}
		for i := range consumers {
			if n := e2e.Reply(t, other, "LLEN", fmt.Sprint("q", i)); flat(n) != "1" {
				t.Errorf("job %d was popped for a client that is leaving", i)
			}
		}
		for i, conn := range consumers {
			if r, err := conn.Receive(); flat(r) != fmt.Sprint("q", i, " job") {
				t.Errorf("consumer %d gets %q, %v", i, r.Raw, err)
			}
		}
	})
}
