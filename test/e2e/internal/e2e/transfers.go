package e2e

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// Transfers is a workload for consistency checks. In each shard, transactions move an amount
// between two keys of one slot and increment a third key.
type Transfers struct {
	pairs   []accountPair
	stopped atomic.Bool
	wg      sync.WaitGroup
}

type accountPair struct {
	from, to, count string
	acked           atomic.Int64 // the last acknowledged value of count
}

// StartTransfers starts one client per shard. They run until Stop is called or the test ends.
func StartTransfers(t *testing.T, c *harness.Cluster, shards []Shard) *Transfers {
	t.Helper()
	m := &Transfers{pairs: make([]accountPair, len(shards))}
	for i, h := range shards {
		tag := "{" + h.Key("pair", i) + "}"
		for n := 0; !h.Holds(tag + "from"); n++ {
			tag = "{" + h.Key("pair", n) + "}"
		}
		p := &m.pairs[i]
		p.from, p.to, p.count = tag+"from", tag+"to", tag+"count"
		addr := c.Addr(h.Node)
		// Ends when Stop is called.
		m.wg.Go(func() {
			for !m.stopped.Load() {
				// The shard may have another leader for a while.
				if err := p.move(addr, &m.stopped); err != nil {
					time.Sleep(20 * time.Millisecond)
				}
			}
		})
	}
	t.Cleanup(m.Stop)
	return m
}

// move runs transfers on one connection until it fails or stopped is set.
func (p *accountPair) move(addr string, stopped *atomic.Bool) error {
	conn, err := wire.Dial(context.Background(), addr, ReplyTimeout)
	if err != nil {
		return err
	}
	defer conn.Close()
	for !stopped.Load() {
		commands := [][]string{{"MULTI"}, {"DECRBY", p.from, "7"}, {"INCRBY", p.to, "7"}, {"INCR", p.count}, {"EXEC"}}
		for _, args := range commands {
			conn.Send(args...)
		}
		if err := conn.Flush(); err != nil {
			return err
		}
		var r wire.Reply
		for range commands {
			if r, err = conn.Receive(); err != nil {
				return err
			}
			if r.IsError() {
				return errors.New(string(r.Str))
			}
		}
		if n, ok := r.Elems[2].Int(); ok {
			p.acked.Store(n)
		}
	}
	return nil
}

// Stop stops the clients and waits for them.
func (m *Transfers) Stop() {
	m.stopped.Store(true)
	m.wg.Wait()
}

// Acked returns the number of acknowledged transfers in each shard.
func (m *Transfers) Acked() (all []int64) {
	for i := range m.pairs {
		all = append(all, m.pairs[i].acked.Load())
	}
	return all
}

// CheckRestored verifies a copy of the data on one server. Each pair must sum to zero, match its
// counter, and include the transfers in before, which is an earlier result of Acked.
func (m *Transfers) CheckRestored(t *testing.T, addr string, before []int64) {
	t.Helper()
	for i := range m.pairs {
		p := &m.pairs[i]
		r, err := Ask(addr, "MGET", p.from, p.to, p.count)
		Must(t, err)
		var n [3]int64
		for j, s := range r.Strings() {
			n[j], _ = strconv.ParseInt(s, 10, 64)
		}
		if n[0] != -n[1] || n[1] != 7*n[2] || n[2] < before[i] || before[i] == 0 {
			t.Errorf("%s: %v, acknowledged before were %d", p.count, n, before[i])
		}
	}
}
