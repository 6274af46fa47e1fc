package plain

import (
	"context"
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
func TestPlannedFailoverWritesOnce(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := startAsSentinels(t)
		var master atomic.Int64
		master.Store(int64(masterAt(t, c, 0)))
		ear, err := wire.Dial(context.Background(), c.PagesAddr(0), e2e.Timeout)
		e2e.Must(t, err)
		defer ear.Close()
		e2e.Must(t, e2e.ErrorOf(ear.Do("PSUBSCRIBE", "*")))

		const writers = 6
		var (
			mu   sync.Mutex
			open = map[*wire.Conn]bool{}
			done atomic.Bool
			wg   sync.WaitGroup
			sent [writers]int
		)
		write := func(conn *wire.Conn, list string, n int) bool {
			r, err := conn.Do("RPUSH", list, fmt.Sprint(n))
			return err == nil && r.Raw[0] == ':'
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
					}
					mu.Lock()
					delete(open, conn)
					mu.Unlock()
					conn.Close()
				}
			})
		}
		for range 3 {
			time.Sleep(time.Second) // Let writes run until all nodes know about the subscriber.
			old := int(master.Load())
			if r := e2e.Reply(t, c.Addr((old+1)%3), "SENTINEL", "FAILOVER", "mymaster"); string(r.Raw) != "+OK\r\n" {
				t.Fatalf("FAILOVER: %q", r.Raw)
			}
			event(t, ear, "+switch-master", "mymaster ")
			master.Store(int64(masterAt(t, c, 0)))
			mu.Lock()
			for conn := range open {
				conn.Close()
			}
			mu.Unlock()
		}
		done.Store(true)
		wg.Wait()
		for i, n := range sent {
			values := e2e.Reply(t, c.Addr(0), "LRANGE", fmt.Sprint("l", i), "0", "-1").Strings()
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
