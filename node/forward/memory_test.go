package forward

import (
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
)

// exhaustMemory makes package headroom refuse large allocations until restore is called. It sets a
// limit that the process cannot reach, and reserves all of it. It needs a virtual clock.
func exhaustMemory(t *testing.T) (restore func()) {
	var old unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_AS, &old); err != nil {
		t.Fatal(err)
	}
	apply := func(limit unix.Rlimit) {
		if err := unix.Setrlimit(unix.RLIMIT_AS, &limit); err != nil {
			t.Fatal(err)
		}
		stop := make(chan struct{})
		time.AfterFunc(1500*time.Millisecond, func() { close(stop) })
		headroom.Watch(stop, func() {})
	}
	apply(unix.Rlimit{Cur: min(old.Cur, 1<<50), Max: old.Max})
	taken := int64(0)
	for n := int64(1 << 50); n >= headroom.Asking/4; n /= 2 {
		if headroom.Take(n) {
			taken += n
		}
	}
	return func() { headroom.Give(taken); apply(old) }
}

// TestKeyNamesAddUp covers operations whose listings of keys each fit into memory, but not
// together.
func TestKeyNamesAddUp(t *testing.T) {
	withCluster(t, rules.Newest, func(t *testing.T, c cluster) {
		c[0].send(parse("SET {a}" + strings.Repeat("x", headroom.Asking/64) + " 1"))
		defer exhaustMemory(t)()
		for count, fits := range map[int]bool{2: true, 20: false} {
			for _, line := range []string{"KEYS *;", "SCAN 0;"} {
				reply := c[0].send(parse(strings.Repeat(line, count) + "DBSIZE"))[0]
				if fits && reply[0] != '*' || !fits && reply != "-"+store.ErrNoMemory.Error() {
					t.Errorf("%d times %s: %.100s", count, line, reply)
				}
			}
		}
	})
}
