package placement

import (
	"testing"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// TestLostAfterChange checks that a new control leader gives a dead node the full timeout. Its last
// contact may be old, because followers do not contact each other.
func TestLostAfterChange(t *testing.T) {
	t.Parallel()
	const limit = time.Minute
	n := core.NewCore(core.Options{NodeTimeout: time.Second, ReplaceAfter: func() time.Duration { return limit }})
	began := time.Unix(1e9, 0)
	w := &FailureDetector{n: core.MapWriter{Core: n}, since: began, seen: map[string]time.Time{"dead": began.Add(-2 * limit), "alive": began}}
	m := &slots.Map{Nodes: map[string]*slots.Node{"dead": {Failed: true}, "alive": {}}}
	if lost := w.lost(m, began.Add(limit-1)); len(lost) > 0 {
		t.Errorf("lost too early: %v", lost)
	}
	if lost := w.lost(m, began.Add(limit+1)); len(lost) != 1 || !lost["dead"] {
		t.Errorf("lost: %v", lost)
	}
}
