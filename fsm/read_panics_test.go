package fsm

import (
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/panics"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
)

// TestPanicInSteppedRead checks that a panic in any phase of a read in steps is counted, and that
// it leaves no lock held.
func TestPanicInSteppedRead(t *testing.T) {
	x := &writeBench{m: New(plain)}
	x.unit("RPUSH l"+strings.Repeat(" element", 30000), "", 0)
	x.apply(true)
	key := []byte("l")
	list := x.m.ks.DB(0).Find(hashslot.Of(key), key)
	for _, phase := range []string{"begin", "gather", "keep", "finish"} {
		reach := func(now string) {
			if now == phase {
				panic(panics.Provoked(phase))
			}
		}
		read := &Command{Spec: command.Spec{Name: "STEPS", Arity: 1}, Read: func(c *ReadCall) {
			c.InSteps(list, func(_ *ReadCall, f *keyspace.Frozen) call.Steps {
				reach("begin")
				return call.Steps{Gather: func(int) int { reach("gather"); return f.Len() },
					Keep: func() { reach("keep") }, Finish: func() { reach("finish") }}
			})
		}}
		u := &Unit{Ops: []Op{{Cmd: read, Args: [][]byte{[]byte("STEPS")}, Slot: -1}},
			Reply: &resp.Writer{Proto: 2}, InSteps: true}
		var mu sync.RWMutex
		before := panics.Count()
		x.m.Read(u, 0, 1)
		u.Finish(mu.RLocker())
		if !IsPanicReply(u.Reply.Buf) || panics.Count() != before+1 || u.steps != nil || !mu.TryLock() {
			t.Errorf("%s: reply %q, %d panics counted", phase, u.Reply.Buf, panics.Count()-before)
		}
	}
}
