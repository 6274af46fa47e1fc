package peer

import (
	"sync"
	"testing"
	"testing/synctest"
)

// TestWorkers checks that a job never waits for another one, that idle workers are reused, and that all end.
func TestWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w workers
		var running sync.WaitGroup
		spawned, finished, release := 0, 0, make(chan struct{})
		run := func(job func()) {
			w.run(job, func(f func()) bool { spawned++; running.Go(f); return true })
			synctest.Wait()
		}
		run(func() { <-release })
		for range 3 {
			run(func() { finished++ })
		}
		if spawned != 2 || finished != 3 {
			t.Errorf("%d workers have finished %d jobs", spawned, finished)
		}
		w.dismiss(false)
		if run(func() { finished++ }); spawned != 3 || finished != 4 {
			t.Errorf("after a dismissal, %d workers have finished %d jobs", spawned, finished)
		}
		w.dismiss(true)
		close(release)
		running.Wait()
	})
}
