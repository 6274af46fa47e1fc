package forward

import (
	"encoding/binary"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/store"
)

func numbers(all ...uint64) (b []byte) {
	for _, n := range all {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return b
}

// serveTicket passes a batch to a primary as another node does.
func (n *fakeNode) serveTicket(t fsm.BatchTicket, u *fsm.Unit) (answer, error) {
	b, err := n.fw.Group().serveTicketUnit(n.t.Context(), n.id, fsm.AppendForward(numbers(t.Term, 0, t.Number, 0), u, nil))
	if err != nil {
		return answer{}, err
	}
	return parseAnswer(b)
}

// settle returns the index of the barrier that a primary commits, or 0 if it refuses.
func (n *fakeNode) settle(term, lowest, highest uint64) uint64 {
	b, err := n.fw.Group().serveSettle(n.t.Context(), n.id, numbers(term, lowest, highest))
	if r := (wire.Reader{Rest: b}); err != nil || r.Byte() != 0 {
		return 0
	}
	return binary.BigEndian.Uint64(b[9:])
}

// TestNothingFollowsBarrier covers each way in which a settled attempt could still take effect.
func TestNothingFollowsBarrier(t *testing.T) {
	withPrimary(t, func(t *testing.T, _, primary *fakeNode) {
		term := primary.g.Serving()
		incr := func(term, number uint64) error {
			_, err := primary.serveTicket(fsm.BatchTicket{Term: term, Number: number}, unit("INCR", "n"))
			return err
		}
		pop := unit("BLPOP", "jobs", "0")
		pop.Waiter = &fsm.Waiter{}
		if a, err := primary.serveTicket(fsm.BatchTicket{Term: term, Number: 11}, pop); !a.waits {
			t.Fatalf("BLPOP does not wait: %v", err)
		}
		if primary.settle(term+1, 10, 20) != 0 {
			t.Error("a primary settles a later term")
		}

		primary.fw.Group().admitted.enter(12)
		settled := make(chan uint64, 1)
		go func() { settled <- primary.settle(term, 10, 20) }()
		if synctest.Wait(); len(settled) > 0 {
			t.Error("the barrier has overtaken a running request")
		}
		if primary.fw.Group().admitted.leave(12); <-settled == 0 {
			t.Fatal("the primary commits no barrier")
		}

		if err := incr(term, 20); err != store.ErrNotLeader {
			t.Errorf("a delayed request gets %v", err)
		}
		if err := incr(term-1, 21); err != errOtherTerm {
			t.Errorf("a request for an earlier term gets %v", err)
		}
		// This one was admitted before the node was deposed and elected again.
		for _, late := range []*fsm.Unit{unit("INCR", "n"), pop} {
			late.SetTicket(fsm.BatchTicket{Term: term - 1, Number: 22})
			if err := primary.g.Do(late); err != store.ErrNotLeader {
				t.Errorf("%s of an earlier term gets %v", late.Ops[0].Args[0], err)
			}
		}
		if err := incr(term, 21); err != nil {
			t.Errorf("a new request gets %v", err)
		}
		primary.mustDo(unit("RPUSH", "jobs", "job"))
		if got := primary.mustDo(unit("GET", "n")) + primary.mustDo(unit("LLEN", "jobs")); got != "$1\r\n1\r\n:1\r\n" {
			t.Errorf("the counter and the length of the queue are %q", got)
		}
	})
}

// TestBarrierSettlesOnlyItsReplica covers a node that has joined a server with lower terms.
func TestBarrierSettlesOnlyItsReplica(t *testing.T) {
	former, current := new(store.Group), new(store.Group)
	b := &barrier{replica: former, term: 5}
	for _, replica := range []*store.Group{former, current} {
		attempt := &ticket{replica: replica}
		if attempt.Term = 2; b.settles(attempt) != (replica == former) {
			t.Errorf("an attempt at the barrier's replica: %t; settled: %t", replica == former, b.settles(attempt))
		}
	}
}

// TestTicketNamesNoEndedTerm covers a primary that has reported its term, and is elected again. An attempt
// for the old term is canceled after slowAfter, so a distant primary could never correct it.
func TestTicketNamesNoEndedTerm(t *testing.T) {
	withPrimary(t, func(t *testing.T, other, n *fakeNode) {
		f, to, current := n.fw.Group(), n.m.Nodes[other.id], n.g.Status().Term
		for reported, want := range map[uint64]uint64{current - 1: current, current + 1: current + 1} {
			f.settling.primary.Store(&primaryTerm{to.ID, reported})
			attempt := f.issue(to, reported, unit("INCR", "n"), nil)
			if attempt.close(); attempt.Term != want {
				t.Errorf("in term %d, after a report of term %d, the ticket names term %d", current, reported, attempt.Term)
			}
		}
	})
}
