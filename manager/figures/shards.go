package figures

import (
	"slices"
	"sort"

	"github.com/quorate/quorate/manager/state"
)

// This file computes each shard's request rate and latency for /v1/shards/stats. Clients can send a
// request to any member (server process) of a database, even to a witness, which holds no data in
// memory. Each member counts what it receives, so a shard's load is a sum over all members. A row
// holds the metrics of one interval, and a ring holds the rows of one resolution.

// replicaRows holds one ring of a database's metrics, by member and shard. Shard 0 stands for a
// witness, which exists only in a database with a single shard.
type replicaRows map[int]map[int][]row

// sourcesOf returns the names of the series that served needs for the replica with a given ID.
func sourcesOf(s *state.State, replica int) (names []string) {
	for _, d := range s.Databases {
		if slices.ContainsFunc(d.Members, func(m *state.Member) bool { return m.ID == replica/shardsOfMember }) {
			for _, member := range d.Members {
				names = append(names, shardName(ShardID(member, replica%shardsOfMember)), shardName(ShardID(member, 0)))
			}
		}
	}
	return names
}

// replicasByRing selects a database's rows from the series of all machines.
func replicasByRing(d *state.Database, known map[int]map[string]rings) []replicaRows {
	all := make([]replicaRows, len(Rings))
	for ring := range all {
		all[ring] = replicaRows{}
		for _, member := range d.Members {
			all[ring][member.ID] = map[int][]row{}
		}
	}
	for _, member := range d.Members {
		for shard := range shardsOfMember {
			for ring, rows := range known[member.Machine][shardName(ShardID(member, shard))] {
				all[ring][member.ID][shard] = rows
			}
		}
	}
	return all
}

// served returns the rows of a replica with the requests of its shard, instead of those that its
// server received for all shards. A shard's requests arrive at all members, and are attributed to
// the replica that was its primary at the time.
//
// Rows from releases that did not count by shard are returned unchanged.
func (all replicaRows) served(member, shard, ring int) []row {
	rows := slices.Clone(all[member][shard])
	for i, r := range rows {
		if r.values[countsByShard] == 0 {
			continue
		}
		v := slices.Clone(r.values)
		clear(v[reads : otherTime+1])
		for _, shards := range all {
			for _, source := range []int{shard, 0} {
				if calls, micros, ok := receivedDuring(shards[source], r, ring); ok {
					v[others] += calls * v[leads]
					v[otherTime] += micros * v[leads]
				}
			}
		}
		rows[i].values = v
	}
	return rows
}

// receivedDuring returns the rate and duration of a member's requests for a shard in r's period.
func receivedDuring(rows []row, r row, ring int) (calls, micros float64, ok bool) {
	if ring == 0 {
		if same, ok := covering(rows, r.start); ok {
			return same.values[shardCalls], same.values[shardTime], true
		}
		return 0, 0, false
	}
	i := sort.Search(len(rows), func(i int) bool { return rows[i].start >= r.start })
	if i == len(rows) || rows[i].start != r.start {
		return 0, 0, false
	}
	part := min(1, rows[i].seconds/max(r.seconds, 1e-9)) // the member may have been down for a while
	return rows[i].values[shardCalls] * part, rows[i].values[shardTime] * part, true
}
