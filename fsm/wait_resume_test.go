package fsm

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

func TestResumedWaits(t *testing.T) {
	s := newLeaseShards(t)[0]
	token := s.acquire()
	waiting := s.lead.Waiting
	wait := func(holder, option string) *Waiter {
		op := s.op("LEASE ACQUIRE @l %s 1000 WAIT 500%s", holder, option)
		u := &Unit{Ops: []Op{op}, Reply: &resp.Writer{Proto: 2}, Waiter: &Waiter{}}
		waiting.Park(u, lendingNow)
		return u.Waiter
	}
	expect := func(what string, w *Waiter, want End) {
		t.Helper()
		if got, _, _ := w.Result(); got != want {
			t.Errorf("%s: the end is %d, want %d", what, got, want)
		}
	}
	if wait("me", " RESUME").Blocked() {
		t.Error("the holder waits for its own lease")
	}
	first, plain, other := wait("a", " RESUME"), wait("b", ""), wait("b", " RESUME")
	last, resumed := wait("a", ""), wait("a", " RESUME")
	expect("a replaced wait", first, TimedOut)

	release := s.op("LEASE RELEASE @l %s", token)
	for i, w := range []*Waiter{resumed, plain, other, last} {
		units, _ := waiting.ClaimAhead(&release, lendingNow, 1)
		if len(units) != 1 || units[0].Waiter != w {
			t.Fatalf("waiter %d is not served in its turn", i)
		}
		if w == resumed {
			expect("a wait that arrives during the grant", wait("a", " RESUME"), TimedOut)
		}
		waiting.Waiters().Deliver(units[0], nil, false)
		expect("a wait whose grant has failed", w, Waiting)
		w.End(Left)
	}
	if n := waiting.Waiters().Len(); n != 0 {
		t.Errorf("%d waiters remain", n)
	}
}

func TestResumeNeedsLevel(t *testing.T) {
	for _, line := range []string{"k RESUME 500 WAIT 1", "k a 500 WAIT 1 RESUME"} {
		op := opOf("LEASE ACQUIRE "+line, 0)
		err := op.Cmd.CheckLevel("LEASE", op.Args, rules.Leases)
		if (err != nil) != strings.HasSuffix(line, "RESUME") {
			t.Errorf("%s at level 7: %v", line, err)
		}
	}
}
