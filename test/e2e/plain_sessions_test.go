package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// leaderOf returns the plain node that leads.
func leaderOf(t *testing.T, c *harness.Cluster) (leader int) {
	t.Helper()
	eventually(t, "a node leads", func() error {
		for i := range c.Len() {
			if info, err := ask(c.Addr(i), "INFO", "quorate"); err == nil && strings.Contains(string(info.Str), "group1:state=leader,serving=true") {
				leader = i
				return nil
			}
		}
		return errors.New("none does")
	})
	return leader
}

// dialed returns a new connection to a node.
func dialed(t *testing.T, c *harness.Cluster, node int) *wire.Conn {
	t.Helper()
	conn, err := wire.Dial(context.Background(), c.Addr(node), patience)
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// receives reads the next message or reply and compares it.
func receives(t *testing.T, conn *wire.Conn, what, want string) {
	t.Helper()
	if r, err := conn.Receive(); err != nil || string(r.Raw) != want {
		t.Errorf("%s: %q %v, want %q", what, r.Raw, err, want)
	}
}

// invalid is the message to a client about keys that it must not use any more.
func invalid(keys ...string) string {
	s := fmt.Sprintf(">2\r\n$10\r\ninvalidate\r\n*%d\r\n", len(keys))
	for _, k := range keys {
		s += fmt.Sprintf("$%d\r\n%s\r\n", len(k), k)
	}
	return s
}

// TestPlainNodesTracking has clients of nodes that don't lead cache keys: each message comes where redis-server sends it.
func TestPlainNodesTracking(t *testing.T) {
	t.Parallel()
	c := startTogether(t)
	leader := leaderOf(t, c)
	tracksAsOne(t, c, (leader+1)%c.Len(), (leader+2)%c.Len())
}

// TestReplicaTracking: so it is on servers that have become one while they ran.
func TestReplicaTracking(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Kind: harness.Quorate{}, Args: []string{"--replica-read-only", "no"}})
	for i := 1; i < c.Len(); i++ {
		attach(t, c.Addr(i), c.Addr(0))
	}
	awaitVoters(t, 3, c.Addrs()...)
	tracksAsOne(t, c, 1, 2)
}

// tracksAsOne has clients of the node at cache keys; next is another one that doesn't lead.
func tracksAsOne(t *testing.T, c *harness.Cluster, at, next int) {
	t.Helper()
	conn, other := dialed(t, c, at), dialed(t, c, at)
	same := func(conn *wire.Conn, want string, args ...string) {
		t.Helper()
		if r := say(t, conn, args...); string(r.Raw) != want {
			t.Errorf("%v: %q, want %q", args, r.Raw, want)
		}
	}
	say(t, conn, "HELLO", "3")

	// One's own change comes behind its reply, and not at all with NOLOOP; a script's read counts.
	same(conn, "+OK\r\n", "CLIENT", "TRACKING", "ON")
	same(conn, "+OK\r\n", "SET", "a", "1")
	same(conn, "$1\r\n1\r\n", "GET", "a")
	same(conn, ":2\r\n", "INCR", "a")
	receives(t, conn, "one's own change", invalid("a"))
	same(conn, "$1\r\n2\r\n", "EVAL", "return redis.call('GET', KEYS[1])", "1", "a")
	same(other, ":1\r\n", "DEL", "a")
	receives(t, conn, "what a script has read", invalid("a"))
	same(conn, "+OK\r\n", "CLIENT", "TRACKING", "ON", "NOLOOP")
	same(conn, "+OK\r\n", "SET", "a", "1")
	same(conn, "$1\r\n1\r\n", "GET", "a")
	same(conn, ":2\r\n", "INCR", "a")
	same(conn, "+PONG\r\n", "PING")

	// A blocked command has its reply before what it has changed, as it would at the leader.
	same(other, ":1\r\n", "RPUSH", "to", "x")
	same(conn, "+OK\r\n", "CLIENT", "TRACKING", "OFF")
	same(conn, "+OK\r\n", "CLIENT", "TRACKING", "ON")
	same(conn, "*1\r\n$1\r\nx\r\n", "LRANGE", "to", "0", "-1")
	conn.Send("BLMOVE", "from", "to", "LEFT", "LEFT", "0")
	must(t, conn.Flush())
	eventually(t, "it waits", func() error {
		if info := text(t, c.Addr(at), "INFO", "clients"); !strings.Contains(info, "blocked_clients:1\r\n") {
			return errors.New(info)
		}
		return nil
	})
	same(other, ":1\r\n", "RPUSH", "from", "y")
	receives(t, conn, "BLMOVE", "$1\r\ny\r\n")
	receives(t, conn, "its change", invalid("to"))

	// Prefixes, and a client of another node that is notified instead.
	far := dialed(t, c, next)
	say(t, far, "HELLO", "3")
	id, _ := say(t, far, "CLIENT", "ID").Int()
	same(conn, "+OK\r\n", "CLIENT", "TRACKING", "OFF")
	same(conn, "+OK\r\n", "CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "p:", "REDIRECT", fmt.Sprint(id))
	same(other, "+OK\r\n", "MSET", "p:1", "x", "q", "x", "p:2", "x")
	receives(t, far, "prefixes elsewhere", invalid("p:1", "p:2"))
	far.Close()
	eventually(t, "the client that was notified is gone", func() error {
		say(t, other, "SET", "p:1", "y")
		if r := say(t, conn, "CLIENT", "TRACKINGINFO"); !strings.Contains(string(r.Raw), "broken_redirect") {
			if strings.HasPrefix(string(r.Raw), ">") {
				return nil // the message that says so
			}
			return fmt.Errorf("%q", r.Raw)
		}
		return nil
	})
}

// TestPlainNodesSessions has one connection at each node in the middle of everything that a session can be in, and ends
// or stops the node that leads.
func TestPlainNodesSessions(t *testing.T) {
	t.Parallel()
	c := startTogether(t)
	for round, end := range []struct {
		name        string
		stop, again func(node int) error
	}{
		{"killed", c.Kill, c.Restart},
		{"paused", func(i int) error { pause(t, c, i); return nil },
			func(i int) error { resume(t, c, i); return nil }},
	} {
		leader := leaderOf(t, c)
		key := func(name string) string { return fmt.Sprint(name, round) }
		type client struct{ tx, watch, wait, sub, cache, script *wire.Conn }
		clients := map[int]client{}
		for i := range c.Len() {
			if i == leader {
				continue
			}
			cl := client{dialed(t, c, i), dialed(t, c, i), dialed(t, c, i), dialed(t, c, i), dialed(t, c, i), dialed(t, c, i)}
			clients[i] = cl
			say(t, cl.tx, "SELECT", "5")
			say(t, cl.tx, "MULTI")
			say(t, cl.tx, "INCR", key("tx"))
			say(t, cl.watch, "WATCH", key("watched"))
			say(t, cl.watch, "MULTI")
			say(t, cl.watch, "INCR", key("never"))
			cl.wait.Send("BLPOP", key(fmt.Sprint("queue", i)), "0")
			must(t, cl.wait.Flush())
			say(t, cl.sub, "SUBSCRIBE", key("news"))
			say(t, cl.cache, "HELLO", "3")
			say(t, cl.cache, "CLIENT", "TRACKING", "ON")
			say(t, cl.cache, "GET", key("cached"))
			cl.script.Send("EVAL", "for i = 1, 3e6 do end return redis.call('INCR', KEYS[1])", "1", key("script"))
			must(t, cl.script.Flush())
		}
		must(t, end.stop(leader))
		ran := int64(0)
		for i, cl := range clients {
			where := fmt.Sprintf("%s, node %d", end.name, i)
			// What was sent to the leader, or waited there, when it went may have an unknown outcome.
			if r, err := cl.tx.Do("EXEC"); err != nil || !strings.HasPrefix(string(r.Raw), "*1\r\n:") && !uncertain(r) {
				t.Errorf("%s: EXEC: %q %v", where, r.Raw, err)
			}
			eventually(t, "another node leads", func() error {
				if r := say(t, cl.tx, "SET", key("ready"), "x"); r.IsError() {
					return errors.New(string(r.Str))
				}
				return nil
			})
			if r, err := cl.watch.Do("EXEC"); err != nil || string(r.Raw) != "*-1\r\n" {
				t.Errorf("%s: a transaction whose keys nobody has watched all the time: %q %v", where, r.Raw, err)
			}
			receives(t, cl.cache, where+": what was cached", ">2\r\n$10\r\ninvalidate\r\n_\r\n")
			switch r, err := cl.script.Receive(); {
			case err != nil:
				t.Errorf("%s: the script's connection ended: %v", where, err)
			case uncertain(r):
			case r.IsError():
				t.Errorf("%s: the script: %q", where, r.Raw)
			default:
				ran++
			}
			queue := key(fmt.Sprint("queue", i))
			say(t, cl.tx, "SELECT", "0")
			say(t, cl.tx, "RPUSH", queue, "x")
			r, err := cl.wait.Receive()
			if err == nil && uncertain(r) {
				r, err = cl.wait.Do("BLPOP", queue, "0")
			}
			if want := fmt.Sprintf("*2\r\n$%d\r\n%s\r\n$1\r\nx\r\n", len(queue), queue); err != nil || string(r.Raw) != want {
				t.Errorf("%s: BLPOP: %q %v, want %q", where, r.Raw, err, want)
			}
		}
		for i, cl := range clients {
			say(t, cl.tx, "PUBLISH", key("news"), fmt.Sprint(i))
			for j, to := range clients {
				receives(t, to.sub, fmt.Sprintf("%s: a message from node %d to node %d", end.name, i, j),
					fmt.Sprintf("*3\r\n$7\r\nmessage\r\n$5\r\n%s\r\n$1\r\n%d\r\n", key("news"), i))
			}
			if n, _ := say(t, cl.tx, "INCRBY", key("script"), "0").Int(); n < ran {
				t.Errorf("%s: %d scripts were acknowledged, %d have counted", end.name, ran, n)
			}
		}
		must(t, end.again(leader))
		must(t, c.WaitReady(context.Background()))
	}
}

// TestPlainNodesFollowAndStop: what one command has changed about whom the servers follow, the next one at the same node knows.
func TestPlainNodesFollowAndStop(t *testing.T) {
	t.Parallel()
	c := startTogether(t)
	leader := leaderOf(t, c)
	for i := range c.Len() {
		conn := dialed(t, c, (leader+1+i)%c.Len())
		for range 5 {
			for _, words := range [][]string{{"REPLICAOF", "localhost", "1"}, {"REPLICAOF", "NO", "ONE"}, {"SET", "x", "1"}} {
				if r, err := conn.Do(words...); err != nil || string(r.Str) != "OK" {
					t.Fatalf("%q: %q, %v", words, r.Raw, err)
				}
			}
		}
	}
}

// TestPlainNodesHandedOver: an element that somebody waited for, and gave to another one who waited, is found where it has ended by who
// pushed it, also at a node that doesn't lead. Other writes make the entry behind the push take a moment.
func TestPlainNodesHandedOver(t *testing.T) {
	t.Parallel()
	c := startTogether(t)
	leader := leaderOf(t, c)
	at := c.Addr((leader + 1) % c.Len())
	ctx, stop := context.WithCancel(t.Context())
	var others sync.WaitGroup
	defer others.Wait()
	defer stop()
	for i := range 16 {
		// Ends with ctx; waited for above.
		others.Go(func() {
			conn, err := wire.Dial(ctx, c.Addr(leader), patience)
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
	conn := dialed(t, c, (leader+1)%c.Len())
	for round := range 30 {
		var waiting sync.WaitGroup
		for n, lists := range [][2]string{{"there", "back"}, {"back", "there"}} {
			waiting.Go(func() {
				if r, err := ask(at, "BRPOPLPUSH", lists[0], lists[1], "0"); err != nil || string(r.Str) != "x" {
					t.Errorf("round %d: BRPOPLPUSH: %q, %v", round, r.Raw, err)
				}
			})
			eventually(t, "the client waits", func() error {
				if info := text(t, at, "INFO", "clients"); !strings.Contains(info, fmt.Sprintf("blocked_clients:%d\r\n", n+1)) {
					return errors.New(info)
				}
				return nil
			})
		}
		say(t, conn, "RPUSH", "there", "x")
		there, back := say(t, conn, "LLEN", "there"), say(t, conn, "LLEN", "back")
		waiting.Wait()
		if string(there.Raw) != ":1\r\n" || string(back.Raw) != ":0\r\n" {
			t.Fatalf("round %d: %q and %q", round, there.Raw, back.Raw)
		}
		say(t, conn, "DEL", "there")
	}
}
