package membership

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
)

// TestMayTakeOver checks "Servers with two nodes" in docs/run.md: the replica may take over only
// after a clean shutdown that left it with all the data, and only until the primary returns.
func TestMayTakeOver(t *testing.T) {
	t.Parallel()
	n, _ := testCore(t, plainMode, testMap(t, 2, 1, rules.Newest))
	r := Replication{n: n, replicas: core.NewReplicas(n.Core, nil)}
	must(t, r.replicas.OpenLog())
	log := r.replicas.SharedLog()
	defer log.Close()
	must(t, log.Group(core.PlainGroup).StoreLogs([]*raft.Log{{Index: 1, Term: 2}, {Index: 2, Term: 2}}))
	last := &datadir.Entrustment{Index: 2, Term: 2}
	for name, c := range map[string]struct {
		permitted *datadir.Entrustment
		revokedBy string
		want      bool
	}{
		"crash":                      {nil, "", false},
		"clean shutdown":             {last, "", true},
		"log has grown":              {&datadir.Entrustment{Index: 1, Term: 2}, "", false},
		"entry is missing":           {&datadir.Entrustment{Index: 3, Term: 2}, "", false},
		"other term":                 {&datadir.Entrustment{Index: 2, Term: 1}, "", false},
		"primary has returned":       {last, ownCluster, false},
		"primary of another cluster": {last, testID(101), true},
	} {
		must(t, n.UpdateIdentity(func(next *datadir.Identity) bool { next.Entrusted = c.permitted; return true }))
		if c.revokedBy != "" {
			_, err := r.serveReclaim(t.Context(), testID(2), encode(t, c.revokedBy))
			must(t, err)
		}
		if got := r.mayTakeOver(); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
