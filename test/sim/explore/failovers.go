package explore

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/rules"
)

// NewFailovers returns a plan in which every surviving node can find the outcome of each write. It has
// three full nodes, of which one is down at most. Any -UNCERTAIN is therefore a finding. In the plans of
// NewPlan, faults overlap so often that they would excuse it.
//
// In a third of the plans, no node crashes. Every command that takes effect must then get its reply.
func NewFailovers(seed uint64) *Plan {
	r := rand.New(rand.NewPCG(seed, 4))
	p := NewPlan(seed)
	for p.Nodes != 3 || p.Witness || p.Secondary > 0 || !p.Has(rules.Tickets) {
		p = NewPlan(r.Uint64())
	}
	p.Seed, p.Certain, p.Rounds, p.Faults, p.Lasting, p.Outages = seed, true, 1, nil, nil, nil
	// With so short a log, a node gets a snapshot in place of the entry that would tell it an outcome.
	// A long log of tiny segments would then exhaust the file descriptors.
	p.Knobs = slices.DeleteFunc(p.Knobs, func(k string) bool {
		name, _, _ := strings.Cut(k, "=")
		return slices.Contains([]string{"snapshot-bytes", "trailing-entries", "last-entries", "segment-bytes"}, name)
	})
	const recovery = 6 * time.Second // A node has then rejoined.
	// It may still be loading during the lesser fault that follows its restart.
	if seed%5 >= 3 {
		p.Replay = recovery * 2 / 3
	}
	failures, others := []string{"crash", "crash", "restart"}, []string{"resets", "resets", "failover", "migration"}
	if p.Orderly = seed%3 == 1; p.Orderly {
		failures = []string{"restart"}
	}
	// Only several shards in plain mode move away from a broken link, and a migration could leave one.
	if p.Shards > 1 && !p.Cluster && !p.Replicas && seed%3 == 0 {
		failures, others = []string{"cut link", "cut link", "restart"}, others[:3]
	}
	for at := between(r, 0, 2*time.Second); at < faultPeriod; at += recovery {
		down := drawFault(r, failures)
		down.Target, down.At, down.For = aPrimary, at, between(r, time.Second/2, 2*time.Second)
		if down.Kind == "cut link" {
			down.For *= 6 // It usually outlasts the time for which a node tries to find an outcome.
		}
		at += down.For
		other := drawFault(r, others)
		other.At, other.For = at+recovery/2, time.Second
		p.Faults = append(p.Faults, down, other)
	}
	if last := &p.Faults[len(p.Faults)-1]; p.Orderly && seed%2 == 0 { // A removal is a planned stop too.
		last.Kind, last.For = "replacement", recovery
	}
	if seed%4 == 3 { // The libraries change during each of these faults.
		for _, f := range slices.Clone(p.Faults) {
			f.Kind, f.Target, f.Node, f.At, f.For = "new libraries", anyNode, f.Node+1, max(f.At-time.Second/4, 0), time.Second
			p.Faults = append(p.Faults, f)
		}
	}
	p.Features = p.deployment().Limit(p.Features)
	return p
}
