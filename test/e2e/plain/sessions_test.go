package plain

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

// invalid builds a client-side caching invalidation message.
func invalid(keys ...string) string {
	s := fmt.Sprintf(">2\r\n$10\r\ninvalidate\r\n*%d\r\n", len(keys))
	for _, k := range keys {
		s += fmt.Sprintf("$%d\r\n%s\r\n", len(k), k)
	}
	return s
}

// TestPlainNodesTracking checks that clients of followers receive invalidations at the same points
// as with redis-server.
func TestPlainNodesTracking(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartPlainNodes(t)
		leader := e2e.LeaderOf(t, c)
		tracksAsOne(t, c, (leader+1)%c.Len(), (leader+2)%c.Len())
	})
}

// TestReplicaTracking is like TestPlainNodesTracking, for servers that were joined at runtime.
func TestReplicaTracking(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := harness.New(t, harness.Options{Kind: harness.Quorate{}, Args: []string{"--replica-read-only", "no"}})
		for i := 1; i < c.Len(); i++ {
			e2e.ReplicaOf(t, c.Addr(i), c.Addr(0))
		}
		awaitVoters(t, 3, c.Addrs()...)
		tracksAsOne(t, c, 1, 2)
	})
}

// tracksAsOne tests client tracking on the node with index at. next is another follower.
func tracksAsOne(t *testing.T, c *harness.Cluster, at, next int) {
	t.Helper()
	conn, other := e2e.DialNode(t, c, at), e2e.DialNode(t, c, at)
	same := func(conn *wire.Conn, want string, args ...string) {
		t.Helper()
		if r := e2e.Do(t, conn, args...); string(r.Raw) != want {
			t.Errorf("%v: %q, want %q", args, r.Raw, want)
		}
	}
	e2e.Do(t, conn, "HELLO", "3")

	// The invalidation for a client's own write follows the reply, and NOLOOP suppresses it. Keys
	// that a script reads are tracked.
	same(conn, "+OK\r\n", "CLIENT", "TRACKING", "ON")
	same(conn, "+OK\r\n", "SET", "a", "1")
	same(conn, "$1\r\n1\r\n", "GET", "a")
	same(conn, ":2\r\n", "INCR", "a")
	e2e.ExpectReply(t, conn, "one's own change", invalid("a"))
	same(conn, "$1\r\n2\r\n", "EVAL", "return redis.call('GET', KEYS[1])", "1", "a")
	same(other, ":1\r\n", "DEL", "a")
	e2e.ExpectReply(t, conn, "what a script has read", invalid("a"))
	same(conn, "+OK\r\n", "CLIENT", "TRACKING", "ON", "NOLOOP")
	same(conn, "+OK\r\n", "SET", "a", "1")
	same(conn, "$1\r\n1\r\n", "GET", "a")
	same(conn, ":2\r\n", "INCR", "a")
	same(conn, "+PONG\r\n", "PING")

	// The reply to a blocked command precedes its invalidations, as on the leader.
	same(other, ":1\r\n", "RPUSH", "to", "x")
	same(conn, "+OK\r\n", "CLIENT", "TRACKING", "OFF")
	same(conn, "+OK\r\n", "CLIENT", "TRACKING", "ON")
	same(conn, "*1\r\n$1\r\nx\r\n", "LRANGE", "to", "0", "-1")
	conn.Send("BLMOVE", "from", "to", "LEFT", "LEFT", "0")
	e2e.Must(t, conn.Flush())
	e2e.Eventually(t, "it waits", func() error {
		if info := e2e.Text(t, c.Addr(at), "INFO", "clients"); !strings.Contains(info, "blocked_clients:1\r\n") {
			return errors.New(info)
		}
		return nil
	})
	same(other, ":1\r\n", "RPUSH", "from", "y")
	e2e.ExpectReply(t, conn, "BLMOVE", "$1\r\ny\r\n")
	e2e.ExpectReply(t, conn, "its change", invalid("to"))

	// Test prefixes, and redirection to a client of another node.
	far := e2e.DialNode(t, c, next)
	e2e.Do(t, far, "HELLO", "3")
	id, _ := e2e.Do(t, far, "CLIENT", "ID").Int()
	same(conn, "+OK\r\n", "CLIENT", "TRACKING", "OFF")
	same(conn, "+OK\r\n", "CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "p:", "REDIRECT", fmt.Sprint(id))
	same(other, "+OK\r\n", "MSET", "p:1", "x", "q", "x", "p:2", "x")
	e2e.ExpectReply(t, far, "prefixes elsewhere", invalid("p:1", "p:2"))
	far.Close()
	e2e.Eventually(t, "the client that was notified is gone", func() error {
		e2e.Do(t, other, "SET", "p:1", "y")
		if r := e2e.Do(t, conn, "CLIENT", "TRACKINGINFO"); !strings.Contains(string(r.Raw), "broken_redirect") {
			if strings.HasPrefix(string(r.Raw), ">") {
				return nil // The push message reports the broken redirect.
			}
			return fmt.Errorf("%q", r.Raw)
		}
		return nil
	})
}

// TestPlainNodesSessions puts connections to each node into every session state, and then kills or
// stops the leader.
func TestPlainNodesSessions(t *testing.T) {
	t.Parallel()
	c := e2e.StartPlainNodes(t)
	for round, end := range []struct {
		name        string
		stop, again func(node int) error
	}{
		{"killed", c.Kill, c.Restart},
		{"paused", func(i int) error { e2e.Pause(t, c, i); return nil },
			func(i int) error { e2e.Resume(t, c, i); return nil }},
	} {
		leader := e2e.LeaderOf(t, c)
		key := func(name string) string { return fmt.Sprint(name, round) }
		type client struct{ tx, watch, wait, sub, cache, script *wire.Conn }
		clients := map[int]client{}
		for i := range c.Len() {
			if i == leader {
				continue
			}
			cl := client{e2e.DialNode(t, c, i), e2e.DialNode(t, c, i), e2e.DialNode(t, c, i), e2e.DialNode(t, c, i), e2e.DialNode(t, c, i), e2e.DialNode(t, c, i)}
			clients[i] = cl
			e2e.Do(t, cl.tx, "SELECT", "5")
			e2e.Do(t, cl.tx, "MULTI")
			e2e.Do(t, cl.tx, "INCR", key("tx"))
			e2e.Do(t, cl.watch, "WATCH", key("watched"))
			e2e.Do(t, cl.watch, "MULTI")
			e2e.Do(t, cl.watch, "INCR", key("never"))
			cl.wait.Send("BLPOP", key(fmt.Sprint("queue", i)), "0")
			e2e.Must(t, cl.wait.Flush())
			e2e.Do(t, cl.sub, "SUBSCRIBE", key("news"))
			e2e.Do(t, cl.cache, "HELLO", "3")
			e2e.Do(t, cl.cache, "CLIENT", "TRACKING", "ON")
			e2e.Do(t, cl.cache, "GET", key("cached"))
			cl.script.Send("EVAL", "for i = 1, 3e6 do end return redis.call('INCR', KEYS[1])", "1", key("script"))
			e2e.Must(t, cl.script.Flush())
		}
		e2e.Must(t, end.stop(leader))
		ran := int64(0)
		for i, cl := range clients {
			where := fmt.Sprintf("%s, node %d", end.name, i)
			// Commands that were in flight or blocked on the old leader may have an unknown
			// outcome.
			if r, err := cl.tx.Do("EXEC"); err != nil || !strings.HasPrefix(string(r.Raw), "*1\r\n:") && !e2e.Uncertain(r) {
				t.Errorf("%s: EXEC: %q %v", where, r.Raw, err)
			}
			e2e.Eventually(t, "another node leads", func() error {
				if r := e2e.Do(t, cl.tx, "SET", key("ready"), "x"); r.IsError() {
					return errors.New(string(r.Str))
				}
				return nil
			})
			if r, err := cl.watch.Do("EXEC"); err != nil || string(r.Raw) != "*-1\r\n" {
				t.Errorf("%s: a transaction whose keys nobody has watched all the time: %q %v", where, r.Raw, err)
			}
			e2e.ExpectReply(t, cl.cache, where+": what was cached", ">2\r\n$10\r\ninvalidate\r\n_\r\n")
			switch r, err := cl.script.Receive(); {
			case err != nil:
				t.Errorf("%s: the script's connection ended: %v", where, err)
			case e2e.Uncertain(r):
			case r.IsError():
				t.Errorf("%s: the script: %q", where, r.Raw)
			default:
				ran++
			}
			queue := key(fmt.Sprint("queue", i))
			e2e.Do(t, cl.tx, "SELECT", "0")
			e2e.Do(t, cl.tx, "RPUSH", queue, "x")
			r, err := cl.wait.Receive()
			if err == nil && e2e.Uncertain(r) {
				r, err = cl.wait.Do("BLPOP", queue, "0")
			}
			if want := fmt.Sprintf("*2\r\n$%d\r\n%s\r\n$1\r\nx\r\n", len(queue), queue); err != nil || string(r.Raw) != want {
				t.Errorf("%s: BLPOP: %q %v, want %q", where, r.Raw, err, want)
			}
		}
		for i, cl := range clients {
			e2e.Do(t, cl.tx, "PUBLISH", key("news"), fmt.Sprint(i))
			for j, to := range clients {
				e2e.ExpectReply(t, to.sub, fmt.Sprintf("%s: a message from node %d to node %d", end.name, i, j),
					fmt.Sprintf("*3\r\n$7\r\nmessage\r\n$5\r\n%s\r\n$1\r\n%d\r\n", key("news"), i))
			}
			if n, _ := e2e.Do(t, cl.tx, "INCRBY", key("script"), "0").Int(); n < ran {
				t.Errorf("%s: %d scripts were acknowledged, %d have counted", end.name, ran, n)
			}
		}
		e2e.Must(t, end.again(leader))
		e2e.Must(t, c.WaitReady(context.Background()))
		awaitMessages(t, c, leader)
	}
}

// awaitMessages waits until a node that was away receives the messages of all nodes. Before that,
// it may still learn that it has missed some, and then disconnects even its new subscribers.
func awaitMessages(t *testing.T, c *harness.Cluster, node int) {
	for from := range c.Len() {
		publisher := e2e.DialNode(t, c, from)
		e2e.Eventually(t, "messages arrive again", func() error {
			sub := e2e.DialNode(t, c, node)
			defer sub.Close()
			if _, err := sub.Do("SUBSCRIBE", "back"); err != nil {
				return err
			}
			e2e.Do(t, publisher, "PUBLISH", "back", "x")
			// The reply to PING precedes a message that has not arrived yet.
			r, err := sub.Do("PING")
			if err == nil && !strings.Contains(string(r.Raw), "message") {
				err = fmt.Errorf("no message from node %d: %q", from, r.Raw)
			}
			return err
		})
	}
}

// TestPlainNodesFollowAndStop checks that a change of the replication source is visible to the next
// command on the same node.
func TestPlainNodesFollowAndStop(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartPlainNodes(t)
		leader := e2e.LeaderOf(t, c)
		for i := range c.Len() {
			conn := e2e.DialNode(t, c, (leader+1+i)%c.Len())
			for range 5 {
				for _, words := range [][]string{{"REPLICAOF", "localhost", "1"}, {"REPLICAOF", "NO", "ONE"}, {"SET", "x", "1"}} {
					if r, err := conn.Do(words...); err != nil || string(r.Str) != "OK" {
						t.Fatalf("%q: %q, %v", words, r.Raw, err)
					}
				}
			}
		}
	})
}

// TestPlainNodesHandedOver pushes an element that one blocked client passes on to another. The
// pusher must find it at its final destination, even through a follower. Concurrent writes delay
// the log entry that follows the push.
func TestPlainNodesHandedOver(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartPlainNodes(t)
		leader := e2e.LeaderOf(t, c)
		at := c.Addr((leader + 1) % c.Len())
		ctx, stop := context.WithCancel(t.Context())
		var others sync.WaitGroup
		defer others.Wait()
		defer stop()
		for i := range 16 {
			// Ends with ctx; waited for above.
			others.Go(func() {
				conn, err := wire.Dial(ctx, c.Addr(leader), e2e.Timeout)
				if err != nil {
					return
				}
				defer conn.Close()
				for ctx.Err() == nil {
					if _, err := conn.Do("SET", fmt.Sprint("other:", i), strings.Repeat("x", 10_000)); err != nil {
						return
					}
				}
			})
		}
		conn := e2e.DialNode(t, c, (leader+1)%c.Len())
		for round := range 30 {
			var waiting sync.WaitGroup
			for n, lists := range [][2]string{{"there", "back"}, {"back", "there"}} {
				waiting.Go(func() {
					if r, err := e2e.Ask(at, "BRPOPLPUSH", lists[0], lists[1], "0"); err != nil || string(r.Str) != "x" {
						t.Errorf("round %d: BRPOPLPUSH: %q, %v", round, r.Raw, err)
					}
				})
				e2e.Eventually(t, "the client waits", func() error {
					if info := e2e.Text(t, at, "INFO", "clients"); !strings.Contains(info, fmt.Sprintf("blocked_clients:%d\r\n", n+1)) {
						return errors.New(info)
					}
					return nil
				})
			}
			e2e.Do(t, conn, "RPUSH", "there", "x")
			there, back := e2e.Do(t, conn, "LLEN", "there"), e2e.Do(t, conn, "LLEN", "back")
			waiting.Wait()
			if string(there.Raw) != ":1\r\n" || string(back.Raw) != ":0\r\n" {
				t.Fatalf("round %d: %q and %q", round, there.Raw, back.Raw)
			}
			e2e.Do(t, conn, "DEL", "there")
		}
	})
}
