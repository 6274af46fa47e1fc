package node

import (
	"errors"
	"testing"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/core"
)

// TestGrownNodeRepairsReplicas covers a replica that was opened while its node was standalone.
func TestGrownNodeRepairsReplicas(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		fatal := make(chan error, 1)
		c := startClusterWith(t, 1, func(_ int, o *Options) {
			self := o.Self
			o.Cluster, o.InitialNodes = false, nil
			o.Meet = func(o *Options) error { o.Self = self; return nil }
			o.CompareEvery = func() time.Duration { return time.Millisecond }
			o.Fatal = func(err error) { fatal <- err }
		})
		n := c.nodes[0]
		c.wait("the node serves", func() bool { return !n.Startup.Loading() && n.Forwarder.Here() != nil })
		o, diverged := n.groupOptions(core.PlainGroup), &fsm.DivergedError{}
		if o.OnDiverged == nil || o.SnapshotTurn == nil {
			t.Fatal("the replica lacks the callbacks of a clustered node")
		}
		if o.OnDiverged(n.Forwarder.Here(), diverged); len(fatal) == 0 || !errors.Is(<-fatal, diverged) {
			t.Fatal("a standalone node continues after a divergence")
		}
		if err := n.Bootstrap.EnsureClustered(); err != nil {
			t.Fatal(err)
		}
		c.wait("a comparison", func() bool { return n.Repair.Compared().Done > 0 })
	})
}
