package fsm

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorate/quorate/fsm/capture"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/test/seeds"
)

// TestBacklogEstimates checks that no operation adds more to an outbox than the primary expects,
// and that only writes to captured keys count. The stream is in another shard.
func TestBacklogEstimates(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 0))
	for _, values := range []int64{0, 500} {
		x, s := newGenerator(r), newObservedShard(t)
		def := s.capture(catalog.Capture{Name: foreignKey, Values: values, Keep: catalog.DefaultKeep})
		// draw returns a command, and whether it may change keys of the captured database.
		draw := func() (op Op, named, undeclared bool) {
			if r.IntN(10) == 0 {
				return opOf("EVAL redis.call('set','undeclared',string.rep('v',500)) 0", 0), false, true
			}
			// The estimate omits linked keys.
			//
			// Known fault: it also omits reads that a log entry turns into writes, such as PFCOUNT.
			// Delete the test of Logged with the fix.
			for op = drawComparable(x); op.has(mayChangeLinks) || op.Cmd.Logged != nil; {
				op = drawComparable(x)
			}
			if keys, _ := op.Cmd.AppendKeys(nil, op.Args); len(keys) > 0 && r.IntN(4) == 0 {
				op.Args[keys[0]] = append(bytes.Repeat([]byte("long"), 200), op.Args[keys[0]]...)
			}
			if r.IntN(8) == 0 {
				op = onceOf(x, op)
			}
			op.Uses(func(db int, _ []byte, use Use) { named = named || use.Writes && db == def.DB })
			return op, named && op.Writes(), false
		}
		for range 1500 {
			var ops []Op
			var wantNamed, mayGrow bool
			for range 1 + r.IntN(3) {
				op, named, undeclared := draw()
				ops, wantNamed, mayGrow = append(ops, op), wantNamed || named, mayGrow || named || undeclared
			}
			if r.IntN(3) == 0 {
				if len(ops)%2 == 1 { // This step is internal, but the transaction is a client's.
					ops = slices.Insert(ops, 0, PublishStep(false, []byte("channel"), []byte("message")))
				}
				ops = []Op{{Tx: ops, Slot: -1}}
			}
			backlog := s.leader.Captures().Backlogs()[0]
			estimate, named := backlog.Growth(ops)
			free := backlog.Free()
			s.apply(0, ops...)
			s.leader.TakeEffects()
			if added := free - backlog.Free(); added > estimate || named != wantNamed || (estimate > 0) != mayGrow {
				text, _ := AppendUnit(nil, &Unit{Ops: ops}, 0, s.now, 0)
				t.Fatalf("%.2000q adds %d bytes, but the estimate is %d; names a captured key: %v", text, added, estimate, named)
			}
		}
		outbox := s.leader.Captures().Outbox(def.ID)
		s.apply(0, AcknowledgeItems(def.ID, &capture.Position{Epoch: outbox.Epoch, Cursors: capture.Vector{outbox.Last()}}).Op())
		if b := s.leader.Captures().Backlogs()[0]; b.ID() != def.ID || b.Bytes() != 0 || b.Free() != MaxBacklog || b.High() {
			t.Errorf("the delivered backlog has %d bytes, and %d are free", b.Bytes(), b.Free())
		}
	}
}
