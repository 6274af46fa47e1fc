package membership

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/placement"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// keyCount is the number of keys in the only shard: 0, 1, or -1 if the shard has no leader.
type keyCount int

func (k keyCount) GroupStats(context.Context, *slots.Map) map[uint32]*placement.LeaderStats {
	if k < 0 {
		return nil
	}
	stats := &placement.LeaderStats{}
	if k > 0 {
		stats.Keys = 1
	}
	return map[uint32]*placement.LeaderStats{1: stats}
}

// TestWhichClusterYields checks the note on MEET in docs/commands.md: two clusters merge if one has
// no keys, and neither runs an older release. The tie-break by ID is described in merge.go.
func TestWhichClusterYields(t *testing.T) {
	t.Parallel()
	smaller, larger := testID(99), testID(101)
	for name, c := range map[string]struct {
		other              string // The other cluster's ID.
		ownKeys, otherKeys keyCount
		otherLevel         rules.Level
		yields, reply      string
	}{
		"both empty, own ID larger":  {smaller, 0, 0, rules.Newest, "own", "TRYAGAIN"},
		"both empty, own ID smaller": {larger, 0, 0, rules.Newest, "other", "TRYAGAIN"},
		"own keys outrank the ID":    {smaller, 1, 0, rules.Newest, "other", "TRYAGAIN"},
		"other keys outrank the ID":  {larger, 0, 1, rules.Newest, "own", "TRYAGAIN"},
		"both have keys":             {smaller, 1, 1, rules.Newest, "", "both clusters have keys"},
		"own keys unknown":           {smaller, -1, 0, rules.Newest, "", "TRYAGAIN"},
		"older release":              {smaller, 0, 0, rules.MergesClusters - 1, "", "empty and alone"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, network := testCore(t, clusterMode, testMap(t, 2, 1, rules.Newest))
				yields := ""
				testMux(t, network, 2).Handle(core.SvcDepart, func(context.Context, string, []byte) ([]byte, error) {
					yields += "own"
					return nil, nil
				})
				testMux(t, network, 3).Handle(core.SvcYield, func(context.Context, string, []byte) ([]byte, error) {
					if c.otherKeys > 0 {
						return nil, errClusterHasKeys
					}
					yields += "other"
					return nil, nil
				})
				j := Join{n: n, status: c.ownKeys, security: &LinkSecurity{n: n.Core, protection: protection{ring: testKeys()}}}
				err := j.mergeWith(t.Context(), Invitation{PeerAddr: testNode(3).PeerAddr(), Cluster: c.other},
					core.Hello{Node: testID(3), Cluster: c.other, Level: c.otherLevel}, n.Self())
				synctest.Wait()
				wantError(t, name, err, c.reply)
				if yields != c.yields {
					t.Errorf("cluster %q yields, want %q: %v", yields, c.yields, err)
				}
			})
		})
	}
}
