package scarce

import (
	"runtime/debug"
	"sort"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/internal/headroom"
)

// Memory lets package headroom grant about free bytes until the test ends, or none if free is
// negative. It sets a limit that the process cannot reach, and reserves the rest. The test must run
// in a synctest bubble, and not in parallel with others.
func Memory(t *testing.T, free int64) {
	const step, steps = 1 << 20, 1 << 30
	var before unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_AS, &before); err != nil {
		t.Fatal(err)
	}
	heap := debug.SetMemoryLimit(-1)
	setLimit(t, unix.Rlimit{Cur: min(step*steps, before.Cur), Max: before.Max})
	rest := step*int64(sort.Search(steps, func(n int) bool {
		fits := headroom.Take(int64(n) * step)
		if fits {
			headroom.Give(int64(n) * step)
		}
		return !fits
	})) - free
	headroom.Give(-rest)
	t.Cleanup(func() {
		headroom.Give(rest)
		setLimit(t, before)
		debug.SetMemoryLimit(heap)
	})
}

// setLimit limits the address space, and lets package headroom notice that.
func setLimit(t *testing.T, limit unix.Rlimit) {
	if err := unix.Setrlimit(unix.RLIMIT_AS, &limit); err != nil {
		t.Fatal(err)
	}
	stop := make(chan struct{})
	time.AfterFunc(time.Second*3/2, func() { close(stop) })
	headroom.Watch(stop, func() {})
}
