package figures

import (
	"time"

	"github.com/quorate/quorate/manager/state"
)

// This file computes the metrics of databases and of the cluster from what each machine has
// measured locally. A row holds the metrics of one interval, indexed by the constants in
// columns.go, whose order the loops here rely on. A member is a database's server process on one
// machine, and reports a row for each of its shards.

// snapshot holds the metrics of all machines for one interval, by machine ID.
type snapshot map[int]*machineSample

// database aggregates the metrics of a database's shards. Client traffic is summed over all
// members. The replicas of a shard hold the same data, but some may lag, so data columns use the
// maximum among them. It returns false if no member has reported.
func (all snapshot) database(d *state.Database, start int64) (row, bool) {
	var shards []row
	groups := map[int][]float64{} // the data columns of each shard
	sum := row{start: start, values: make([]float64, len(dataKind.columns))}
	for _, member := range d.Members {
		one := all[member.Machine]
		if one == nil {
			continue
		}
		for id, r := range one.members[member.ID] {
			shards = append(shards, r)
			sum.seconds = max(sum.seconds, r.seconds)
			group := groups[id]
			if group == nil {
				group = make([]float64, len(dataKind.columns))
				groups[id] = group
			}
			for i := keys; i < copied; i++ {
				group[i] = max(group[i], r.values[replicated(i)])
			}
			for i := leases; i <= captureRejections; i++ {
				group[i] = max(group[i], r.values[i])
			}
		}
	}
	for _, r := range shards {
		part := r.seconds / max(sum.seconds, 1e-9) // a server may have started mid-interval
		for i := range keys {
			sum.values[i] += r.values[i] * part
		}
		for i := latencies; i < len(r.values); i++ {
			sum.values[i] += r.values[i] * part
		}
		for _, i := range []int{hits, misses} { // each replica answers reads of its own
			sum.values[i] += max(0, r.values[i]-r.values[replicated(i)]) * part
		}
		sum.values[copied] += r.values[copied]
		sum.values[leads] += r.values[leads]
	}
	for _, i := range []int{lastUsed, lastSave} {
		sum.values[i] = 0
		for _, r := range shards {
			sum.values[i] = max(sum.values[i], r.values[i])
		}
	}
	withTTL := 0.0
	for _, values := range groups {
		addCoordination(sum.values, values)
		for i := keys; i < copied; i++ {
			if i == averageTTL {
				withTTL += values[averageTTL] * values[expires]
				continue
			}
			sum.values[i] += values[i]
		}
	}
	sum.values[used] = sum.values[data]
	if d.Wanted.Replicated {
		sum.values[used] *= 2 // As in Redis Enterprise, which counts a primary and one replica.
	}
	sum.values[averageTTL] = withTTL / max(1, sum.values[expires])
	return sum, len(shards) > 0
}

// replicated returns the column with the part of a data column that all replicas have in common.
func replicated(column int) int {
	switch column {
	case hits:
		return loggedHits
	case misses:
		return loggedMisses
	}
	return column
}

// cluster adds up the metrics of the machines.
func (all snapshot) cluster(start int64) (row, bool) {
	sum := row{start: start, values: make([]float64, len(machineKind.columns))}
	for _, one := range all {
		sum.seconds = max(sum.seconds, one.machine.seconds)
		for i, v := range one.machine.values {
			sum.values[i] += v
		}
	}
	return sum, sum.values[machines] > 0
}

// latest returns the cached metrics of all machines, without any request. They are ten-second
// averages, so that a one-second spike triggers no alert.
func (k *Keeper) latest() snapshot {
	k.mu.Lock()
	defer k.mu.Unlock()
	all := snapshot{}
	for id, one := range k.known {
		if id == k.Cluster.Machine() && k.here != nil {
			one = k.here
		}
		if one.machine.values != nil {
			all[id] = one.latest()
		}
	}
	return all
}

// staleAfter is the age at which a machine's last reported traffic stops counting.
const staleAfter = 30 * time.Second

// latest returns a copy of the sample in which all shard rows have equal weight. If the sample is
// stale, those rows lose their traffic, but keep their key counts and data sizes.
func (o *machineSample) latest() *machineSample {
	now := &machineSample{at: o.at, machine: o.machine, members: map[int]map[int]row{}}
	for member, groups := range o.members {
		for id, r := range groups {
			if time.Since(o.at) > staleAfter {
				values := make([]float64, len(r.values))
				copy(values[lastSave:hits], r.values[lastSave:hits])
				r.values = values
			}
			r.seconds = 1
			now.shardsOf(member)[id] = r
		}
	}
	return now
}
