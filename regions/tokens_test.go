package regions

import (
	"testing"
	"time"

	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/regions/roster"
)

// TestTokenCoversLocalAndForwardedWrites uses a region that writes one pattern itself, and forwards
// the other keys. The last write of each region has log index 5.
func TestTokenCoversLocalAndForwardedWrites(t *testing.T) {
	for _, writer := range []stamp.Life{0, us} {
		for received, want := range map[uint64]bool{4: false, 5: true} {
			node := func(id, source stamp.Life) *Regions {
				s := membershipOf(id, roster.KeyHome{Pattern: "cache:*", Region: writer, Ready: true})
				return newNode(t, s, &fakeServer{answer: func(_ int, _ *pieces.Question, a *pieces.Answer) {
					a.Last, a.Progress = 5, []pieces.Progress{{Life: source, Index: received}}
				}})
			}
			inEU, inUS := node(eu, us), node(us, eu)
			s := inUS.membership.now()
			connect(t, s, inEU)
			tok, err := inUS.token(t.Context(), s)
			if err != nil {
				t.Fatal(err)
			}
			for name, r := range map[string]*Regions{"eu": inEU, "us": inUS} {
				if got, err := r.await(t.Context(), tok, 0); got != want || err != nil {
					t.Errorf("AWAIT in %s at index %d: %t (error: %v)", name, received, got, err)
				}
			}
			timeout := 50 * time.Millisecond
			if want {
				timeout = longestAwait
			}
			if n, err := inUS.confirm(t.Context(), s, 1, timeout); (n == 1) != want || err != nil {
				t.Errorf("CONFIRM at index %d: %d (error: %v)", received, n, err)
			}
		}
	}
}
