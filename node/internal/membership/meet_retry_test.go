package membership

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport/peer"
)

// slowRefusals makes each attempt of a meeting end late, with a refusal that may be transient.
type slowRefusals struct{ attempts int }

func (s *slowRefusals) visitor(slots.Node, string) (*peer.Mux, error) {
	s.attempts++
	time.Sleep(meetSure)
	return nil, never(false, "refused")
}

// TestSlowRefusalIsRetried checks that one slow attempt does not count as a persistent refusal.
func TestSlowRefusalIsRetried(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, _ := testCore(t, clusterMode, testMap(t, 1, 1, rules.Newest))
		var s slowRefusals
		j := Join{n: n, security: &s}
		wantError(t, "meeting", j.keepMeeting(t.Context(), &meeting{addr: testNode(2).PeerAddr(), began: time.Now()}), "refused")
		if s.attempts != 2 {
			t.Errorf("got %d attempts, want 2", s.attempts)
		}
	})
}
