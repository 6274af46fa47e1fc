package cost

import (
	"fmt"
	"net"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// usage is a number of bytes for all nodes together. It includes the constant cost of measuring.
// Allocations are those of the Go heap.
type usage struct{ logged, sent, allocated int64 }

func (u usage) String() string {
	return fmt.Sprintf("%d logged, %d sent, %d allocated", u.logged, u.sent, u.allocated)
}

// least returns the minimum of each counter. Background work can only increase them.
func (u usage) least(v usage) usage {
	return usage{min(u.logged, v.logged), min(u.sent, v.sent), min(u.allocated, v.allocated)}
}

// exceeds reports whether a counter is higher than in v by more than noise. The default sizes
// differ by about 500 KB per value, so one copy of a value exceeds every margin.
func (u usage) exceeds(v usage) bool {
	return u.logged > v.logged+8<<10 || u.sent > v.sent+64<<10 || u.allocated > v.allocated+256<<10
}

// meter measures a cluster of three nodes with four shards. The nodes collect garbage only between
// measurements, so the growth of their heaps is what they allocated. The metrics page has a counter
// for that, but the allocations of a scrape vary by more than the margin.
type meter struct {
	cluster   *harness.Cluster
	conns     []*wire.Conn
	collected reading // taken after the last requested collection
}

// reading contains the counters of all nodes at one time.
type reading struct {
	usage
	collections int64
}

func newMeter(t *testing.T) *meter {
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Loopback: true,
		Env: []string{"GOGC=off", "GOMEMLIMIT=1GiB"},
		// A snapshot would reset the counter of logged bytes.
		Args: append([]string{"--appendfsync", "no", "--save", "", "--quorate-snapshot-log-bytes", "64gb"}, harness.Patient...)})
	flaky.Must(t, c.Divide(t.Context(), 4))
	if !privateNetwork() {
		t.Log("sent bytes are not compared, because the test has no private network namespace")
	}
	return &meter{cluster: c, conns: e2e.DialAll(t, c)}
}

// number returns the integer that follows prefix in text.
func number(t *testing.T, text, prefix string) (n int64) {
	_, rest, _ := strings.Cut(text, prefix)
	if _, err := fmt.Sscanf(rest, "%d", &n); err != nil {
		t.Fatalf("read %q in %q: %v", prefix, text, err)
	}
	return n
}

// read returns the counters once the write-backs of c have arrived. Reading the keys waits for
// their locks, and INFO memory waits until the node has applied the committed entries. Reading
// at every replica makes it learn the commit index without waiting for a heartbeat.
func (m *meter) read(t *testing.T, c *Client) (r reading) {
	request := c.expand("EXISTS $a $c; EXISTS $b $d; EXISTS $e; INFO memory persistence")
	for _, conn := range m.conns {
		send(t, conn, request)
	}
	for _, conn := range m.conns {
		info := string(receive(t, conn, request).Str)
		r.logged += number(t, info, "quorate_log_bytes:")
		r.allocated += number(t, info, "go_heap_alloc:")
		r.collections += number(t, info, "go_gc_runs:")
	}
	if privateNetwork() {
		devices, err := os.ReadFile("/proc/net/dev")
		must(t, err)
		r.sent = number(t, string(devices), " lo:")
	}
	return r
}

// measure returns the cost of one call, including its write-backs.
func (m *meter) measure(t *testing.T, c *Client, x Case) usage {
	var from, to reading
	c.Call(t, x, func() {
		from = m.read(t, c)
		if from.collections != m.collected.collections || from.allocated > m.collected.allocated+256<<20 {
			for _, conn := range m.conns {
				e2e.Do(t, conn, "MEMORY", "PURGE")
			}
			from = m.read(t, c)
			m.collected = from
		}
	}, func() { to = m.read(t, c) })
	u := usage{to.logged - from.logged, to.sent - from.sent, to.allocated - from.allocated}
	if to.collections != from.collections {
		u.allocated = 1 << 30 // A node reached its memory limit.
	}
	return u
}

// privateNetwork reports whether loopback is the only interface that is up, as it is in the
// namespace that e2e.Main creates. Otherwise, the network counters include unrelated traffic.
var privateNetwork = sync.OnceValue(func() bool {
	all, err := net.Interfaces()
	for _, i := range all {
		if i.Flags&(net.FlagUp|net.FlagLoopback) == net.FlagUp {
			return false
		}
	}
	return err == nil && runtime.GOOS == "linux"
})
