package travel

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/compat/conversation/mixed"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// These tests follow the table under "Atomic restores" in docs/backup.md.

// mark writes a small data set. In each shard, one key has the name as its value, and another key
// exists only in the data set of that name.
func (s server) mark(t *testing.T, name string) server {
	t.Helper()
	for _, tag := range tags {
		s.do(t, fmt.Sprintf("MSET %sk %s %[1]s%[2]s 1", tag, name))
	}
	return s
}

// has returns an error unless the server has all of the data set "old" or "new", and nothing of
// the other.
func (s server) has(name string) error {
	args, want := []string{"MGET"}, []string{}
	for _, tag := range tags {
		args = append(args, tag+"k", tag+name, tag+map[string]string{"old": "new", "new": "old"}[name])
		want = append(want, name, "1", "")
	}
	r, err := e2e.AskWithRetry(s.addr, args...)
	if err == nil && !slices.Equal(r.Strings(), want) {
		err = fmt.Errorf("got %q, want %q", r.Strings(), want)
	}
	return err
}

func (s server) await(t *testing.T, name string) {
	t.Helper()
	e2e.Eventually(t, "the server has the "+name+" data", func() error { return s.has(name) })
}

// expect checks the last reply to commands.
func (s server) expect(t *testing.T, want string, lines ...string) {
	t.Helper()
	if got := flatten(s.do(t, lines...)); got != want {
		t.Errorf("%q: got %q, want %q", lines, got, want)
	}
}

// connect returns a new connection that has run the given commands.
func (s server) connect(t *testing.T, lines ...string) *wire.Conn {
	t.Helper()
	conn := e2e.Dial(t, s.addr, e2e.Timeout)
	run(t, conn, lines...)
	return conn
}

// TestSwitchForClients uses three nodes, so that most clients are not at their shard's primary.
func TestSwitchForClients(t *testing.T) {
	from := start(t, 1).mark(t, "new")
	from.do(t, "RPUSH {a}list x", "ZADD {b}zset 1 x", "XADD {c}stream 1-1 f x")
	backupToken := from.advanceToken(t, "{a}")
	backup := from.backup(t, "new")
	c := startNodes(t, 4, append([]string{"--notify-keyspace-events", "EA"}, harness.Patient...)...)
	nodes := []server{{addr: c.Addr(0)}, {addr: c.Addr(1)}, {addr: c.Addr(2)}}
	s := nodes[0]

	t.Run("watch", func(t *testing.T) {
		s.mark(t, "old")
		watchers := map[string]*wire.Conn{}
		for i, tag := range tags {
			for j, name := range []string{"k", "old", "new", "missing"} {
				watchers[tag+name] = nodes[(i+j)%3].connect(t, "WATCH "+tag+name)
			}
		}
		s.restore(t, backup)
		for key, conn := range watchers {
			if r := run(t, conn, "MULTI", "SET "+key+" late", "EXEC"); !r.Null {
				t.Errorf("the transaction that watched %s got %q", key, r.Raw)
			}
		}
		e2e.Must(t, s.has("new"))
	})
	t.Run("tracking", func(t *testing.T) {
		var caches []*wire.Conn
		for _, node := range nodes {
			caches = append(caches, node.connect(t, "HELLO 3", "CLIENT TRACKING ON", "GET {d}missing"),
				node.connect(t, "HELLO 3", "CLIENT TRACKING ON BCAST"))
		}
		s.restore(t, backup)
		for _, conn := range caches {
			e2e.ExpectReply(t, conn, "the invalidation of all keys", ">2\r\n$10\r\ninvalidate\r\n_\r\n")
		}
	})
	t.Run("events", func(t *testing.T) {
		conn := s.connect(t, "PSUBSCRIBE __keyevent@*")
		s.restore(t, backup)
		for _, tag := range tags {
			s.do(t, "SET "+tag+"after 1")
			if r, err := conn.Receive(); err != nil || !slices.Contains(r.Strings(), tag+"after") {
				t.Fatalf("got %q, %v, want the event for %safter", r.Raw, err, tag)
			}
		}
	})
	t.Run("blocked", func(t *testing.T) {
		s.do(t, "FLUSHALL")
		var conns []*wire.Conn
		for i, line := range []string{"BLPOP {d}missing {a}list 0", "BZPOPMIN {b}zset 0", "XREAD BLOCK 0 STREAMS {c}stream 0"} {
			conns = append(conns, nodes[i].connect(t))
			conns[i].Send(strings.Fields(line)...)
			e2e.Must(t, conns[i].Flush())
			nodes[i].awaitInfo(t, "clients", "\nblocked_clients:1")
		}
		s.restore(t, backup)
		for i, want := range []string{"[{a}list x]", "[{b}zset x 1]", "[[{c}stream [[1-1 [f x]]]]]"} {
			if r, err := conns[i].Receive(); err != nil || flatten(r) != want {
				t.Errorf("got %q, %v, want %s", r.Raw, err, want)
			}
		}
		s.expect(t, "0", "EXISTS {a}list {b}zset")
	})
	t.Run("leases", func(t *testing.T) {
		s.advanceToken(t, "{b}")
		// The backup has ordinary keys with the same names and values.
		token, _ := s.do(t, "FLUSHALL", "LEASE ACQUIRE {b}k new 3600000").Int()
		s.do(t, fmt.Sprint("FENCE {b}k ", token, " ATTACH MSET {b}new 1 {b}old 1"))
		s.restore(t, backup)
		for _, format := range []string{"LEASE RENEW {b}k %d", "FENCE {b}k %d DEL {b}new"} {
			_, err := e2e.AskWithRetry(s.addr, strings.Fields(fmt.Sprintf(format, token))...)
			if err == nil || !strings.Contains(err.Error(), "LEASELOST") {
				t.Errorf("%s: got %v, want LEASELOST", format, err)
			}
		}
		s.expect(t, "0", fmt.Sprint("LEASE RELEASE {b}k ", token))
		e2e.Must(t, s.has("new"))
		for tag, last := range map[string]int64{"{a}": backupToken, "{b}": token} {
			if next := s.nextToken(t, tag); next <= last {
				t.Errorf("%s has the token %d after %d", tag, next, last)
			}
		}
	})
}

// TestSwitchForCopies covers the features that record, move or replicate the data.
func TestSwitchForCopies(t *testing.T) {
	from := start(t, 1).mark(t, "new")
	from.do(t, "CHANGES CREATE {a}both")
	backup := from.backup(t, "new")
	for name, test := range map[string]func(*testing.T, string){
		"captures": switchWithCaptures, "migration": switchWithMigration, "archive": switchWithArchive,
		"append-only": switchWithAppendOnly, "replica": switchWithRedisReplica, "region": switchWithRegion,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, backup)
		})
	}
}

func switchWithCaptures(t *testing.T, backup string) {
	s, streams := start(t, 4), []string{"{a}both", "{b}own"}
	for _, name := range streams {
		s.do(t, "CHANGES CREATE "+name)
	}
	s.mark(t, "old")
	for _, name := range streams {
		s.do(t, "CHANGES HEAD "+name, "XGROUP CREATE "+name+" g $")
	}
	s.restore(t, backup)
	s.do(t, "MSET {a}after 1 {b}after 1 {c}after 1 {d}after 1")
	for _, name := range streams {
		var ops []string
		for _, stream := range s.do(t, "CHANGES HEAD "+name, "XREADGROUP GROUP g c STREAMS "+name+" >").Elems {
			for _, entry := range stream.Elems[1].Elems {
				ops = append(ops, fields(entry.Elems[1], "op", "event"))
			}
		}
		if want := []string{"reset load", "put set", "put set", "put set", "put set"}; !slices.Equal(ops, want) {
			t.Errorf("%s: got %q, want %q", name, ops, want)
		}
	}
}

func switchWithMigration(t *testing.T, backup string) {
	s := start(t, 2).mark(t, "old")
	s.pad(t, 4000)
	conn := s.connect(t)
	_, err := mixed.Succeed(conn, strings.Fields("CLUSTER MIGRATION SHARDS 4"),
		strings.Fields("CLUSTER MIGRATION RATE ALL 200000")) // The old data would take ten seconds.
	e2e.Must(t, err)
	s.restore(t, backup, "--no-captures")
	e2e.Must(t, s.has("new"))
	run(t, conn, "CLUSTER MIGRATION RATE ALL 0")
	s.awaitShards(t, 4)
	e2e.Must(t, s.has("new"))
	s.expect(t, "8", "DBSIZE")
}

// switchWithArchive restores the points just before and after each shard's switch.
func switchWithArchive(t *testing.T, backup string) {
	archive := t.TempDir()
	s, target := start(t, 4, "--quorate-archive", archive).mark(t, "old"), start(t, 1)
	s.restorePoint(t)
	s.restore(t, backup)
	s.restorePoint(t)
	e2e.Must(t, s.Stop(e2e.Timeout))
	dump, old := e2e.MustRun(t, []string{"log", "dump", "--archive", archive, "--match", "#switch"}), false
	for line := range strings.Lines(dump) {
		var shard, index int
		if _, err := fmt.Sscanf(line, "group=%d index=%d", &shard, &index); err != nil {
			continue
		}
		for _, before := range []int{index, index + 1} {
			target.restore(t, archive, "--before", fmt.Sprint(shard, ":", before))
			if target.has("old") == nil {
				old = true
			} else if err := target.has("new"); err != nil {
				t.Errorf("before %d:%d: %v", shard, before, err)
			}
		}
	}
	if !old {
		t.Errorf("no restore point before these entries has the old data:\n%s", dump)
	}
	target.restore(t, archive)
	e2e.Must(t, target.has("new"))
}

func switchWithAppendOnly(t *testing.T, backup string) {
	s := start(t, 4, "--appendonly", "yes").mark(t, "old")
	s.awaitAppendOnly(t)
	s.restore(t, backup)
	s.do(t, "INCR counter")
	s.awaitAppendOnly(t)
	s.do(t, "INCR counter")
	e2e.Must(t, s.Stop(e2e.Timeout))
	loaded := startFrom(t, s.takeFile(t, "appendonlydir"), 1, "--appendonly", "yes")
	e2e.Must(t, loaded.has("new"))
	loaded.expect(t, "2", "GET counter")
}

func switchWithRedisReplica(t *testing.T, backup string) {
	s, replica := start(t, 4).mark(t, "old"), server{addr: e2e.StartRedis(t)}
	e2e.ReplicaOf(t, replica.addr, s.addr)
	replica.await(t, "old")
	s.restore(t, backup)
	e2e.Eventually(t, "the replica drops the old data", func() error {
		if replica.has("old") == nil {
			return e2e.ErrNotYet
		}
		return nil
	})
	e2e.Must(t, replica.has("new"))
	s.do(t, "FLUSHALL")
	s.mark(t, "old")
	replica.await(t, "old")
}

func switchWithRegion(t *testing.T, backup string) {
	secret := []string{"--quorate-region-secret", "the secret of these regions"}
	eu, us := start(t, 4, secret...).mark(t, "old"), start(t, 2, secret...)
	e2e.AwaitText(t, eu.addr, "REGIONS", "CREATE", "eu")
	e2e.AwaitText(t, us.addr, "REGIONS", "JOIN", "us", eu.addr)
	catchUp := func() {
		// With READONLY, the secondary region answers from its own data.
		conn := us.connect(t, "READONLY")
		for _, line := range []string{"KEYS *", "GET {a}k", "GET {b}k", "GET {c}k", "GET {d}k"} {
			want := eu.do(t, line)
			e2e.Eventually(t, "the regions agree on "+line, func() error {
				got, err := conn.Do(strings.Fields(line)...)
				if err == nil && (string(got.Str) != string(want.Str) || sorted(got, 1) != sorted(want, 1)) {
					err = fmt.Errorf("got %q, want %q", got.Raw, want.Raw)
				}
				return err
			})
		}
	}
	catchUp()
	eu.restore(t, backup)
	e2e.Must(t, eu.has("new"))
	catchUp()
	eu.mark(t, "later")
	catchUp()
}
