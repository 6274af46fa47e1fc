package machine

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/cluster/clustertest"
)

// TestNewerNeedsEveryReport checks that a silent machine prevents a restore from the first attempt.
func TestNewerNeedsEveryReport(t *testing.T) {
	for machines := 1; machines <= 2; machines++ {
		c := clustertest.New(t, machines)
		// Without a client, every request to another machine fails.
		p := &peers{cluster: new(atomic.Pointer[cluster.Cluster]), seen: map[int]contact{},
			report: func(context.Context, bool) *Report { return &Report{} }}
		p.cluster.Store(c.Cluster)
		if err := p.newer(t.Context(), c.State()); (err == nil) != (machines == 1) {
			t.Errorf("with %d machines: %v", machines, err)
		}
	}
}
