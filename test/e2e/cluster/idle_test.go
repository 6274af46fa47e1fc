package cluster

import (
	"runtime"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestIdle checks that an idle server rarely wakes up. It counts wake-ups because CPU time depends
// on the load of the machine.
func TestIdle(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("/proc is needed")
	}
	for _, c := range []struct {
		name  string
		kind  harness.Quorate
		nodes int
		most  int64 // wake-ups per node and second, a few times the expected number
	}{
		{"alone", harness.Quorate{}, 1, 80},
		{"plain", harness.Quorate{Plain: true}, 3, 130},
		{"cluster", harness.Quorate{Cluster: true}, 6, 170},
	} {
		t.Run(c.name, func(t *testing.T) {
			nodes := harness.New(t, harness.Options{Kind: c.kind, Nodes: c.nodes, Loopback: true, Args: harness.Patient})
			const window = 4 * time.Second
			wakeups := func() int64 {
				n, err := harness.Wakeups(nodes.Pids())
				e2e.Must(t, err)
				return n
			}
			// Nodes remain active for a while after they start.
			for deadline := time.Now().Add(time.Minute); ; {
				before, began := wakeups(), time.Now()
				time.Sleep(window)
				each := int64(float64(wakeups()-before)/time.Since(began).Seconds()) / int64(c.nodes)
				t.Logf("%d wake-ups a second", each)
				if each <= c.most {
					return
				}
				if time.Now().After(deadline) {
					t.Fatalf("an idle node wakes up %d times a second, more than %d", each, c.most)
				}
			}
		})
	}
}
