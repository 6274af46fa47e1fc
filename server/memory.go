package server

import (
	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node"
)

var memoryDirectives = []string{"maxmemory", "maxmemory-policy", "maxmemory-samples", "maxmemory-eviction-tenacity",
	"lfu-log-factor", "lfu-decay-time", "quorate-script-steps", "quorate-script-memory"}

// memoryLimit returns the shards' memory settings.
func memoryLimit(s *config.Settings) fsm.MemoryLimit {
	policy, _ := fsm.PolicyNamed(s.MaxMemoryPolicy) // Already validated.
	return fsm.MemoryLimit{Max: s.MaxMemory, Policy: policy, Samples: int(s.MaxMemorySamples), Tenacity: int(s.MaxMemoryTenacity),
		LogFactor: int(s.LFULogFactor), DecayTime: int(s.LFUDecayTime),
		ScriptSteps: s.ScriptSteps, ScriptBytes: s.ScriptMemory}
}

// evictOnLimitChange triggers eviction as soon as maxmemory or its policy changes.
func evictOnLimitChange(cfg *config.Config, n *node.Node) {
	soon := func(*config.Settings) {
		for _, g := range n.Router.Led() {
			g.Eviction.EvictSoon()
			n.Memory.HandleGrowth(g.ID())
		}
	}
	cfg.OnChange("maxmemory", soon)
	cfg.OnChange("maxmemory-policy", soon)
}

// warnOfMaxMemory warns whenever maxmemory is set below the memory in use, as Redis does.
func warnOfMaxMemory(cfg *config.Config, n *node.Node, used func() int64, log hclog.Logger) {
	cfg.OnChange("maxmemory", func(s *config.Settings) {
		if now := used(); s.MaxMemory > 0 && n.Memory.MaxMemory(s.MaxMemory) < now {
			log.Warn("the new maxmemory is below the memory in use: keys will be evicted or writes refused, depending on maxmemory-policy",
				"maxmemory", s.MaxMemory, "used", now)
		}
	})
}
