package explore

import (
	"fmt"
	"slices"
	"strconv"
)

// This file configures the servers. Beyond what the plan has drawn, they differ from the defaults
// only where the topology requires it, or for the reason that stands beside a directive.

// directives returns the configuration of the ith server of a region.
func (w *world) directives(region, i int) []string {
	p := w.plan
	args := p.Features.Required(programs, p.Cluster && region != oracleRegion)
	if region == oracleRegion {
		return append(args, "--save", "") // It is not under test, and the file would only cost time.
	}
	// Nodes on different machines need a secret. Loopback addresses also work without one, as on a
	// developer's machine, and storms and drills cover that.
	if p.Rounds == 1 {
		args = append(args, "--masterauth", "secret of the nodes")
	}
	if p.has("damaged memory") { // Only a comparison finds the damage, and the default interval is an hour.
		args = append(args, "--quorate-compare-every", "20")
	}
	// A replica that has lost its primary is documented to return stale data, which no check
	// accepts.
	if p.Replicas && !p.healthy(p.Rounds) {
		args = append(args, "--replica-serve-stale-data", "no")
	}
	return slices.Concat(args, p.Directives, w.topologyDirectives(region, i))
}

func (w *world) topologyDirectives(region, i int) []string {
	p, first := w.plan, hostName(primaryRegion, 0)
	args := []string{"--quorate-initial-groups", strconv.Itoa(p.Shards)}
	if size := w.size(region); size > 1 && (!p.Cluster || i < size) {
		args = append(args, "--quorate-initial-nodes")
		for k := range size {
			args = append(args, hostName(region, k)+":6379")
		}
	}
	if p.Cluster {
		args = append(args, "--cluster-enabled", "yes")
	}
	if p.Replicas && i > 0 {
		args = append(args, "--replicaof", first, "6379")
	}
	if p.Witness && i == p.Nodes-1 {
		args = append(args, "--quorate-witness", "yes")
	}
	if p.Secondary > 0 {
		args = append(args, "--quorate-region", fmt.Sprint("r", region), "--quorate-region-secret", "secret of the regions")
	}
	if region == secondaryRegion {
		args = append(args, "--quorate-region-of", first+":6379")
	}
	return args
}
