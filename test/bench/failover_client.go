package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

// failoverWriters is how many clients write.
const failoverWriters = 4

// failoverClient is one client of a service: it repeats nothing, and goes on wherever the service is.
type failoverClient struct {
	key  string                                          // what its keys begin with
	next func(ctx context.Context, failed string) string // where to go after an address has failed; "": not known yet
	at   string
	conn *wire.Conn
}

// failoverReply bounds the wait for one reply: longer than any failover.
const failoverReply = 30 * time.Second

// again is the pause of a client that has found no service.
const again = time.Millisecond

// do sends one command wherever it has to go, until it has a reply that is no redirect, or the connection ends on it.
func (c *failoverClient) do(ctx context.Context, args ...string) (wire.Reply, error) {
	for ctx.Err() == nil {
		if c.conn == nil {
			conn, err := wire.Dial(ctx, c.at, failoverReply)
			if err != nil {
				c.move(ctx)
				continue
			}
			c.conn = conn
		}
		r, err := c.conn.Do(args...)
		if err != nil {
			c.leave()
			c.move(ctx)
			return r, err
		}
		if to, moved := strings.CutPrefix(string(r.Str), "MOVED "); moved && r.IsError() {
			c.leave()
			_, c.at, _ = strings.Cut(to, " ")
			continue
		}
		if r.IsError() {
			c.leave() // of a primary that is none any more
			c.move(ctx)
		}
		return r, nil
	}
	return wire.Reply{}, ctx.Err()
}

func (c *failoverClient) move(ctx context.Context) {
	retry.Sleep(ctx, again)
	if to := c.next(ctx, c.at); to != "" {
		c.at = to
	}
}

func (c *failoverClient) leave() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// inTurn has a client try addresses one after the other.
func inTurn(addrs []string) func(context.Context, string) string {
	n := 0
	return func(_ context.Context, failed string) string {
		for n++; addrs[n%len(addrs)] == failed && len(addrs) > 1; n++ {
		}
		return addrs[n%len(addrs)]
	}
}

// writers are the clients at work.
type writers struct {
	clients []*failoverClient
	cancel  context.CancelFunc
	wg      sync.WaitGroup

	mu      sync.Mutex
	last    []time.Time // of each client's last acknowledged write
	most    []time.Duration
	acked   []map[int]struct{} // numbers of the acknowledged writes
	refused int
}

func startWriters(ctx context.Context, clients []*failoverClient) *writers {
	ctx, cancel := context.WithCancel(ctx)
	w := &writers{clients: clients, cancel: cancel, last: make([]time.Time, len(clients)), most: make([]time.Duration, len(clients)),
		acked: make([]map[int]struct{}, len(clients))}
	for i := range clients {
		w.acked[i] = map[int]struct{}{}
		w.wg.Go(func() { w.write(ctx, i) }) // stops with ctx; end waits
	}
	return w
}

func (w *writers) write(ctx context.Context, i int) {
	for n := 0; ctx.Err() == nil; n++ {
		r, err := w.clients[i].do(ctx, "SET", w.clients[i].name(n), fmt.Sprint(n))
		if ctx.Err() != nil {
			return
		}
		w.mu.Lock()
		if now := time.Now(); err == nil && !r.IsError() {
			if !w.last[i].IsZero() {
				w.most[i] = max(w.most[i], now.Sub(w.last[i]))
			}
			w.last[i] = now
			w.acked[i][n] = struct{}{}
		} else {
			w.refused++
		}
		w.mu.Unlock()
		retry.Sleep(ctx, again) // so that clients don't take the processors from the servers
	}
}

func (c *failoverClient) name(n int) string { return fmt.Sprint(c.key, ":", n) }

// await waits until each client has a write acknowledged after a moment, and reports whether that came in time.
func (w *writers) await(ctx context.Context, since time.Time) bool {
	return poll.Holds(ctx, failoverLimit, func() bool {
		all := true
		w.mu.Lock()
		for _, at := range w.last {
			all = all && at.After(since)
		}
		w.mu.Unlock()
		return all
	})
}

// begin forgets gaps and failures so far.
func (w *writers) begin() {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.most)
	w.refused = 0
}

func (w *writers) longest() (gap time.Duration) {
	for _, d := range w.most {
		gap = max(gap, d)
	}
	return gap
}

func (w *writers) end() {
	w.cancel()
	w.wg.Wait()
}

// check looks for all acknowledged writes, once the writers have ended.
func (w *writers) check(ctx context.Context) (acked, lost, refused int, err error) {
	for i, c := range w.clients {
		c.leave() // a write may have been cut off
		for n := range w.acked[i] {
			r, err := c.do(ctx, "GET", c.name(n))
			if err != nil || r.IsError() {
				return 0, 0, 0, fmt.Errorf("look for acknowledged writes: %s %w", r.Str, err)
			}
			if acked++; string(r.Str) != fmt.Sprint(n) {
				lost++
			}
		}
		c.leave()
	}
	return acked, lost, w.refused, nil
}
