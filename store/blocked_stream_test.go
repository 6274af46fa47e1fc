package store

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// TestStreamWaiters: who waits for the last entry of a stream gets it when there is one, and who waits for entries that were pending
// for too long gets them though nobody writes.
func TestStreamWaiters(t *testing.T) {
	files, err := OpenFiles(t.TempDir(), false, hclog.NewNullLogger())
	must(t, err)
	addr, mem := raft.NewInmemTransport("")
	var running atomic.Bool // The clock stands still until the clients are blocked.
	began := time.Now()
	wall := func() int64 {
		if running.Load() {
			return time.Now().UnixMilli()
		}
		return began.UnixMilli()
	}
	g, err := OpenGroup(GroupOptions{Machine: fsm.Options{Databases: 1}, SnapshotBytes: 1 << 40, Wall: wall, Level: func() rules.Level { return rules.Newest },
		Replica: ReplicaOptions{Group: 1, NodeID: "a", Files: files, Transport: lonely{mem}, Logger: hclog.NewNullLogger()}})
	must(t, err)
	t.Cleanup(func() { g.Close() })
	must(t, g.Bootstrap([]raft.Server{{ID: "a", Address: addr}}))
	waitUntil(t, "the group serves", func() bool { return g.Serving() != 0 })
	do := func(w *fsm.Waiter, line string) string {
		t.Helper()
		o := fsm.Op{}
		for word := range strings.FieldsSeq(line) {
			o.Args = append(o.Args, []byte(word))
		}
		o.Cmd = commandNamed(string(o.Args[0]))
		for _, sub := range o.Cmd.Sub {
			if sub.Name == string(o.Args[1]) {
				o.Cmd = sub
			}
		}
		u := &fsm.Unit{Ops: []fsm.Op{o}, Reply: &resp.Writer{Proto: 2}, Waiter: w}
		must(t, g.Do(u))
		return string(u.Reply.Buf)
	}
	served := func(w *fsm.Waiter, want ...string) {
		t.Helper()
		waitUntil(t, "the client is served", w.Ended)
		end, reply, err := w.Result()
		for _, text := range want {
			if end != fsm.Served || err != nil || !strings.Contains(string(reply), text) {
				t.Errorf("%d, %q, %v: no %q", end, reply, err, text)
			}
		}
	}

	last := &fsm.Waiter{}
	do(last, "XREAD BLOCK 0 STREAMS s +")
	if !last.Blocked() {
		t.Fatal("a stream that isn't there has a last entry")
	}
	do(nil, "XADD s 1-0 f v")
	served(last, "1-0")

	do(nil, "XGROUP CREATE s x 0")
	slow, quick := &fsm.Waiter{}, &fsm.Waiter{}
	do(nil, "XREADGROUP GROUP x a STREAMS s >")
	do(slow, "XREADGROUP GROUP x b CLAIM 600000 BLOCK 0 STREAMS s >")
	do(quick, "XREADGROUP GROUP x c CLAIM 200 BLOCK 0 STREAMS s >")
	if !slow.Blocked() || !quick.Blocked() || quick.Ended() {
		t.Fatal("an entry counts as idle that isn't")
	}
	running.Store(true)
	served(quick, "1-0", "\r\n:1\r\n")
	if slow.Ended() {
		t.Error("an entry was claimed before its time")
	}
	do(nil, "XADD s 2-0 f v")
	served(slow, "2-0", "\r\n:0\r\n:0\r\n")
}
