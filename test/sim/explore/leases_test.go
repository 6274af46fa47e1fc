package explore

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/simulated"
)

// TestLeaseOutages runs the outages in which nodes refuse renewals while their shards are healthy.
// The fixed seeds may not draw them.
func TestLeaseOutages(t *testing.T) {
	if !simulated.Supported {
		t.Skip("the build tag hooks is not set")
	}
	for _, name := range []string{"late listeners", "single listener", "unassigned slot", "long pause"} {
		t.Run(name, func(t *testing.T) {
			p := &Plan{
				Seed:     1,
				Topology: Topology{Nodes: 3, Shards: 4, Cluster: name == "unassigned slot", Link: time.Millisecond, Disk: time.Millisecond},
				Outages:  []Fault{{Kind: name, For: 2 * leaseTTL, Target: aPrimary}},
			}
			p.Features = p.deployment().Limit(p.Features)
			r := execute(t, p)
			for _, f := range r.Findings {
				if f.Known() == "" {
					t.Errorf("%v\n%s", f, strings.Join(r.Timeline, "\n"))
				}
			}
		})
	}
}
