package compat

import (
	"context"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/seeds"
	"github.com/quorate/quorate/test/wire"
)

var debugArgs = []string{"--enable-debug-command", "yes"}

// TestReplica attaches a stock redis-server to the server under test with
// REPLICAOF, runs commands of all families, and compares the digests.
func TestReplica(t *testing.T) {
	addr := *addrFlag
	if addr == "" {
		addr = harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1, Args: debugArgs}).Addr(0)
	}
	redis := startRedis(t, debugArgs...)
	ctx := t.Context()
	source, replica := dial(ctx, t, addr), dial(ctx, t, redis)
	seed := *seedFlag
	if seed == 0 {
		seed = seeds.New(t) % 1e9
	}
	total := 0
	for ; total < *countFlag; seed++ {
		must(t, source, "FLUSHALL")
		g, err := NewGenerator(seed, split(*familiesFlag), split(*skipFlag))
		if err != nil {
			t.Fatal(err)
		}
		steps := g.Steps(min(*chunkFlag, *countFlag-total))
		total += len(steps)
		steps = slices.DeleteFunc(steps, setsZsetEncoding)
		// The first half is in the file of every second chunk, the rest comes as effects.
		half := len(steps) / 2
		if seed%2 == 0 {
			must(t, replica, "REPLICAOF", "NO", "ONE")
			send(ctx, t, addr, steps[:half])
			follow(t, replica, addr)
			send(ctx, t, addr, steps[half:])
		} else {
			follow(t, replica, addr)
			send(ctx, t, addr, steps)
		}
		caughtUp(t, source, replica)
		if must(t, source, "DEBUG", "DIGEST") == must(t, replica, "DEBUG", "DIGEST") {
			continue
		}
		t.Errorf("seed %d: the replica differs (again with: -seed %d -n %d -chunk %d)\n%s",
			seed, seed, *chunkFlag, *chunkFlag, differing(t, source, replica, steps))
		return
	}
	t.Logf("%d commands", total)
}

// setsZsetEncoding reports whether a step may change when a sorted set becomes a
// skiplist: CONFIG doesn't go to replicas, and a listpack turns the score -0 into 0
// where a skiplist keeps it, so the replica would differ, as one of redis-server does.
func setsZsetEncoding(s Step) bool {
	return s.name() == "CONFIG" && slices.ContainsFunc(s.Args, func(a string) bool {
		return strings.HasPrefix(strings.ToLower(a), "zset-max-")
	})
}

func dial(ctx context.Context, t *testing.T, addr string) *wire.Conn {
	t.Helper()
	c, err := wire.Dial(ctx, addr, 10*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func must(t *testing.T, c *wire.Conn, args ...string) string {
	t.Helper()
	r, err := c.Do(args...)
	if err != nil || r.IsError() {
		flaky.FatalIfLate(t, err)
		t.Fatalf("%q: %s %v", args, r.Str, err)
	}
	return string(r.Raw)
}

// send runs the steps on the server at addr, whatever it replies.
func send(ctx context.Context, t *testing.T, addr string, steps []Step) {
	t.Helper()
	var conns [connections]*wire.Conn
	for i := range conns {
		conns[i] = dial(ctx, t, addr)
		defer conns[i].Close()
	}
	must(t, conns[1], "HELLO", "3")
	for _, s := range steps {
		if s.Pause > 0 {
			continue
		}
		if _, err := conns[s.Conn].Do(s.Args...); err != nil {
			t.Fatalf("%s: %v", s, err)
		}
	}
}

func follow(t *testing.T, replica *wire.Conn, addr string) {
	t.Helper()
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		t.Fatal(err)
	}
	must(t, replica, "REPLICAOF", host, port)
	eventually(t, "the link is up", func() bool {
		return strings.Contains(must(t, replica, "INFO", "replication"), "master_link_status:up")
	})
}

func caughtUp(t *testing.T, source, replica *wire.Conn) {
	t.Helper()
	must(t, source, "SET", "the-last-effect", "1")
	eventually(t, "the replica has everything", func() bool {
		return field(must(t, source, "INFO", "replication"), "master_repl_offset") == field(must(t, replica, "INFO", "replication"), "slave_repl_offset")
	})
}

func field(info, name string) string {
	_, rest, _ := strings.Cut(info, "\r\n"+name+":")
	value, _, _ := strings.Cut(rest, "\r\n")
	return value
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	poll.True(t, 30*time.Second, what, holds)
}

// differing names the keys in which the two differ, and the steps that name them.
func differing(t *testing.T, source, replica *wire.Conn, steps []Step) string {
	t.Helper()
	var b strings.Builder
	for db := range databases {
		both := []*wire.Conn{source, replica}
		var keys []string
		for _, c := range both {
			must(t, c, "SELECT", strconv.Itoa(db))
			r, err := c.Do("KEYS", "*")
			if err != nil {
				t.Fatal(err)
			}
			keys = append(keys, r.Strings()...)
		}
		slices.Sort(keys)
		for _, k := range slices.Compact(keys) {
			digest := func(c *wire.Conn) string {
				value, err := c.Do("DEBUG", "DIGEST-VALUE", k)
				if err != nil || len(value.Elems) != 1 {
					t.Fatalf("DEBUG DIGEST-VALUE %s: %s %v", k, value.Raw, err)
				}
				return string(value.Elems[0].Str) + must(t, c, "TYPE", k) + must(t, c, "PEXPIRETIME", k)
			}
			if a, r := digest(source), digest(replica); a != r {
				b.WriteString("database " + strconv.Itoa(db) + " key " + quote(k) + ": " + quote(a) + " here, " + quote(r) + " there\n")
				for _, c := range both {
					b.WriteString("    " + content(t, c, k) + "\n")
				}
				for _, s := range steps {
					if slices.Contains(s.Args, k) || s.name() == "MULTI" || s.name() == "EXEC" {
						b.WriteString("    " + s.String() + "\n")
					}
				}
			}
		}
	}
	return b.String()
}

// content is the value at a key as its type's command prints it.
func content(t *testing.T, c *wire.Conn, k string) string {
	t.Helper()
	switch must(t, c, "TYPE", k) {
	case "+list\r\n":
		return quote(must(t, c, "LRANGE", k, "0", "-1"))
	case "+set\r\n":
		return quote(must(t, c, "SMEMBERS", k))
	case "+zset\r\n":
		return quote(must(t, c, "ZRANGE", k, "0", "-1", "WITHSCORES"))
	case "+hash\r\n":
		return quote(must(t, c, "HGETALL", k))
	case "+stream\r\n":
		return quote(must(t, c, "XRANGE", k, "-", "+"))
	case "+none\r\n":
		return "none"
	default:
		return quote(must(t, c, "DUMP", k))
	}
}
