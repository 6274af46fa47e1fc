package migration

import (
	"fmt"
	"testing"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// A node that has served alone is at the newest feature level. If it kept that level in the server that
// it joins, its first entry as a primary would stop the nodes of the previous release.
func TestJoiningNodeTakesLevelOfServer(t *testing.T) {
	t.Parallel()
	for name, o := range map[string]harness.Options{
		"previous release": {Binary: harness.Previous(t)},
		"held level":       {Args: []string{"--quorate-feature-level", "7"}},
	} {
		t.Run(name, func(t *testing.T) {
			o.Kind, o.Nodes = harness.Quorate{}, 1
			old := harness.New(t, o).Addr(0)
			mustSucceed(t, old, "SET k before")
			level, err := e2e.InfoOf(old, "quorate", "feature_level")
			e2e.Must(t, err)
			addr, _ := e2e.StartNode(t)
			mustSucceed(t, addr, "SET k own")
			awaitReplyWith(t, addr, "INFO quorate", fmt.Sprint("\nfeature_level:", int(rules.Newest)))
			e2e.ReplicaOf(t, addr, old)
			awaitReplyWith(t, addr, "GET k", "before")
			awaitReplyWith(t, addr, "INFO quorate", "\nfeature_level:"+level)
		})
	}
}
