package admin

import (
	"testing"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/metrics"
)

// TestTotalsCountClientWork checks that replication is no request, and that waiting is no latency.
func TestTotalsCountClientWork(t *testing.T) {
	cfg, err := config.Load(config.Invocation{}, nil, config.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for name, calls := range map[string]int64{
		"regions|call": 0, "regions|link": 0, "replconf": 0, "psync": 0, "sync": 0,
		"wait": 1, "waitaof": 1, "regions|await": 1, "regions|confirm": 1,
	} {
		c := NewCounters(metrics.New(nil, nil), cfg)
		c.Observe(&command.Spec{Name: name}, 1, time.Second, false)
		if got := c.kinds()[2]; got.Calls != calls || got.Micros != 0 || c.latencyBuckets() != "" {
			t.Errorf("%s: totals %+v and latencies %q, want %d calls without latency", name, got, c.latencyBuckets(), calls)
		}
		if c.calls(name) != 1 {
			t.Errorf("%s is missing from commandstats", name)
		}
	}
}
