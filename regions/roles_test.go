package regions

import (
	"context"
	"testing"

	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
)

// TestUnreplicatedWriteBackIsCounted covers an acknowledged transaction whose write-back is pending
// when the region is removed. With a count of 0, REGIONS JOIN would not save the data.
func TestUnreplicatedWriteBackIsCounted(t *testing.T) {
	s, locked := membershipOf(us), true
	s.Out, s.Aside = true, -1
	connect(t, s, newNode(t, membershipOf(eu), &fakeServer{}))
	r := newNode(t, s, &fakeServer{answer: func(shard int, q *pieces.Question, a *pieces.Answer) {
		switch {
		case shard != 0 || q.Kind != pieces.Vectors:
		case locked:
			a.Index, a.Loan, locked = 9, 8, false
		default:
			a.Copies = []pieces.Copy{{Vector: stamp.Vector{{Stamp: stamp.Next(1000, 0, us), Writes: 1}}}}
		}
	}})
	if err := r.countUnreplicated(t.Context(), s); err != nil || r.membership.now().Aside != 1 {
		t.Errorf("counted %d writes (error: %v), want 1", r.membership.now().Aside, err)
	}
}

// withLibraries returns a server whose shards have these digests of their function libraries.
func withLibraries(digests [2]uint64) *fakeServer {
	return &fakeServer{answer: func(shard int, _ *pieces.Question, a *pieces.Answer) {
		a.Libraries = digests[shard]
	}}
}

func TestSwitchoverWaitsForLibraries(t *testing.T) {
	for name, c := range map[string]struct {
		former, successor [2]uint64
		ready             bool
	}{
		"all shards have them":       {[2]uint64{2, 2}, [2]uint64{2, 2}, true},
		"the first shard lags":       {[2]uint64{2, 2}, [2]uint64{1, 2}, false},
		"another shard lags":         {[2]uint64{2, 2}, [2]uint64{2, 1}, false},
		"a source shard missed them": {[2]uint64{2, 1}, [2]uint64{2, 1}, true},
	} {
		s := membershipOf(us)
		s.MoveHome(us)
		connect(t, s, newNode(t, membershipOf(eu), withLibraries(c.former)))
		r := newNode(t, s, withLibraries(c.successor))
		if err := r.activatePrimary(t.Context(), s); r.membership.now().Ready != c.ready {
			t.Errorf("%s: ready is %t (error: %v)", name, !c.ready, err)
		}
	}
}

// TestLastRegionWaitsForWriteBacks promotes a region while a bundle is half applied. A primary
// region would discard the other half.
func TestLastRegionWaitsForWriteBacks(t *testing.T) {
	s, locked := membershipOf(us), true
	s.Appoint(us, false)
	for _, m := range s.Others() {
		s.GiveUp(m.ID)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r := newNode(t, s, &fakeServer{answer: func(shard int, _ *pieces.Question, a *pieces.Answer) {
		if shard == 1 && locked {
			a.Index, a.Loan = 9, 8
			cancel() // Ends the wait.
		}
	}})
	if err := r.activatePrimary(ctx, s); r.membership.now().Ready {
		t.Fatalf("the region accepts writes before the write-back (error: %v)", err)
	}
	locked = false
	if err := r.activatePrimary(t.Context(), s); !r.membership.now().Ready {
		t.Errorf("the region accepts no writes after the write-back (error: %v)", err)
	}
}
