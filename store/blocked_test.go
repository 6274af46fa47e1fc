package store

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

// TestPushesToWaiters: pushes in one pipeline serve those who wait in the order in which they came, each before the next
// command runs, as Redis does, and in few entries. A model says who gets what.
func TestPushesToWaiters(t *testing.T) {
	seed := seeds.New(t)
	r := rand.New(rand.NewPCG(seed, 1))
	files, err := OpenFiles(t.TempDir(), false, hclog.NewNullLogger())
	must(t, err)
	g, addr := openLonely(t, files, nil, 1<<40)
	must(t, g.Bootstrap([]raft.Server{{ID: "a", Address: addr}}))
	waitUntil(t, "the group serves", func() bool { return g.Serving() != 0 })

	op := func(line string) fsm.Op {
		o := fsm.Op{}
		for word := range strings.FieldsSeq(line) {
			o.Args = append(o.Args, []byte(word))
		}
		o.Cmd = commandNamed(string(o.Args[0]))
		return o
	}
	do := func(w *fsm.Waiter, lines ...string) string {
		u := &fsm.Unit{Reply: &resp.Writer{Proto: 2}, Waiter: w}
		for _, line := range lines {
			u.Ops = append(u.Ops, op(line))
		}
		must(t, g.Do(u))
		return string(u.Reply.Buf)
	}
	bulk := func(s string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(s), s) }
	for round := range 20 {
		// In some rounds there are waiters who take several elements or put them elsewhere.
		kinds := []string{"BLPOP none q 0", "BRPOP q 0", "BLMPOP 0 1 q LEFT", "BLMPOP 0 1 q LEFT COUNT 2", "BLMOVE q moved LEFT RIGHT 0"}[:3+round%2*2]
		var ws []*fsm.Waiter
		var waits, list, lines, got []string
		for i := range 100 {
			waits = append(waits, kinds[r.IntN(len(kinds))])
			ws = append(ws, &fsm.Waiter{Client: int64(i)})
			if reply := do(ws[i], waits[i]); reply != "" || !ws[i].Blocked() {
				t.Fatalf("%s replies %q", waits[i], reply)
			}
		}
		want, moved, next := "", 0, 0
		take := func(from int) (e string) {
			e = list[from]
			list = slices.Delete(list, from, from+1)
			return bulk(e)
		}
		for n := 0; next < len(ws); {
			line := "RPUSH q"
			for range 1 + r.IntN(3) {
				n++
				line += fmt.Sprint(" e", n)
				list = append(list, fmt.Sprint("e", n))
			}
			lines = append(lines, line, "LLEN q")
			want += fmt.Sprintf(":%d\r\n", len(list))
			for ; next < len(ws) && len(list) > 0; next++ {
				switch wait := waits[next]; {
				case strings.HasPrefix(wait, "BLPOP"):
					got = append(got, "*2\r\n"+bulk("q")+take(0))
				case strings.HasPrefix(wait, "BRPOP"):
					got = append(got, "*2\r\n"+bulk("q")+take(len(list)-1))
				case strings.HasPrefix(wait, "BLMOVE"):
					moved++
					got = append(got, take(0))
				case strings.HasSuffix(wait, "2") && len(list) > 1:
					got = append(got, "*2\r\n"+bulk("q")+"*2\r\n"+take(0)+take(0))
				default:
					got = append(got, "*2\r\n"+bulk("q")+"*1\r\n"+take(0))
				}
			}
			want += fmt.Sprintf(":%d\r\n", len(list))
		}
		before := g.Status().LastIndex
		if replies := do(nil, lines...); replies != want {
			t.Fatalf("round %d: the pushes reply %q, want %q", round, replies, want)
		}
		if entries := g.Status().LastIndex - before; len(kinds) == 3 && entries > 2 {
			t.Errorf("%d pushes to waiters took %d entries", len(lines)/2, entries)
		}
		waitUntil(t, "all are served", func() bool { return ws[len(ws)-1].Ended() })
		for i, w := range ws {
			if end, reply, err := w.Result(); end != fsm.Served || string(reply) != got[i] || err != nil {
				t.Fatalf("round %d: client %d in %s: %d, %q, %v, want %q", round, i, waits[i], end, reply, err, got[i])
			}
		}
		if n := do(nil, "LLEN moved"); n != fmt.Sprintf(":%d\r\n", moved) {
			t.Fatalf("round %d: moved are %q, want %d", round, n, moved)
		}
		do(nil, "FLUSHALL")
	}
}

// TestWaitersFromBeforeShards: commands that began to wait on a server with one group came without their slots. When it has several they are served with
// any of their keys, as the other replicas serve them, and sent away when one of their keys leaves.
func TestWaitersFromBeforeShards(t *testing.T) {
	files, err := OpenFiles(t.TempDir(), false, hclog.NewNullLogger())
	must(t, err)
	addr, mem := raft.NewInmemTransport("")
	g, err := OpenGroup(GroupOptions{Machine: fsm.Options{Databases: 1}, SnapshotBytes: 1 << 40, Level: func() rules.Level { return rules.Newest },
		Replica: ReplicaOptions{Group: 1, NodeID: "a", Files: files, Transport: lonely{mem}, Logger: hclog.NewNullLogger()}})
	must(t, err)
	t.Cleanup(func() { g.Close() })
	must(t, g.Bootstrap([]raft.Server{{ID: "a", Address: addr}}))
	waitUntil(t, "the group serves", func() bool { return g.Serving() != 0 })
	do := func(line string) *fsm.Waiter {
		u := &fsm.Unit{Reply: &resp.Writer{Proto: 2}, Waiter: &fsm.Waiter{}, Ops: []fsm.Op{opOf(line)}}
		u.Ops[0].Slot = -1
		must(t, g.Do(u))
		return u.Waiter
	}
	ends := func(w *fsm.Waiter, want string) {
		t.Helper()
		waitUntil(t, "the wait ends with "+want, w.Ended)
		if _, reply, err := w.Result(); !strings.HasPrefix(string(reply), want) || err != nil {
			t.Errorf("it ends with %q, %v, want %q", reply, err, want)
		}
	}
	second, far, target := do("BRPOP urgent usual 0"), do("BRPOP urgent far 0"), do("BLMOVE jobs far LEFT LEFT 0")

	var slots fsm.SlotSet
	slots.Add(0, hashslot.Count-1)
	must(t, g.Propose(&fsm.Unit{Ops: fsm.Own(&slots, 1)}))
	do("LPUSH usual job")
	ends(second, "*2\r\n$5\r\nusual\r\n$3\r\njob\r\n")

	slots.Remove(hashslot.Of([]byte("far")))
	must(t, g.Propose(&fsm.Unit{Ops: fsm.Own(&slots, 2)}))
	ends(far, "-")
	ends(target, "-")
}
