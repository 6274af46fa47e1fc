package server

import (
	"path/filepath"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/server/network"
	"github.com/quorate/quorate/slots"
)

// clusterSettings applies the cluster-wide settings that this node saved during its last run. It
// must run before other components read the configuration.
func clusterSettings(cfg *config.Config, log hclog.Logger) (*admin.ClusterSettings, error) {
	s := cfg.Current()
	c := &admin.ClusterSettings{Config: cfg, Path: filepath.Join(s.DataPath(), "settings.json"), Warn: log.Warn, Info: log.Info}
	return c, c.Restore() // A node that has always been standalone has no such file.
}

// followSettings starts applying changes of the cluster-wide settings to this node. All
// configuration hooks must already be registered.
func followSettings(n *node.Node, c *admin.ClusterSettings) {
	apply := func(s *slots.Settings) map[string]string { return c.Apply(n.Map().Cluster, s) }
	n.Settings.FollowSettings(c.Revision(), apply, c.Check)
}

// probeReplicasOnChange makes the shards that this node leads contact their replicas before a new
// min-replicas-to-write takes effect, so that it is checked against current information.
func probeReplicasOnChange(cfg *config.Config, n *node.Node) {
	cfg.OnApply(func(_, next *config.Settings) error {
		for _, g := range n.Router.Led() {
			if next.MinReplicasToWrite > 0 {
				g.LookForReplicas()
			}
		}
		return nil
	}, "min-replicas-to-write", "min-replicas-max-lag")
}

// replicateEncodingLimits makes CONFIG SET commit changed encoding thresholds to the logs of the
// shards that this node leads, so that all replicas apply them at the same entry.
func replicateEncodingLimits(cfg *config.Config, n *node.Node) {
	var names []string
	for name := range cfg.Current().EncodingLimits() {
		names = append(names, name)
	}
	cfg.OnApply(func(old, next *config.Settings) error {
		if n.Settings.SharesSettings() {
			return nil // The node proposes them itself once all nodes have the new values.
		}
		before := old.EncodingLimits()
		var ops []fsm.Op
		for name, value := range next.EncodingLimits() {
			if before[name] != value {
				ops = append(ops, fsm.Limit(name, value))
			}
		}
		for _, g := range n.Router.Led() {
			if err := g.Propose(&fsm.Unit{Ops: ops}); err != nil {
				return err
			}
		}
		return nil
	}, names...)
}

// syncAsConfigured makes CONFIG SET appendfsync take effect before it replies.
func syncAsConfigured(cfg *config.Config, n *node.Node) {
	cfg.OnApply(func(_, next *config.Settings) error { return n.SetFsync(network.FsyncPolicy(next.AppendFsync)) }, "appendfsync")
}

// keepFree passes changes of quorate-min-free-bytes to the node.
func keepFree(cfg *config.Config, n *node.Node) {
	cfg.OnChange("quorate-min-free-bytes", func(s *config.Settings) { n.Disk().SetMinFree(s.MinFreeSize) })
}
