package store

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/test/scarce"
	"github.com/quorate/quorate/test/seeds"
)

// TestReservations admits and releases random batches under a memory limit. The shard must reserve
// exactly what the admitted operations need, and refuse only those that do not fit.
func TestReservations(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 1))
	synctest.Test(t, func(t *testing.T) {
		const free, slack = 2 << 30, 256 << 20 // The process itself may grow or shrink by slack.
		g, chunk := openFailing(t, nil), make([]byte, 1<<20)
		scarce.Memory(t, free)
		type batch struct {
			own, shared int64
			release     func()
		}
		var waiting []batch
		needed := func(more batch) int64 {
			for _, b := range waiting {
				more.own, more.shared = more.own+b.own, max(more.shared, b.shared)
			}
			return more.own + more.shared
		}
		base, refused := headroom.Promised(), 0
		for range 400 {
			u, b := &fsm.Unit{Reply: &resp.Writer{Proto: 2}}, batch{}
			for range 1 + r.IntN(3) {
				// Each command needs memory for its arguments, its result, both or neither.
				offset, chunks := r.IntN(2)*r.IntN(500<<20), r.IntN(2)*r.IntN(100)
				push := opOf("RPUSH list x")
				push.Args = append(push.Args, slices.Repeat([][]byte{chunk}, chunks)...)
				op := fsm.Op{Slot: -1, Tx: []fsm.Op{opOf(fmt.Sprintf("SETRANGE k %d x", offset)), push}}
				if own, shared := g.needs(&op); own < copies*int64(chunks)<<20 || shared < int64(offset) {
					t.Fatalf("offset %d and %d MiB of arguments need %d and %d bytes", offset, chunks, own, shared)
				}
				u.Ops = append(u.Ops, op)
			}
			ops := slices.Clone(u.Ops)
			b.release = g.affords(u)
			for i := range ops {
				own, shared := g.needs(&ops[i])
				with := batch{b.own + own, max(b.shared, shared), b.release}
				switch small, admitted := own+shared < headroom.Asking, u.Ops[i].Raw == nil; {
				case small && admitted:
				case small, admitted && needed(with) > free+slack, !admitted && needed(with) < free-slack:
					t.Fatalf("%d and %d bytes beside %d: admitted is %v", own, shared, needed(b), admitted)
				case admitted:
					b = with
				default:
					refused++
				}
			}
			for waiting = append(waiting, b); len(waiting) > 0 && r.IntN(16) < len(waiting); {
				i := r.IntN(len(waiting))
				waiting[i].release()
				waiting = slices.Delete(waiting, i, i+1)
			}
			if got := headroom.Promised() - base; got != needed(batch{}) {
				t.Fatalf("%d bytes are reserved, want %d", got, needed(batch{}))
			}
		}
		for _, b := range waiting {
			b.release()
		}
		if got := headroom.Promised() - base; got != 0 || refused == 0 {
			t.Errorf("%d bytes remain reserved, and %d operations were refused", got, refused)
		}
	})
}

// TestLargeValuesNeedMemory checks that each way to copy a large value fails cleanly if memory is
// lacking, and releases its reservation otherwise.
func TestLargeValuesNeedMemory(t *testing.T) {
	for _, free := range []int64{-1 << 30, 1 << 30} {
		synctest.Test(t, func(t *testing.T) {
			g, keys := openFailing(t, nil), neededKeys(true, "k")
			must(t, errOf(doLines(g, "SETRANGE k 5000000 x")))
			scarce.Memory(t, free)
			base := headroom.Promised()
			write := func(u *fsm.Unit) error {
				if err := g.Do(u); err != nil || u.Reply.Buf[0] != '-' {
					return err
				}
				return ErrNoMemory
			}
			_, _, looked := g.Look(&fsm.Watch{}, keys)
			tx := &fsm.Borrowed{Tx: fsm.Across{ID: idOf(2), Node: "a", Home: 1}}
			for name, err := range map[string]error{
				"Look":       looked,
				"Lend":       errOf(g.Lend(t.Context(), fsm.Across{ID: idOf(1), Node: "a", Home: 2}, keys, nil)),
				"write":      write(unitOf("SETRANGE a 5000000 x")),
				"coordinate": write(&fsm.Unit{Ops: []fsm.Op{{Slot: -1, Tx: unitOf("SETRANGE b 5000000 x").Ops, Borrowed: tx}}, Reply: &resp.Writer{Proto: 2}}),
			} {
				if errors.Is(err, ErrNoMemory) != (free < 0) || free > 0 && err != nil {
					t.Errorf("%s with %d bytes free: %v", name, free, err)
				}
			}
			if got := headroom.Promised() - base; got != 0 || tx.Outcome != fsm.TxRan || (len(g.Loans()) == 0) != (free < 0) {
				t.Errorf("with %d bytes free: %d remain reserved, outcome %d, locks %v", free, got, tx.Outcome, g.Loans())
			}
		})
	}
}
