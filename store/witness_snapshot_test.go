package store

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestWitnessDownloadYields checks that a download waits while the witness lacks committed entries.
func TestWitnessDownloadYields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &faults{}
		w, _ := openFetching(t, faultyFiles(t, f), f, 8, 2)
		w.logs.newest.Store(100) // In this test it leads, and these entries are then due.
		w.Lag()
		time.Sleep(2 * yieldLag)
		began := time.Now()
		if must(t, w.refresh(true)); time.Since(began) < longestYield {
			t.Errorf("with a lag of %v, the download took %v", w.Lag(), time.Since(began))
		}
	})
}
