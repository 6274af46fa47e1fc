package plain

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

// TestPlainNodes checks that three nodes in plain mode act as one server. Writes are immediately
// visible on all nodes, and no client is redirected.
func TestPlainNodes(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartPlainNodes(t)
		conns := e2e.DialAll(t, c)
		same := func(what string, got wire.Reply, want string) {
			t.Helper()
			if string(got.Raw) != want {
				t.Errorf("%s: %q, want %q", what, got.Raw, want)
			}
		}
		e2e.Eventually(t, "INFO says who leads, and all are masters to clients that look there", func() error {
			leaders := 0
			for _, conn := range conns {
				info := string(e2e.Do(t, conn, "INFO", "replication").Str)
				leads := strings.Contains(info, "quorate_role:leader\r\n")
				if leads {
					leaders++
				}
				if !strings.Contains(info, "role:master\r\n") || leads != strings.Contains(info, "connected_slaves:2\r\n") || strings.Contains(info, "slave0:") {
					return fmt.Errorf("%q", info)
				}
			}
			if leaders != 1 {
				return fmt.Errorf("%d leaders", leaders)
			}
			return nil
		})
		for i, conn := range conns {
			other := conns[(i+1)%len(conns)]
			// Commands on keys of several slots, and in another database.
			same("MSET", e2e.Do(t, conn, "MSET", "a", fmt.Sprint(i), "b", "2", "c", "3"), "+OK\r\n")
			same("MGET", e2e.Do(t, other, "MGET", "a", "c"), fmt.Sprintf("*2\r\n$1\r\n%d\r\n$1\r\n3\r\n", i))
			e2e.Do(t, conn, "SELECT", "3")
			same("DBSIZE", e2e.Do(t, conn, "DBSIZE"), ":0\r\n")
			e2e.Do(t, conn, "SELECT", "0")

			// A transaction with watched keys.
			for _, touched := range []bool{false, true} {
				e2e.Do(t, conn, "WATCH", "a", "w")
				if touched {
					e2e.Do(t, other, "SET", "w", "x")
				}
				e2e.Do(t, conn, "MULTI")
				e2e.Do(t, conn, "INCR", "a")
				want := fmt.Sprintf("*1\r\n:%d\r\n", i+1)
				if touched {
					want = "*-1\r\n"
				}
				same("EXEC", e2e.Do(t, conn, "EXEC"), want)
			}

			// Blocked commands, served and timed out.
			conn.Send("BLPOP", "queue", "0")
			e2e.Must(t, conn.Flush())
			e2e.Eventually(t, "the push finds the one who waits", func() error {
				if r := e2e.Do(t, other, "LLEN", "queue"); string(r.Raw) != ":0\r\n" {
					return errors.New(string(r.Raw))
				}
				return nil
			})
			same("RPUSH", e2e.Do(t, other, "RPUSH", "queue", "x"), ":1\r\n")
			r, err := conn.Receive()
			e2e.Must(t, err)
			same("BLPOP", r, "*2\r\n$5\r\nqueue\r\n$1\r\nx\r\n")
			same("BLPOP in vain", e2e.Do(t, conn, "BLPOP", "queue", "0.05"), "*-1\r\n")

			// Scripts, and messages to subscribers of another node.
			same("EVAL", e2e.Do(t, conn, "EVAL", "return redis.call('INCRBY', KEYS[1], 5)", "1", fmt.Sprint("n", i)), ":5\r\n")
			sub, err := wire.Dial(context.Background(), c.Addr(i), e2e.Timeout)
			e2e.Must(t, err)
			_, err = sub.Do("SUBSCRIBE", "news")
			e2e.Must(t, err)
			e2e.Do(t, other, "PUBLISH", "news", "hello")
			if r, err := sub.Receive(); err != nil || !strings.HasSuffix(string(r.Raw), "news\r\n$5\r\nhello\r\n") {
				t.Errorf("message: %q %v", r.Raw, err)
			}
			sub.Close()
		}
		// Tracked keys are invalidated by writes through any node.
		for i, conn := range conns {
			e2e.Do(t, conn, "HELLO", "3")
			e2e.Do(t, conn, "CLIENT", "TRACKING", "ON")
			e2e.Do(t, conn, "GET", "b")
			e2e.Do(t, conns[(i+1)%len(conns)], "INCR", "b")
			if r, err := conn.Receive(); err != nil || string(r.Raw) != ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nb\r\n" {
				t.Errorf("node %d: %q %v", i, r.Raw, err)
			}
		}
	})
}

// TestPlainNodesClients checks that commands about clients and subscriptions cover all nodes.
func TestPlainNodesClients(t *testing.T) {
	e2e.LongOnly(t)
	t.Parallel()
	c := e2e.StartPlainNodes(t)
	conns := e2e.DialAll(t, c)
	number := func(r wire.Reply) int64 {
		t.Helper()
		n, ok := r.Int()
		if !ok {
			t.Fatalf("%q is no number", r.Raw)
		}
		return n
	}
	ids := map[int64]bool{}
	for i, conn := range conns {
		e2e.Do(t, conn, "CLIENT", "SETNAME", fmt.Sprint("client-", i))
		ids[number(e2e.Do(t, conn, "CLIENT", "ID"))] = true
	}
	if len(ids) != len(conns) {
		t.Errorf("%d clients have %d numbers", len(conns), len(ids))
	}
	for i, conn := range conns {
		list := string(e2e.Do(t, conn, "CLIENT", "LIST").Str)
		for j := range conns {
			if !strings.Contains(list, fmt.Sprintf(" name=client-%d ", j)) {
				t.Errorf("node %d doesn't list client %d:\n%s", i, j, list)
			}
		}
	}

	// Channel and pattern subscribers on two nodes are counted and receive the message.
	subs := e2e.DialAll(t, c)
	for i, what := range [][]string{{"SUBSCRIBE", "news"}, {"PSUBSCRIBE", "n*"}, {"SSUBSCRIBE", "shard"}} {
		_, err := subs[i].Do(what...)
		e2e.Must(t, err)
	}
	for i, conn := range conns {
		if n := number(e2e.Do(t, conn, "PUBLISH", "news", "hello")); n != 2 {
			t.Errorf("PUBLISH at node %d: %d", i, n)
		}
		if n := number(e2e.Do(t, conn, "SPUBLISH", "shard", "hello")); n != 1 {
			t.Errorf("SPUBLISH at node %d: %d", i, n)
		}
		if r := e2e.Do(t, conn, "PUBSUB", "NUMSUB", "news", "none"); string(r.Raw) != "*4\r\n$4\r\nnews\r\n:1\r\n$4\r\nnone\r\n:0\r\n" {
			t.Errorf("PUBSUB NUMSUB at node %d: %q", i, r.Raw)
		}
		if r := e2e.Do(t, conn, "PUBSUB", "CHANNELS"); string(r.Raw) != "*1\r\n$4\r\nnews\r\n" {
			t.Errorf("PUBSUB CHANNELS at node %d: %q", i, r.Raw)
		}
		if n := number(e2e.Do(t, conn, "PUBSUB", "NUMPAT")); n != 1 {
			t.Errorf("PUBSUB NUMPAT at node %d: %d", i, n)
		}
	}
	for i, sub := range subs {
		for range conns {
			if r, err := sub.Receive(); err != nil || !strings.HasSuffix(string(r.Raw), "$5\r\nhello\r\n") {
				t.Errorf("subscriber %d: %q %v", i, r.Raw, err)
			}
		}
	}

	// A client that is blocked on one node is visible from another.
	for i, conn := range conns {
		other := conns[(i+1)%len(conns)]
		id := fmt.Sprint(number(e2e.Do(t, conn, "CLIENT", "ID")))
		conn.Send("BLPOP", "nothing", "0")
		e2e.Must(t, conn.Flush())
		e2e.Eventually(t, "the wait is ended from another node", func() error {
			if n := number(e2e.Do(t, other, "CLIENT", "UNBLOCK", id, "ERROR")); n != 1 {
				return errors.New("it doesn't wait yet")
			}
			return nil
		})
		if r, err := conn.Receive(); err != nil || !strings.HasPrefix(string(r.Str), "UNBLOCKED") {
			t.Errorf("node %d: %q %v", i, r.Raw, err)
		}
	}

	// MONITOR shows what clients of all nodes send.
	monitor := e2e.DialAll(t, c)[0]
	_, err := monitor.Do("MONITOR")
	e2e.Must(t, err)
	for i, conn := range conns {
		e2e.Do(t, conn, "SET", fmt.Sprint("seen-", i), "x")
	}
	left := map[string]bool{"seen-0": true, "seen-1": true, "seen-2": true}
	for len(left) > 0 {
		r, err := monitor.Receive()
		e2e.Must(t, err)
		for key := range left {
			if strings.Contains(string(r.Str), key) {
				delete(left, key)
			}
		}
	}

	// CLIENT KILL reaches the clients of all nodes.
	if n := number(e2e.Do(t, conns[0], "CLIENT", "KILL", "TYPE", "pubsub")); n != int64(len(subs)) {
		t.Errorf("%d subscribers were closed", n)
	}
	for i, sub := range subs {
		if _, err := sub.Receive(); err == nil {
			t.Errorf("subscriber %d is still connected", i)
		}
	}
}

// TestPlainNodesLarge reads replies that exceed the size limit of a peer message, and pipelines
// more commands than one peer link runs at a time. It does so through every node.
func TestPlainNodesLarge(t *testing.T) {
	e2e.LongOnly(t)
	t.Parallel()
	c := e2e.StartPlainNodes(t)
	conns := e2e.DialAll(t, c)
	const size = 40 << 20
	for i, conn := range conns {
		e2e.Do(t, conn, "SETRANGE", "large", fmt.Sprint(size-1), "x")
		for _, command := range [][]string{{"GET", "large"}, {"EVAL", "return redis.call('GET', KEYS[1])", "1", "large"}, {"GETDEL", "large"}} {
			if r := e2e.Do(t, conn, command...); len(r.Str) != size || r.Str[size-1] != 'x' {
				t.Errorf("%s at node %d: %d bytes, %.80q", command[0], i, len(r.Str), r.Raw)
			}
		}
	}
	var wg sync.WaitGroup
	for i := range 900 {
		conn, err := wire.Dial(context.Background(), c.Addr(i%c.Len()), e2e.Timeout)
		e2e.Must(t, err)
		wg.Go(func() {
			defer conn.Close()
			for range 3 {
				if r, err := conn.Do("INCR", "many"); err != nil || r.IsError() {
					t.Errorf("client %d: %q %v", i, r.Str, err)
					return
				}
			}
		})
	}
	wg.Wait()
	if r := e2e.Do(t, conns[0], "GET", "many"); string(r.Str) != "2700" {
		t.Errorf("counted to %s", r.Str)
	}
}

// adopting is a harness.Kind whose first node uses an existing data directory.
type adopting struct {
	harness.Quorate
	dir string
}

func (a adopting) Args(addrs []string, i int, dir string) []string {
	args := a.Quorate.Args(addrs, i, dir)
	if i == 0 {
		args = append(args, "--dir", a.dir)
	}
	return args
}

// TestPlainNodesAdopt restarts a standalone node with data as the first of three. It serves
// immediately, and the others sync while a client keeps writing.
func TestPlainNodesAdopt(t *testing.T) {
	t.Parallel()
	alone := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1})
	for i := range 100 {
		e2e.Reply(t, alone.Addr(0), "SET", fmt.Sprint("old-", i), "x")
	}
	e2e.Must(t, alone.Terminate(0))
	c := harness.New(t, harness.Options{Kind: adopting{harness.Quorate{Plain: true}, alone.Node(0).Dir()}})
	conns := e2e.DialAll(t, c)
	for i := range 50 {
		e2e.Do(t, conns[i%len(conns)], "INCR", "new")
	}
	for i, conn := range conns {
		if r := e2e.Do(t, conn, "DBSIZE"); string(r.Raw) != ":101\r\n" {
			t.Errorf("node %d has %q keys", i, r.Raw)
		}
	}
	e2e.Eventually(t, "all three have the data", func() error {
		info, err := e2e.Ask(c.Addr(0), "INFO", "quorate")
		if err != nil || !strings.Contains(string(info.Str), "cluster_complete:yes") {
			return fmt.Errorf("%s %w", info.Str, err)
		}
		return nil
	})
	// The first node is no longer needed.
	e2e.Must(t, c.Terminate(0))
	if r := e2e.Do(t, conns[1], "GET", "new"); string(r.Raw) != "$2\r\n50\r\n" {
		t.Errorf("after the first node has gone: %q", r.Raw)
	}
}

// TestPlainNodesSurvive stops the leader while clients of all nodes increment counters. Connections
// to the other nodes stay open, commands in flight get accurate replies, and no acknowledged write
// is lost.
func TestPlainNodesSurvive(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartPlainNodes(t)
		leader := func() int {
			for i := range c.Len() {
				if info, err := e2e.Ask(c.Addr(i), "INFO", "quorate"); err == nil && strings.Contains(string(info.Str), "group1:state=leader,serving=true") {
					return i
				}
			}
			return -1
		}
		for _, end := range []func(int) error{c.Terminate, c.Kill} {
			var victim int
			e2e.Eventually(t, "a node leads", func() error {
				if victim = leader(); victim < 0 {
					return errors.New("none does")
				}
				return nil
			})
			var wg sync.WaitGroup
			var stop atomic.Bool
			acked, open := make([]atomic.Int64, 2*c.Len()), make([]int64, 2*c.Len())
			for w := range acked {
				conn, err := wire.Dial(context.Background(), c.Addr(w%c.Len()), e2e.Timeout)
				e2e.Must(t, err)
				_, err = conn.Do("DEL", fmt.Sprint("count", w))
				e2e.Must(t, err)
				wg.Go(func() {
					defer conn.Close()
					for !stop.Load() {
						switch r, err := conn.Do("INCR", fmt.Sprint("count", w)); {
						case err != nil:
							open[w]++
							if w%c.Len() != victim {
								t.Errorf("the connection to node %d, which lives, ended: %v", w%c.Len(), err)
							}
							return
						case e2e.Uncertain(r):
							open[w]++
						case r.IsError():
							t.Errorf("node %d: %s", w%c.Len(), r.Str)
						default:
							acked[w].Add(1)
						}
					}
				})
			}
			all := func(more int64) func() error {
				var before []int64
				for w := range acked {
					before = append(before, acked[w].Load())
				}
				return func() error {
					for w := range acked {
						if w%c.Len() != victim && acked[w].Load() < before[w]+more {
							return fmt.Errorf("client %d has counted to %d", w, acked[w].Load())
						}
					}
					return nil
				}
			}
			e2e.Eventually(t, "all clients count", all(20))
			e2e.Must(t, end(victim))
			e2e.Eventually(t, "clients of the others go on", all(20))
			stop.Store(true)
			wg.Wait()
			for w := range acked {
				n, _ := e2e.Reply(t, c.Addr((victim+1)%c.Len()), "INCRBY", fmt.Sprint("count", w), "0").Int()
				if done := acked[w].Load(); n < done || n > done+open[w] {
					t.Errorf("client %d: %d acknowledged, %d uncertain, the value is %d", w, done, open[w], n)
				}
			}
			e2e.Must(t, c.Restart(victim))
			e2e.Must(t, c.WaitReady(context.Background()))
		}
	})
}
