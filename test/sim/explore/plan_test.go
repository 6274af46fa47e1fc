package explore

import (
	"slices"
	"testing"
)

// draws are the kinds of plan that the fixed seeds must include.
var draws = map[string]func(p *Plan) bool{
	"default settings and faults":       func(p *Plan) bool { return p.Default() && len(p.Faults) > 0 },
	"low limits on several shards":      func(p *Plan) bool { return len(p.Knobs) > 0 && p.Shards > 1 },
	"a lower feature level":             func(p *Plan) bool { return p.Level != 0 && p.Nodes > 1 },
	"a lower feature level with shards": func(p *Plan) bool { return p.Level != 0 && p.sharded() },

	"one node":                             func(p *Plan) bool { return p.Nodes == 1 },
	"five nodes":                           func(p *Plan) bool { return p.Nodes == 5 },
	"a witness":                            func(p *Plan) bool { return p.Witness },
	"a distant node":                       func(p *Plan) bool { return p.Distant },
	"replicas without faults":              func(p *Plan) bool { return p.Replicas && p.healthy(0) },
	"replicas with shards, without faults": func(p *Plan) bool { return p.Replicas && p.Shards > 1 && p.healthy(0) },
	"replicas with shards":                 func(p *Plan) bool { return p.Replicas && p.Shards > 1 && len(p.Faults) > 0 },
	"a cluster node that leads two shards": func(p *Plan) bool { return p.Cluster && p.Shards > p.Nodes && p.Default() },
	"cross-slot transactions":              func(p *Plan) bool { return p.Cluster && p.Shards > 1 && !p.Features.OneSlot },
	"linearizable replica reads":           func(p *Plan) bool { return p.Cluster && p.Sets("quorate-replica-reads") },
	"a secondary region and faults":        func(p *Plan) bool { return p.Secondary > 0 && len(p.Faults) > 0 },

	"a storm with default settings": func(p *Plan) bool { return p.Rounds > 1 && p.Default() },
	"a storm with low limits":       func(p *Plan) bool { return p.Rounds > 1 && len(p.Knobs) > 0 },
	"a quiet round after faults":    func(p *Plan) bool { return p.Rounds > 1 && !p.quiet(0) && hasQuietRound(p) },
	"a migration":                   func(p *Plan) bool { return p.has("migration") },

	"documents":             func(p *Plan) bool { return p.Features.Documents },
	"commands for all keys": func(p *Plan) bool { return p.Features.AllKeys && p.Shards > 1 },
	"locked keys that expire": func(p *Plan) bool {
		return p.Features.Expiry && p.Shards > 1 && !p.Features.OneSlot && len(p.Faults) > 0
	},
	// A fault could make the region copy whole slots, which would repair the effects of a bad
	// rollback.
	"retried scripts with a secondary region, and no faults": func(p *Plan) bool {
		return p.Features.Scripts && p.Features.Undeclared && p.Shards > 1 && p.Secondary > 0 && len(p.Faults) == 0
	},
}

func hasQuietRound(p *Plan) bool {
	for round := range p.Rounds {
		if p.quiet(round) {
			return true
		}
	}
	return false
}

// TestFixedSeeds checks the plans of the fixed seeds, without running them. After a change to
// NewPlan, it suggests seeds for whatever they no longer cover.
func TestFixedSeeds(t *testing.T) {
	for name, has := range draws {
		if slices.ContainsFunc(fixedSeeds, func(seed uint64) bool { return has(NewPlan(seed)) }) {
			continue
		}
		var others []uint64
		for seed := uint64(1); seed < 5000 && len(others) < 8; seed++ {
			if has(NewPlan(seed)) {
				others = append(others, seed)
			}
		}
		t.Errorf("no fixed seed has %s; these do: %v", name, others)
	}
}

// TestDefaultsAreMostLikely checks that about half of all plans change no setting at all.
func TestDefaultsAreMostLikely(t *testing.T) {
	defaults := 0
	for seed := range uint64(1000) {
		if NewPlan(seed).Default() {
			defaults++
		}
	}
	if defaults < 450 {
		t.Errorf("only %d of 1000 plans have the default settings", defaults)
	}
}
