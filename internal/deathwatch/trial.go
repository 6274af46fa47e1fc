package deathwatch

import (
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/internal/headroom"
)

// This file collects the evidence that a process dies for lack of memory. The kernel kills a
// process whose memory has grown to the limit, which a sampler sees coming. A single allocation
// that the kernel refuses gives no such warning, but then the Go runtime prints a crash report.

// courtroom lets one shard at a time run a trial, so that an innocent entry is not blamed for another.
var courtroom = make(chan struct{}, 1)

// beginTrial starts to collect evidence, until end is called.
func (w *Watch) beginTrial() (end func()) {
	w.update(true, func(m *marks) { m.Operation, m.Limit, m.NearLimit = 0, 0, false })
	courtroom <- struct{}{}
	crash := filepath.Join(w.dir, crashFile)
	if f, err := os.OpenFile(crash, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600); err == nil {
		_ = debug.SetCrashOutput(f, debug.CrashOptions{}) // Without it, the sampler still works.
		_ = f.Close()
	}
	limit, _ := headroom.Limit()
	w.update(true, func(m *marks) { m.Limit = limit })
	stop := make(chan struct{})
	var sampler sync.WaitGroup
	sampler.Go(func() {
		for tick := time.Tick(time.Millisecond); !nearLimit(); {
			select {
			case <-tick:
			case <-stop:
				return
			}
		}
		w.update(true, func(m *marks) { m.NearLimit = true })
	})
	return func() {
		close(stop)
		sampler.Wait()
		_ = debug.SetCrashOutput(nil, debug.CrashOptions{}) // It cannot fail without a file.
		_ = os.Remove(crash)                                // The next trial truncates it.
		<-courtroom
	}
}

// nearLimit is a variable for tests.
var nearLimit = headroom.NearLimit

// failedAllocation matches the runtime's message or, because that may be printed too early for the
// file, the functions that give up.
var failedAllocation = regexp.MustCompile(`out of memory|cannot allocate memory|runtime\.throw\(.*\n.*\nruntime\.(sys[A-Z]|\(\*m(cache|heap)\))`)

// crashedForMemory reports whether a crash report shows a failed allocation.
func crashedForMemory(path string) bool {
	report, err := descriptors.ReadFile(path)
	return err == nil && failedAllocation.Match(report)
}
