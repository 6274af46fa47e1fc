package placement

import (
	"testing"
	"time"
)

// TestOutages checks that an outage keeps its start time across a short gap, and is forgotten when
// it ends.
func TestOutages(t *testing.T) {
	t.Parallel()
	var o quorumLosses
	began := time.Now()
	at := func(after time.Duration, without map[uint32]bool, want time.Time) {
		t.Helper()
		o.note(without, began.Add(after))
		if got := o.of(1); !got.Equal(want) {
			t.Errorf("after %v: since %v, want %v", after, got, want)
		}
	}
	at(0, nil, time.Time{})
	at(time.Second, map[uint32]bool{1: true, 2: true}, began.Add(time.Second))
	at(time.Second+quorumLossLasts/2, nil, began.Add(time.Second))
	at(time.Second+quorumLossLasts, map[uint32]bool{1: true}, began.Add(time.Second))
	at(time.Second+3*quorumLossLasts, nil, time.Time{})
}
