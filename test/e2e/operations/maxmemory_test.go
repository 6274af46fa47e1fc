package operations

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/seeds"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

// pipeline sends commands in one go and returns their replies.
func pipeline(t *testing.T, c *wire.Conn, commands [][]string) []wire.Reply {
	t.Helper()
	for _, args := range commands {
		c.Send(args...)
	}
	e2e.Must(t, c.Flush())
	out := make([]wire.Reply, len(commands))
	for i := range out {
		r, err := c.Receive()
		e2e.Must(t, err)
		out[i] = r
	}
	return out
}

func connect(t *testing.T, addr string) *wire.Conn {
	t.Helper()
	c, err := wire.Dial(context.Background(), addr, e2e.ReplyTimeout)
	e2e.Must(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

const oom = "OOM command not allowed when used memory > 'maxmemory'."

// TestMaxmemoryPolicies writes far more than maxmemory under each policy. used_memory stays below
// the limit, and only eligible keys are evicted.
func TestMaxmemoryPolicies(t *testing.T) {
	t.Parallel()
	c := e2e.StartStandalone(t, "--appendfsync", "no")
	addr := c.Addr(0)
	conn := connect(t, addr)
	const room, keep = 600 << 10, 50
	for _, policy := range []string{"allkeys-lru", "allkeys-lfu", "allkeys-random",
		"volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl", "noeviction"} {
		t.Run(policy, func(t *testing.T) {
			e2e.Text(t, addr, "CONFIG", "SET", "maxmemory", "0")
			e2e.Text(t, addr, "FLUSHALL")
			e2e.Text(t, addr, "CONFIG", "RESETSTAT")
			limit := e2e.InfoNumber(t, addr, "memory", "used_memory") + room
			e2e.Text(t, addr, "CONFIG", "SET", "maxmemory-policy", policy, "maxmemory", fmt.Sprint(limit))
			for i := range keep {
				e2e.Text(t, addr, "SET", fmt.Sprint("kept:", i), "x")
			}
			refused := 0
			for batch := range 40 {
				var commands [][]string
				for i := range 100 {
					key := fmt.Sprintf("{%s}:%d:%d", policy, batch, i)
					switch {
					case i%10 == 0:
						commands = append(commands, []string{"RPUSH", key, strings.Repeat("y", 300)}, []string{"EXPIRE", key, "1000"})
					default:
						commands = append(commands, []string{"SETEX", key, fmt.Sprint(1000 + batch), strings.Repeat("y", 300)})
					}
				}
				if batch%4 == 3 { // Send some commands without pipelining.
					for i, args := range commands {
						if r, err := e2e.Ask(addr, args...); i < 10 && err != nil && !strings.Contains(err.Error(), oom) {
							t.Fatalf("%q: %s %v", args, r.Raw, err)
						}
					}
				} else {
					for _, r := range pipeline(t, conn, commands) {
						if r.IsError() {
							if string(r.Str) != oom {
								t.Fatalf("%s", r.Raw)
							}
							refused++
						}
					}
				}
				if used := e2e.InfoNumber(t, addr, "memory", "used_memory"); used > limit+4096 {
					t.Fatalf("batch %d: %d bytes are used, %d over the limit", batch, used, used-limit)
				}
			}
			evicted := e2e.InfoNumber(t, addr, "stats", "evicted_keys")
			if (policy == "noeviction") != (refused > 0) || (policy == "noeviction") != (evicted == 0) {
				t.Errorf("%d writes were refused, %d keys evicted", refused, evicted)
			}
			if !strings.HasPrefix(policy, "allkeys") {
				for i := range keep {
					if got := e2e.Text(t, addr, "GET", fmt.Sprint("kept:", i)); got != "x" {
						t.Fatalf("a key without expiry is gone: %q", got)
					}
				}
			}
		})
	}
}

// TestNoEviction checks that commands that need memory are refused on their own, in transactions
// and when queued. Other commands succeed, and deleting keys frees memory.
func TestNoEviction(t *testing.T) {
	c := e2e.StartStandalone(t, "--appendfsync", "no")
	addr := c.Addr(0)
	conn := connect(t, addr)
	say := func(want string, args ...string) {
		t.Helper()
		r, err := conn.Do(args...)
		e2e.Must(t, err)
		if got := strings.TrimSuffix(string(r.Raw), "\r\n"); got != want {
			t.Errorf("%q: got %q, want %q", args, got, want)
		}
	}
	say("+OK", "SET", "big", strings.Repeat("x", 100000))
	say("+OK", "SET", "k", "v")
	say("+OK", "MULTI")
	say("+QUEUED", "SET", "k", "w")
	e2e.Text(t, addr, "CONFIG", "SET", "maxmemory", fmt.Sprint(e2e.InfoNumber(t, addr, "memory", "used_memory")-10))
	say("-EXECABORT Transaction discarded because of: "+oom, "EXEC")
	say("-"+oom, "SET", "k", "w")
	say("-"+oom, "LPUSH", "l", "w")
	say("-"+oom, "BLMOVE", "l", "m", "LEFT", "LEFT", "0.01")
	say("-"+oom, "BRPOPLPUSH", "l", "m", "0.01")
	say("-"+oom, "LEASE", "ACQUIRE", "k", "holder", "10000", "WAIT", "10")
	say("*-1", "BLPOP", "l", "0.01")
	say("$1\r\nv", "GET", "k")
	say(":1", "EXPIRE", "k", "1000")
	say("+OK", "MULTI")
	say("-"+oom, "SET", "k", "w")
	say("-EXECABORT Transaction discarded because of previous errors.", "EXEC")
	say("+OK", "MULTI")
	say("-"+oom, "PING")
	say("+OK", "DISCARD")
	replies := pipeline(t, conn, [][]string{{"SET", "k", "w"}, {"DEL", "big"}, {"SET", "k", "w"}})
	for i, want := range []string{"-" + oom, ":1", "+OK"} {
		if got := strings.TrimSuffix(string(replies[i].Raw), "\r\n"); got != want {
			t.Errorf("reply %d is %q, want %q", i, got, want)
		}
	}
	say("$1\r\nw", "GET", "k")
}

// TestShrinkMaxmemory checks that lowering maxmemory evicts keys without waiting for a write.
func TestShrinkMaxmemory(t *testing.T) {
	c := e2e.StartStandalone(t, "--appendfsync", "no", "--maxmemory-policy", "allkeys-lru")
	addr := c.Addr(0)
	conn := connect(t, addr)
	var commands [][]string
	for i := range 20000 {
		commands = append(commands, []string{"SET", fmt.Sprint("key:", i), strings.Repeat("x", 100)})
	}
	pipeline(t, conn, commands)
	used := e2e.InfoNumber(t, addr, "memory", "used_memory")
	limit := 1<<20 + (used-1<<20)/4
	e2e.Text(t, addr, "CONFIG", "SET", "maxmemory", fmt.Sprint(limit))
	e2e.Eventually(t, "used_memory is below maxmemory", func() error {
		if now := e2e.InfoNumber(t, addr, "memory", "used_memory"); now > limit {
			return fmt.Errorf("%d of %d", now, limit)
		}
		return nil
	})
	if n := e2e.InfoNumber(t, addr, "stats", "evicted_keys"); n < 14000 || n > 16000 {
		t.Errorf("%d keys were evicted of 20000", n)
	}
}

// TestEvictionKeepsReplicasEqual checks that replicas evict the same keys as their three leaders
// under a heavy mixed load.
func TestEvictionKeepsReplicasEqual(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		const limit = 3 * 1500000 // per node with three shards, which use 3 MiB when empty
		c := e2e.StartCluster(t, "--appendfsync", "no", "--maxmemory-policy", "allkeys-lru", "--maxmemory", fmt.Sprint(limit))
		seed := seeds.New(t)
		r := rand.New(rand.NewPCG(seed, 1))
		all := e2e.Shards(t, c)
		conns := make([]*wire.Conn, len(all))
		for i := range all {
			conns[i] = connect(t, c.Addr(all[i].Node))
		}
		for batch := range e2e.Scaled(150, 90) {
			h := all[batch%len(all)]
			var commands [][]string
			for i := range 80 {
				kind := r.IntN(6)
				key := h.Key(fmt.Sprint("k", min(kind, 4)), r.IntN(3000))
				value := strings.Repeat("v", r.IntN(1000))
				commands = append(commands, [][]string{{"HSET", key, fmt.Sprint(i), value}, {"ZADD", key, fmt.Sprint(i), value},
					{"SADD", key, value}, {"RPUSH", key, value}, {"SET", key, value}, {"GET", key}}[kind])
			}
			e2e.Eventually(t, "a batch is taken", func() (err error) {
				for _, r := range pipeline(t, conns[batch%len(all)], commands) {
					if r.IsError() && !e2e.Transient(r) && !e2e.Uncertain(r) {
						t.Fatalf("%s", r.Raw)
					} else if r.IsError() {
						err = errors.New(string(r.Str))
					}
				}
				return err
			})
		}
		for i := range c.Len() {
			e2e.Eventually(t, "the node is below maxmemory", func() error {
				if used := e2e.InfoNumber(t, c.Addr(i), "memory", "used_memory"); used > limit {
					return fmt.Errorf("%d bytes", used)
				}
				return nil
			})
		}
		e2e.AwaitEqualReplicas(t, c)
		for i := range c.Len() {
			if e2e.InfoNumber(t, c.Addr(i), "stats", "evicted_keys") == 0 {
				t.Errorf("node %d has evicted nothing", i)
			}
		}
		// A node's report of excess memory may still be pending.
		e2e.Eventually(t, "all replicas take the same", func() error {
			groups, err := e2e.GroupInfo(c.Addr(0))
			for i := range c.Len() {
				other, oerr := e2e.GroupInfo(c.Addr(i))
				err = errors.Join(err, oerr)
				for name, g := range groups {
					if name != "group0" && other[name]["used_memory"] != g["used_memory"] {
						err = errors.Join(err, fmt.Errorf("%s takes %s on node 0 and %s on node %d", name, g["used_memory"], other[name]["used_memory"], i))
					}
				}
			}
			return err
		})
	})
}
