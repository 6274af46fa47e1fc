package regions

import "testing"

// recoveredServer is a server that was recovered from a minority of its nodes.
type recoveredServer struct{ fakeServer }

func (*recoveredServer) Recovered() (string, bool) { return "old", true }

// TestRecoveredPrimaryIsNoSource checks that no region replicates from a recovered primary region
// whose membership does not record the recovery yet. It serves its lost slots empty.
func TestRecoveredPrimaryIsNoSource(t *testing.T) {
	s := membershipOf(eu)
	r := newNode(t, s, &recoveredServer{})
	if r.checkSource(s.standing.View) == nil {
		t.Error("other regions may replicate from it before the recovery is recorded")
	}
	s = membershipOf(eu)
	s.Recovered = "old"
	r.membership.known.Store(s)
	if err := r.checkSource(s.standing.View); err != nil {
		t.Errorf("after the recovery was handled: %v", err)
	}
}
