package mixed

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/test/wire"
)

// counters checks what concurrent clients see in database 0. Every write increments several keys
// atomically. A read must find them equal, and no lower than any value that was acknowledged or read
// before it began. It is safe for concurrent use.
type counters struct {
	features Features
	keys     []string
	found    func(*Finding)

	mu       sync.Mutex
	least    int64       // The highest value that a client has seen.
	idle     bool        // All clients have stopped.
	reached  []time.Time // When least reached each value, starting with 1.
	possible int64       // The number of writes that were sent and not refused.

	sized, sizedDone atomic.Int64 // The numbers of writes with DBSIZE that were sent, and that succeeded.
}

func (f Features) counterKeys() []string { return f.together("{a}counter", "{b}counter", "{c}counter") }

// counterExpiry is the expiry time of the counters, if they have one. They are locked more often
// than any other key, so they show best whether a lock keeps it.
const counterExpiry = "4102444800123"

// each returns a command for each counter.
func (c *counters) each(name string) (calls []call) {
	for _, key := range c.keys {
		calls = append(calls, call{args: []string{name, key}})
	}
	return calls
}

// access returns a random way to run a command on all counters at once.
func (c *counters) access(r *rand.Rand, name string) unit {
	if !c.features.Scripts || r.IntN(2) == 0 {
		u := unit{multi: true, calls: c.each(name)}
		if c.features.SizeInCounters && name == "INCR" && r.IntN(10) == 0 {
			u.calls = slices.Insert(u.calls, 1, call{args: []string{"DBSIZE"}})
		}
		return u
	}
	declared := c.keys
	if c.features.Undeclared {
		declared = c.keys[r.IntN(len(c.keys)):]
	}
	args := slices.Concat([]string{"EVAL", scriptBody, strconv.Itoa(len(declared))}, declared)
	if name == "GET" {
		args[0] = "EVAL_RO"
	}
	for _, inner := range c.each(name) {
		args = append(append(args, "2"), inner.args...)
	}
	return unit{calls: []call{{args: args}}}
}

// write increments the counters through one node until ctx ends.
func (c *counters) write(ctx context.Context, s *Server, node int, pause time.Duration) {
	r := rand.New(rand.NewPCG(uint64(node), 2))
	s.client(ctx, node, pause, func(conn *wire.Conn) []wire.Reply {
		u, depth := c.access(r, "INCR"), 1
		if !u.multi && r.IntN(8) == 0 { // Pipelined scripts share their locks and entries.
			depth = 3
		}
		least := c.expect(int64(depth))
		if len(u.calls) > len(c.keys) {
			c.sized.Add(1)
		}
		commands := u.commands()
		replies, err := exchange(conn, slices.Repeat(commands, depth))
		if err != nil {
			s.failed("a write of the counters", nil, err, c.found)
			return nil
		}
		for own := range slices.Chunk(replies, len(commands)) {
			s.failed("a write of the counters", own, nil, c.found)
			c.written(u, own[len(own)-1], least)
		}
		return replies
	})
}

// written checks the reply to a write that was sent when the counters had reached least.
func (c *counters) written(u unit, last wire.Reply, least int64) {
	if last.IsAggregate() && !refusedInScript(last) {
		if len(last.Elems) > len(c.keys) {
			last.Elems = slices.Delete(last.Elems, 1, 2) // The reply of DBSIZE.
			if !slices.ContainsFunc(last.Elems, wire.Reply.IsError) {
				c.sizedDone.Add(1)
			}
		}
		c.observe(u, last, least+1, true)
	} else if isRefusal(last) || refusedInScript(last) || errorCode(last) == "EXECABORT" {
		c.expect(-1)
	}
}

// read reads the counters through one node until ctx ends. A node in a secondary region may lag, and
// show a part of a transaction while it copies whole slots.
func (c *counters) read(ctx context.Context, s *Server, node int, pause time.Duration) {
	r := rand.New(rand.NewPCG(uint64(node), 3))
	s.client(ctx, node, pause, func(conn *wire.Conn) []wire.Reply {
		u := c.access(r, "GET")
		if keys := [][]string{c.keys, {pick(r, c.keys...)}}[r.IntN(2)]; r.IntN(3) > 0 {
			u = unit{calls: []call{{args: append([]string{"MGET"}, keys...)}}}
		}
		least, commands := c.expect(0), u.commands()
		// By default, replicas may lag, each by its own amount. One client is enough to try them.
		stale := s.StaleReplicas && node == 1
		if stale || s.Cluster && !s.StaleReplicas && node > 0 {
			commands = slices.Insert(commands, 0, []string{"READONLY"})
		}
		replies, err := exchange(conn, commands)
		if s.failed("a read of the counters", replies, err, c.found); err != nil {
			return nil
		}
		if last := replies[len(replies)-1]; last.IsAggregate() && (!s.Secondary || s.Healthy) && (!stale || c.features.OneSlot) {
			c.observe(u, last, least, !s.Secondary && !stale)
		}
		return replies
	})
}

// expect changes the number of possible writes, and returns the value that a read must reach.
func (c *counters) expect(writes int64) (least int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.possible += writes
	return c.least
}

// heldTogether is a little less than the documented five seconds for which a secondary region holds
// back the parts of transactions that keep overlapping.
const heldTogether = 4 * time.Second

const staleRead = "stale read or lost write"

// observe checks the values in a reply. If binds is set, the read is linearizable.
func (c *counters) observe(u unit, reply wire.Reply, least int64, binds bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var values []int64
	for _, e := range reply.Elems {
		n, err := strconv.ParseInt(string(e.Str), 10, 64)
		if err != nil && !e.Null {
			c.report("a counter is not a number", u, "%.200q", reply.Raw)
			return
		}
		values = append(values, n)
	}
	switch low, high := slices.Min(values), slices.Max(values); {
	case low != high && !binds && high <= c.least && time.Since(c.reached[high-1]) > heldTogether:
	case low != high:
		c.report("part of a transaction is visible", u, "the counters are %v", values)
	case low < least && binds:
		c.report(staleRead, u, "the counters are %d, but had reached %d", low, least)
	case high > c.possible:
		c.report("a write took effect twice or after its refusal", u, "the counters are %d after %d writes", high, c.possible)
	case binds:
		for ; c.least < low; c.least++ {
			c.reached = append(c.reached, time.Now())
		}
	}
}

func (c *counters) report(kind string, u unit, format string, args ...any) {
	f := &Finding{Kind: kind, Subject: strings.ReplaceAll(u.String(), "counter", ""), Detail: fmt.Sprintf(format, args...)}
	if sized := c.sized.Load(); sized > 0 && (!c.idle || kind != staleRead && sized > c.sizedDone.Load()) { // A failed write may remain partly applied.
		f.Context = "some writes have DBSIZE between their increments\n"
	}
	c.found(f)
}

// finish reads the counters once more, on a server that must be healthy.
func (c *counters) finish(s *Server) {
	u := unit{calls: []call{{args: append([]string{"MGET"}, c.keys...)}}}
	c.idle = true
	least := c.expect(0)
	if r, err := s.Ask(s.addr(0), 0, u.calls[0].args...); err != nil {
		c.report("data cannot be read", u, "%v", err)
	} else {
		c.observe(u, r, least, true)
	}
	for _, key := range c.keys {
		if r, err := s.Ask(s.addr(0), 0, "PEXPIRETIME", key); c.features.Expiry && string(r.Str) != counterExpiry {
			c.found(&Finding{Kind: "a key has lost its expiry time", Subject: key, Detail: fmt.Sprintf("%q, error %v", r.Raw, err)})
		}
	}
}
