package lending

import (
	"testing"
	"time"
)

func TestPauseOfReleasedLockIsForgotten(t *testing.T) {
	released, paused := recoveryTask{id: "released"}, recoveryTask{id: "paused"}
	a := &recoverer{pause: map[recoveryTask]time.Time{released: time.Now().Add(-time.Hour), paused: time.Now().Add(time.Hour)}}
	if a.forget(nil); len(a.pause) != 1 || a.pause[paused].IsZero() {
		t.Errorf("the pauses are %v", a.pause)
	}
}
