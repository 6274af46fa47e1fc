package plain

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

// steadyWriters write to a server without ever reconnecting, and count the acknowledged writes.
type steadyWriters struct {
	name  string
	stop  atomic.Bool
	wg    sync.WaitGroup
	acked [3]atomic.Int64 // the count for each writer
	errs  [3]error        // the error that stopped each writer
}

func writeSteadily(t *testing.T, name, addr string) *steadyWriters {
	t.Helper()
	w := &steadyWriters{name: name}
	for i := range w.acked {
		conn, err := wire.Dial(context.Background(), addr, e2e.Timeout)
		e2e.Must(t, err)
		w.wg.Go(func() {
			defer conn.Close()
			for n := int64(1); !w.stop.Load(); n++ {
				r, err := conn.Do("SET", w.key(i, n), fmt.Sprint(n))
				out := e2e.Refused
				if err == nil {
					out, err = e2e.Classify(r)
				}
				if err != nil {
					w.errs[i] = fmt.Errorf("write %d of writer %d: %q %v", n, i, r.Raw, err)
					return
				}
				if out != e2e.Acked { // Retry, because leaders can change on a busy machine.
					n--
					continue
				}
				w.acked[i].Store(n)
			}
		})
	}
	t.Cleanup(func() { w.stop.Store(true); w.wg.Wait() })
	return w
}

func (w *steadyWriters) key(i int, n int64) string { return fmt.Sprintf("%s:%d:%d", w.name, i, n) }

// end stops the writers and returns their errors.
func (w *steadyWriters) end() error {
	w.stop.Store(true)
	w.wg.Wait()
	return errors.Join(w.errs[:]...)
}

// check returns an error if a server lacks a write that was acknowledged.
func (w *steadyWriters) check(addr string) error {
	conn, err := wire.Dial(context.Background(), addr, e2e.Timeout)
	if err != nil {
		return err
	}
	defer conn.Close()
	for i := range w.acked {
		last := w.acked[i].Load()
		if last == 0 {
			return fmt.Errorf("writer %d of %s has written nothing", i, w.name)
		}
		for n := int64(1); n <= last; n++ {
			conn.Send("GET", w.key(i, n))
		}
		if err := conn.Flush(); err != nil {
			return err
		}
		for n := int64(1); n <= last; n++ {
			if r, err := conn.Receive(); err != nil || string(r.Str) != fmt.Sprint(n) {
				return fmt.Errorf("%s has %q for %s, %v", addr, r.Raw, w.key(i, n), err)
			}
		}
	}
	return nil
}

// awaitVoters waits until the shard has the given number of voters and the nodes report it as
// complete.
func awaitVoters(t *testing.T, voters int, addrs ...string) {
	t.Helper()
	e2e.Eventually(t, fmt.Sprintf("%d voters", voters), func() error {
		for _, addr := range addrs {
			r, err := e2e.Ask(addr, "INFO", "quorate")
			if err != nil {
				return err
			}
			if info := string(r.Str); !strings.Contains(info, fmt.Sprintf("\r\nvoters:%d\r\n", voters)) || !strings.Contains(info, "\r\ncluster_complete:yes\r\n") {
				return fmt.Errorf("%s: %s", addr, info)
			}
		}
		return nil
	})
}

// TestPairFailover swaps the roles with a FAILOVER that names no target.
func TestPairFailover(t *testing.T) {
	simulation.Run(t, func(t *testing.T) {
		c := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 2})
		e2e.ReplicaOf(t, c.Addr(1), c.Addr(0))
		for primary := range 2 {
			awaitVoters(t, 1, c.Addrs()...)
			e2e.Text(t, c.Addr(primary), "INCR", "n")
			e2e.AwaitText(t, c.Addr(primary), "FAILOVER")
			e2e.Eventually(t, "the replica is the primary", e2e.ReplicationFieldIs(c.Addr(1-primary), "role", e2e.Contains("master")))
		}
		if got := e2e.Text(t, c.Addr(0), "GET", "n"); got != "2" {
			t.Errorf("the counter is %s after two increments", got)
		}
	})
}

// TestPairSentinelWithoutReplica checks that the primary, which needs no replica, still names itself.
func TestPairSentinelWithoutReplica(t *testing.T) {
	simulation.Run(t, func(t *testing.T) {
		base, err := harness.PagesBase(2)
		e2e.Must(t, err)
		c := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 2, PortBase: base, Args: harness.PagesArg})
		e2e.ReplicaOf(t, c.Addr(1), c.Addr(0))
		awaitVoters(t, 1, c.Addrs()...)
		e2e.Must(t, c.Kill(1))
		e2e.Eventually(t, "the replica is down", func() error {
			r, err := e2e.Ask(c.PagesAddr(0), "SENTINEL", "REPLICAS", "mymaster")
			if err == nil && !strings.Contains(string(r.Raw), "s_down") {
				err = errors.New(string(r.Raw))
			}
			return err
		})
		addr := e2e.Reply(t, c.PagesAddr(0), "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster").Strings()
		flags := fieldsOf(e2e.Reply(t, c.PagesAddr(0), "SENTINEL", "MASTER", "mymaster"))["flags"]
		if strings.Join(addr, ":") != c.Addr(0) || flags != "master" {
			t.Errorf("the primary is %q, with the flags %q", addr, flags)
		}
	})
}

// TestPair adds a replica and then a third node to a standalone server, without disturbing its
// writers. REPLICAOF NO ONE moves the leadership, and any node can be killed.
func TestPair(t *testing.T) {
	t.Parallel()
	base, err := harness.PagesBase(3)
	e2e.Must(t, err)
	c := harness.New(t, harness.Options{Kind: harness.Quorate{}, PortBase: base,
		// Clients write through any node.
		Args: append([]string{"--replica-read-only", "no"}, harness.PagesArg...)})
	first, second, third := c.Addr(0), c.Addr(1), c.Addr(2)
	e2e.Text(t, first, "SET", "before", "1")
	e2e.Text(t, second, "SET", "own", "1")

	writers := writeSteadily(t, "alone", first)
	guest, err := wire.Dial(context.Background(), second, e2e.Timeout)
	e2e.Must(t, err)
	defer guest.Close()
	e2e.ReplicaOf(t, second, first)
	awaitVoters(t, 1, first, second)
	if got := e2e.Do(t, guest, "MGET", "before", "own"); string(got.Raw) != "*2\r\n$1\r\n1\r\n$-1\r\n" {
		t.Errorf("the replica has %q", got.Raw)
	}

	host, port, err := net.SplitHostPort(first)
	e2e.Must(t, err)
	for i := range 2 {
		if got := e2e.Reply(t, c.PagesAddr(i), "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"); len(got.Elems) != 2 || string(got.Elems[0].Str) != host || string(got.Elems[1].Str) != port {
			t.Errorf("clients that look for a Sentinel at node %d get %q", i, got.Raw)
		}
	}

	// A pair's primary doesn't need the replica.
	e2e.Must(t, c.Kill(1))
	e2e.Text(t, first, "SET", "without", "1")
	e2e.Must(t, c.Restart(1))
	awaitVoters(t, 1, first, second)

	// A node can join through the replica as well as through the primary.
	e2e.ReplicaOf(t, third, second)
	awaitVoters(t, 3, first, second, third)
	if err := writers.end(); err != nil {
		t.Errorf("a client of the primary noticed that other nodes came: %v", err)
	}

	if r := e2e.Reply(t, second, "REPLICAOF", "NO", "ONE"); string(r.Raw) != "+OK\r\n" {
		t.Errorf("REPLICAOF NO ONE: %q", r.Raw)
	}
	all := []*steadyWriters{writers}
	for i := range c.Len() {
		through := c.Addr((i + 1) % c.Len())
		e2e.Must(t, c.Kill(i))
		w := writeSteadily(t, fmt.Sprint("without", i), through)
		e2e.Eventually(t, "writes without the node", func() error {
			if w.acked[0].Load() < 10 {
				return errors.New("few writes")
			}
			return nil
		})
		e2e.Must(t, c.Restart(i))
		awaitVoters(t, 3, c.Addrs()...)
		if err := w.end(); err != nil {
			t.Errorf("without node %d: %v", i, err)
		}
		all = append(all, w)
	}
	for _, w := range all {
		for _, addr := range c.Addrs() {
			if err := w.check(addr); err != nil {
				t.Error(err)
			}
		}
	}
}
