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

// Transfers move amounts between two keys of one slot, by transactions, and count up a
// third key beside, until they are stopped.
type Transfers struct {
	pairs   []accountPair
	stopped atomic.Bool
	wg      sync.WaitGroup
}

type accountPair struct {
	from, to, count string
	acked           atomic.Int64 // value of count that was acknowledged
}

func StartTransfers(t *testing.T, c *harness.Cluster, homes []Shard) *Transfers {
	t.Helper()
	m := &Transfers{pairs: make([]accountPair, len(homes))}
	for i, h := range homes {
		tag := "{" + h.Key("pair", i) + "}"
		for n := 0; !h.Holds(tag + "from"); n++ {
			tag = "{" + h.Key("pair", n) + "}"
		}
		p := &m.pairs[i]
		p.from, p.to, p.count = tag+"from", tag+"to", tag+"count"
		addr := c.Addr(h.Node)
		// Ends when the movers are stopped.
		m.wg.Go(func() {
			for !m.stopped.Load() {
				if err := p.move(addr, &m.stopped); err != nil { // its group may have another leader for a while
					time.Sleep(20 * time.Millisecond)
				}
			}
		})
	}
	t.Cleanup(m.Stop)
	return m
}

// move moves over one connection until that fails.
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

func (m *Transfers) Stop() {
	m.stopped.Store(true)
	m.wg.Wait()
}

// Acked returns what was acknowledged by now.
func (m *Transfers) Acked() (all []int64) {
	for i := range m.pairs {
		all = append(all, m.pairs[i].acked.Load())
	}
	return all
}

// CheckRestored looks at what was restored from a backup to one server: of every pair
// the sum, that the count fits it, and that what was acknowledged before is there.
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
