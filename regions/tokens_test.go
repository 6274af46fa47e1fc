package regions

import (
	"slices"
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

func TestTokenText(t *testing.T) {
	s, other := membershipOf(us), membershipOf(us)
	other.Database = "other"
	want := token{{Life: eu, Since: 1, Index: 300}, {Life: us, Since: 2, Index: 7}}
	text := want.text(membershipOf(eu))
	if got, err := parseToken(s, []byte(text)); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v (error: %v), want %v", got, err, want)
	}
	for _, invalid := range []string{"", "?", text[:len(text)-2], text + "AAAA", token{}.text(s), want.text(other)} {
		if got, err := parseToken(s, []byte(invalid)); err == nil {
			t.Errorf("%q is accepted as %v", invalid, got)
		}
	}
}

// TestAwait checks that a token is reached only when every shard has the writes of all its sources.
func TestAwait(t *testing.T) {
	at := func(source, index uint64) pieces.Progress {
		return pieces.Progress{Life: eu, Since: source, Index: index}
	}
	for name, c := range map[string]struct {
		shards [2]token
		want   bool
	}{
		"exactly":             {[2]token{{at(1, 10)}, {at(2, 20)}}, true},
		"beyond":              {[2]token{{at(1, 11)}, {at(1, 10), at(2, 21)}}, true},
		"one shard lags":      {[2]token{{at(1, 10)}, {at(2, 19)}}, false},
		"one source lags":     {[2]token{{at(1, 10)}, {at(1, 9), at(2, 20)}}, false},
		"no progress yet":     {[2]token{{at(1, 10)}, nil}, false},
		"slots have migrated": {[2]token{{at(1, 10)}, {at(3, 99)}}, false},
	} {
		r := newNode(t, membershipOf(us), &fakeServer{answer: func(shard int, _ *pieces.Question, a *pieces.Answer) {
			a.Progress = c.shards[shard]
		}})
		if got, err := r.await(t.Context(), token{at(1, 10), at(2, 20)}, 0); got != c.want || err != nil {
			t.Errorf("%s: got %t (error: %v)", name, got, err)
		}
	}
}

func TestTokenOfRestoredRegionFails(t *testing.T) {
	s := membershipOf(us)
	s.Member(eu).Life = stamp.LifeOf(eu.Region(), 2)
	if has, err := newNode(t, s, &fakeServer{}).await(t.Context(), token{{Life: eu}}, 0); has || err == nil {
		t.Errorf("got %t (error: %v), want an error", has, err)
	}
}
