package e2e

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/seeds"
	"github.com/quorate/quorate/test/wire"
)

// Outcome is what a client can conclude from the reply to a write.
type Outcome int

const (
	Refused Outcome = iota // certainly not executed
	Acked                  // certainly executed
	Unknown                // possibly executed
)

// notExecuted holds the error codes that guarantee that the command was not executed.
var notExecuted = map[string]bool{"MOVED": true, "TRYAGAIN": true, "CLUSTERDOWN": true, "LOADING": true, "MISCONF": true, "OOM": true}

// Classify returns the outcome of a write. It returns an error for an unexpected error reply, which
// is a server bug that the caller must report.
func Classify(r wire.Reply) (Outcome, error) {
	if !r.IsError() {
		return Acked, nil
	}
	code, _, _ := strings.Cut(string(r.Str), " ")
	switch {
	case notExecuted[code], string(r.Str) == "ERR max number of clients reached":
		return Refused, nil
	case code == "UNCERTAIN":
		return Unknown, nil
	}
	return Unknown, fmt.Errorf("error reply of no known class: %s", r.Str)
}

// Client is a minimal Redis Cluster client with one connection per node. It follows MOVED, tries
// another node if one is unreachable, and never repeats a write whose outcome is unknown. It is not
// safe for concurrent use.
type Client struct {
	addrs   []string
	timeout time.Duration
	rnd     *rand.Rand
	conns   map[string]*wire.Conn
	where   map[[2]int]string // the last known primary of each slot range
}

// NewRand returns a random source and prints its seed.
func NewRand(t *testing.T) *rand.Rand {
	t.Helper()
	seed := seeds.New(t)
	return rand.New(rand.NewPCG(seed, 1))
}

// NewClient returns a client for the given nodes. It connects on first use.
func NewClient(addrs []string, timeout time.Duration, rnd *rand.Rand) *Client {
	return &Client{addrs: addrs, timeout: timeout, rnd: rnd, conns: map[string]*wire.Conn{}, where: map[[2]int]string{}}
}

// Close closes all connections.
func (c *Client) Close() {
	for _, conn := range c.conns {
		_ = conn.Close() // nothing is in flight
	}
}

// Try sends a command once. It returns Refused and a zero reply if it cannot connect. A MOVED reply
// updates the slot map and also counts as Refused.
func (c *Client) Try(args ...string) (wire.Reply, Outcome, error) {
	slot := hashslot.Of([]byte(args[1]))
	addr := c.lookup(slot)
	if addr == "" {
		addr = c.addrs[c.rnd.IntN(len(c.addrs))]
	}
	conn := c.conns[addr]
	if conn == nil {
		var err error
		if conn, err = wire.Dial(context.Background(), addr, c.timeout); err != nil {
			c.forget(addr)
			return wire.Reply{}, Refused, nil
		}
		c.conns[addr] = conn
	}
	r, err := conn.Do(args...)
	if err != nil {
		_ = conn.Close()
		delete(c.conns, addr)
		c.forget(addr)
		return wire.Reply{}, Unknown, nil
	}
	out, err := Classify(r)
	if out == Refused {
		if f := strings.Fields(string(r.Str)); f[0] == "MOVED" && len(f) == 3 {
			c.moved(slot, addr, f[2])
		}
	}
	return r, out, err
}

// lookup returns the address of a slot's primary, or "" if it is unknown.
func (c *Client) lookup(slot uint16) string {
	for run, addr := range c.where {
		if run[0] <= int(slot) && int(slot) <= run[1] {
			return addr
		}
	}
	return ""
}

// forget removes an unreachable node from the slot map.
func (c *Client) forget(addr string) {
	maps.DeleteFunc(c.where, func(_ [2]int, a string) bool { return a == addr })
}

// moved applies a redirect to the slot's whole range, because shards keep their slots in these
// tests. It gets the range from the node that sent the redirect, since the target may be paused.
func (c *Client) moved(slot uint16, from, addr string) {
	for run := range c.where {
		if run[0] <= int(slot) && int(slot) <= run[1] {
			c.where[run] = addr
			return
		}
	}
	if runs, err := Leaders(from); err == nil {
		for run := range runs {
			if run[0] <= int(slot) && int(slot) <= run[1] {
				c.where[run] = addr
			}
		}
	}
}

// Read repeats a command until it succeeds or Timeout passes. The command must be safe to repeat.
func (c *Client) Read(args ...string) (wire.Reply, error) {
	var r wire.Reply
	err := poll.Until(context.Background(), Timeout, func() (err error) {
		var out Outcome
		if r, out, err = c.Try(args...); err != nil || out == Acked {
			return poll.Stop(err)
		}
		return fmt.Errorf("%s: the last reply was %q", strings.Join(args, " "), r.Str)
	})
	return r, err
}
