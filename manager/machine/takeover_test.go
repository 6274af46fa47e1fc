package machine

import (
	"testing"
	"time"

	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/state"
)

// TestSuccessor checks that the first remaining manager replaces a failed leader, but not one that
// may only be restarting.
func TestSuccessor(t *testing.T) {
	c := clustertest.New(t, 3)
	m := &monitor{core: &core{}}
	m.cluster.Store(c.Cluster)
	for name, one := range map[string]struct {
		leader int
		away   map[int]time.Duration
		want   bool
	}{
		"it answers":               {2, nil, false},
		"it is started again":      {2, map[int]time.Duration{2: 8 * time.Second}, false},
		"it is gone":               {2, map[int]time.Duration{2: time.Minute}, true},
		"so is another one":        {3, map[int]time.Duration{2: time.Minute, 3: time.Minute}, true},
		"this one leads":           {1, map[int]time.Duration{2: time.Minute}, false},
		"nobody has led before":    {0, nil, false},
		"it has left the cluster":  {9, map[int]time.Duration{9: time.Minute}, false},
		"another one isn't needed": {2, map[int]time.Duration{3: time.Minute}, false},
	} {
		m.peers = &peers{cluster: &m.cluster, seen: map[int]contact{}}
		for id := 2; id <= 3; id++ {
			m.peers.seen[id] = contact{at: time.Now().Add(-one.away[id]), tried: true, report: &Report{}}
		}
		s := c.State().Clone()
		s.Leader = one.leader
		if got := m.successor(s); got != one.want {
			t.Errorf("%s: %t", name, got)
		}
	}
	if m.successor(&state.State{}) {
		t.Error("of no cluster")
	}
}
