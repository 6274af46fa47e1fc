package membership

import (
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/rules"
)

// TestReportAddress checks that a node replaces its address in the slot map with a loopback address
// only after it has found another member, or if it has none to find.
func TestReportAddress(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		nodes   int
		host    string
		found   map[string]string
		reports bool
	}{
		"no member found yet":      {2, "127.0.0.1", nil, false},
		"members on this machine":  {2, "127.0.0.1", map[string]string{testID(2): "127.0.0.1:16380"}, true},
		"alone":                    {1, "127.0.0.1", nil, true},
		"another external address": {2, "10.0.0.9", nil, true},
	} {
		n, _ := testCore(t, clusterMode, testMap(t, c.nodes, 1, rules.Newest))
		var log strings.Builder
		n.Log = hclog.New(&hclog.LoggerOptions{Output: &log, Level: hclog.Debug})
		self := *testNode(1)
		self.Host = c.host
		n.SetSelf(self)
		ad := NewAddresses(n)
		ad.book.found.Store(&c.found)
		ad.reportAddress(t.Context(), newSearch(&ad))
		// The test node has no control group, so it logs each proposal as failed.
		if got := strings.Contains(log.String(), "the slot map was not changed"); got != c.reports {
			t.Errorf("%s: the node reports its address: %v, want %v", name, got, c.reports)
		}
	}
}
