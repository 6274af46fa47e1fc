package plain

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// TestRepliesWhileForming checks that a node that waits for the other initial nodes tells clients
// to retry. It must not fail permanently, or apply a cluster-wide change only to itself.
func TestRepliesWhileForming(t *testing.T) {
	t.Parallel()
	common := []string{
		"SET k v", "TS.CREATE k", "FT._LIST", "CHANGES LIST", "LEASE ACQUIRE k me 10000", "EVAL return 1 k",
		"ACL SETUSER ann on", "ACL SETUSER ann +@json", "CONFIG SET notify-keyspace-events KEA",
		"CONFIG SET requirepass secret", "CLIENT OPERATOR-TERM 1", "SAVE",
	}
	for cluster, own := range map[string][]string{
		"no":  {"FAILOVER", "FLUSHALL"},
		"yes": {"SCRIPT LOAD return", "FLUSHALL", "FUNCTION FLUSH"},
	} {
		t.Run("cluster-enabled "+cluster, func(t *testing.T) {
			t.Parallel()
			ports, err := harness.FreePorts(3, 0)
			e2e.Must(t, err)
			addrs, dir := harness.Addrs(ports), t.TempDir()
			e2e.StartIn(t, dir, harness.Quorate{Plain: true, Cluster: cluster == "yes"}.Args(addrs, 0, dir))
			e2e.AwaitText(t, addrs[0], "PING")

			var clients sync.WaitGroup // Some commands wait for several seconds.
			for _, command := range slices.Concat(common, own) {
				clients.Go(func() {
					r, err := wire.Once(t.Context(), addrs[0], 2*time.Minute, strings.Fields(command)...)
					if !e2e.Transient(r) {
						t.Errorf("%s: got %q (%v), want an error that clients retry", command, r.Raw, err)
					}
				})
			}
			clients.Wait()
			// A wrong secret may be the reason why the node cannot join.
			e2e.Text(t, addrs[0], "CONFIG", "SET", "masterauth", "corrected")
		})
	}
}
