package store

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// requestOf returns a request of commands that are separated by ";".
func requestOf(commands string) *request {
	u := &fsm.Unit{Reply: &resp.Writer{Proto: 2}, Order: fsm.StopOnWants}
	for line := range strings.SplitSeq(commands, ";") {
		args := bytes.Fields([]byte(line))
		u.Ops = append(u.Ops, fsm.Op{Cmd: commandNamed(string(args[0])), Args: args, Slot: -1})
	}
	return &request{unit: u, done: make(chan error, 1)}
}

func TestGuardedEntries(t *testing.T) {
	files, err := OpenFiles(t.TempDir(), false, hclog.NewNullLogger())
	must(t, err)
	addr, mem := raft.NewInmemTransport("")
	g, err := OpenGroup(GroupOptions{Machine: fsm.Options{Databases: 1}, SnapshotBytes: 1 << 40, Level: func() rules.Level { return rules.Newest },
		Replica: ReplicaOptions{Group: 1, NodeID: "a", Files: files, Transport: lonely{mem}, Logger: hclog.NewNullLogger()}})
	must(t, err)
	defer g.Close()
	must(t, g.Bootstrap([]raft.Server{{ID: "a", Address: addr}}))
	waitUntil(t, "the group serves", func() bool { return g.Serving() != 0 })

	// expect queues the requests at once, and checks their replies and the number of entries.
	expect := func(want string, entries uint64, reqs ...*request) {
		t.Helper()
		before := g.Status().LastIndex
		g.queue.mu.Lock()
		g.queue.waiting = append(g.queue.waiting, reqs...)
		g.queue.mu.Unlock()
		g.queue.signal()
		var replies []string
		for _, q := range reqs {
			must(t, <-q.done)
			replies = append(replies, strings.Fields(string(q.unit.Reply.Buf))...)
		}
		if got, n := strings.Join(replies, " "), g.Status().LastIndex-before; got != want || n != entries {
			t.Fatalf("got %q in %d entries, want %q in %d", got, n, want, entries)
		}
	}
	blocking := func(command string) *request {
		q := requestOf(command)
		q.unit.Waiter = &fsm.Waiter{}
		return q
	}
	const count, push = "EVAL return(redis.call('INCR','n')) 0", "EVAL return(redis.call('RPUSH','q','x')) 0"

	expect("", 1, blocking("BLPOP q 0"), blocking("BLPOP q 0"))
	expect(":1 :2 :3", 1, requestOf(count), requestOf("INCR n"), requestOf(count))

	// An internal operation starts a new entry.
	tick := requestOf("INCR n")
	tick.unit.Ops[0] = fsm.Tick()
	expect(":4", 2, requestOf(count), tick)

	// The entry stops within a request, and then between two.
	expect(":5 :1 :0 :6 :1 :0 :7 :1 $1 x", 3, requestOf(count+";"+push+";LLEN q;"+count), requestOf(push),
		requestOf("LLEN q"), requestOf(count), requestOf(push+";LPOP q"))

	// A client blocks earlier in the same entry, before or after its first script.
	expect(":1 :0", 2, blocking("BLPOP q 0"), requestOf(push), requestOf("LLEN q"))
	expect(":8 :1 :0", 3, blocking("BLPOP idle 0"), requestOf(count), blocking("BLPOP q 0"), requestOf(push), requestOf("LLEN q"))

	// A flush ends XREADGROUP, although the next command creates the group again.
	const create = "EVAL return(redis.call('XGROUP','CREATE','s','g','$','MKSTREAM')) 0"
	reader := blocking("XREADGROUP GROUP g c BLOCK 0 STREAMS s >")
	expect("+OK", 2, requestOf(create), reader)
	expect("+OK +OK", 2, requestOf("EVAL return(redis.call('FLUSHALL')) 0"), requestOf(create))
	if !reader.unit.Waiter.Ended() {
		t.Error("XREADGROUP is still blocked after its stream was flushed")
	}

	// If every script unblocks a client, the log does not grow quadratically.
	const scripts, padding = 50, 2000
	for range scripts {
		must(t, g.Do(blocking("BLPOP q 0").unit))
	}
	first, size := g.Status().LastIndex+1, 0
	line := push + " " + strings.Repeat("x", padding)
	must(t, g.Do(requestOf(strings.Join(slices.Repeat([]string{line}, scripts), ";")).unit))
	for index := first; index < first+scripts; index++ {
		var entry raft.Log
		must(t, g.logs.GetLog(index, &entry))
		size += len(entry.Data)
	}
	if size > 5*scripts*padding {
		t.Errorf("%d scripts of %d bytes took %d bytes of log", scripts, padding, size)
	}
}

// TestOrderedBatchesInLog checks which batches the primary marks as ordered. A replica below that
// feature level could not apply the marks.
func TestOrderedBatchesInLog(t *testing.T) {
	const script = "EVAL return(redis.call('INCR','n')) 0"
	for _, level := range []rules.Level{rules.OrderedUnits - 1, rules.OrderedUnits} {
		synctest.Test(t, func(t *testing.T) {
			g := openGroups(t, 1, func(o *GroupOptions) {
				o.Machine.Cluster, o.Level = false, func() rules.Level { return level }
			})[0]
			for commands, mayStop := range map[string]bool{script + ";INCR n": true, script: false, "INCR n;INCR n": false} {
				for _, order := range []fsm.Order{fsm.Unordered, fsm.StopOnWants, fsm.StopOnRetry} {
					u, entry, want := requestOf(commands).unit, raft.Log{}, 0
					if u.Order = order; mayStop && order != fsm.Unordered && level.Has(rules.OrderedUnits) {
						want = 2
					}
					must(t, g.Do(u))
					must(t, g.logs.GetLog(u.Index, &entry))
					if bytes.Count(entry.Data, []byte("#ordered")) != want {
						t.Errorf("level %d, order %d: want %d marks in %q", level, order, want, entry.Data)
					}
				}
			}
		})
	}
}
