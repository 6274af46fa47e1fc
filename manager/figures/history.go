package figures

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/state"
)

// This file gathers the metrics history for the statistics API. Any manager answers, but the
// history is spread over the machines: each stores its own, that of its shard replicas, and that of
// the databases with a member (a server process) there. A series is the history of one object. It
// has a ring buffer for each resolution, with one row per interval. Ring 0 has one-second rows, and
// ring 1 ten-second rows.

// span selects the resolutions and the time range of a history query.
type span struct {
	rings    []int
	from, to int64 // Unix time; 0 means unbounded
}

// of returns the time range, limited to a ring's retention period. A ring can still hold older
// rows, in slots that were not overwritten because the machine was down.
func (w *span) of(ring int) (from, to int64) {
	now := time.Now().Unix()
	from, to = max(w.from, now-int64(Rings[ring].Rows+1)*Rings[ring].Seconds), now+1
	if w.to != 0 {
		to = min(to, w.to)
	}
	return from, to
}

// rings holds the rows of one series, by index in Rings.
type rings map[int][]row

func (k *Keeper) localHistory(name string, w *span) rings {
	all := rings{}
	for _, ring := range w.rings {
		from, to := w.of(ring)
		all[ring] = k.seriesFor(name).since(ring, from, to)
	}
	return all
}

// cluster returns the history of the whole cluster.
func (k *Keeper) cluster(ctx context.Context, w *span) rings {
	all := k.localHistory(clusterName, w)
	if slices.Contains(w.rings, 0) {
		from, to := w.of(0)
		all[0] = k.fetchRecent(ctx, machineName).cluster(from, to)
	}
	return all
}

// databases returns the history of databases by ID. For a database without a local member, it
// queries the members' machines.
func (k *Keeper) databases(ctx context.Context, wanted []*state.Database, w *span) map[int]rings {
	all, elsewhere := map[int]rings{}, map[int][]*state.Database{}
	for _, d := range wanted {
		all[d.ID] = k.localHistory(databaseName(d.ID), w)
		if d.MemberOn(k.Cluster.Machine()) == nil {
			for _, member := range d.Members {
				elsewhere[member.Machine] = append(elsewhere[member.Machine], d)
			}
		}
	}
	for id, ds := range elsewhere { // query all of them, and keep the longest history
		q := &peerQuery{rings: w.rings, from: w.from, to: w.to}
		for _, d := range ds {
			q.names = append(q.names, databaseName(d.ID))
		}
		t := &table{}
		if k.queryOne(ctx, id, q, t) != nil {
			continue
		}
		for _, d := range ds {
			for _, ring := range w.rings {
				from, to := w.of(ring)
				rows := slices.DeleteFunc(t.rows(databaseName(d.ID), ring), func(r row) bool { return r.start+Rings[ring].Seconds <= from || r.start >= to })
				if len(rows) > len(all[d.ID][ring]) {
					all[d.ID][ring] = rows
				}
			}
		}
	}
	if slices.Contains(w.rings, 0) && len(wanted) > 0 {
		from, to := w.of(0)
		now := k.fetchRecent(ctx, "shard-")
		for _, d := range wanted {
			all[d.ID][0] = now.database(d, from, to)
		}
	}
	return all
}

func (k *Keeper) queryOne(ctx context.Context, machine int, q *peerQuery, t *table) error {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	return k.Ask(ctx, machine, q.path(), t)
}

// recentRows holds the one-second rows of all machines. Databases and the cluster have no stored
// rows at this resolution, so theirs are aggregated on demand.
type recentRows struct {
	machines map[int][]row
	members  map[int]map[int]map[int][]row // by machine, member and shard
}

// fetchRecent fetches the one-second ring of the named series from all machines.
func (k *Keeper) fetchRecent(ctx context.Context, names ...string) *recentRows {
	all := &recentRows{machines: map[int][]row{}, members: map[int]map[int]map[int][]row{}}
	for id, t := range k.queryAll(ctx, &peerQuery{names: names, rings: []int{0}, fresh: true}) {
		all.machines[id], all.members[id] = t.rows(machineName, 0), map[int]map[int][]row{}
		for name := range t.Series {
			if shard := shardNumber(name); shard != 0 {
				member := shard / shardsOfMember
				if all.members[id][member] == nil {
					all.members[id][member] = map[int][]row{}
				}
				all.members[id][member][shard%shardsOfMember] = t.rows(name, 0)
			}
		}
	}
	return all
}

// starts returns the distinct start times of the rows in [from, to), oldest first. It keeps only
// the newest ones that fit into the one-second ring.
func starts(from, to int64, series ...[]row) []int64 {
	all := map[int64]bool{}
	for _, rows := range series {
		for _, r := range rows {
			if r.start >= from && r.start < to {
				all[r.start] = true
			}
		}
	}
	sorted := slices.Sorted(maps.Keys(all))
	return sorted[max(0, len(sorted)-Rings[0].Rows):]
}

// cluster adds up the machines, second by second.
func (all *recentRows) cluster(from, to int64) (sums []row) {
	for _, start := range starts(from, to, slices.Collect(maps.Values(all.machines))...) {
		now := snapshot{}
		for id, rows := range all.machines {
			if r, ok := covering(rows, start); ok {
				now[id] = &machineSample{machine: r}
			}
		}
		if r, ok := now.cluster(start); ok {
			sums = append(sums, r)
		}
	}
	return sums
}

// database adds up the members of a database, second by second.
func (all *recentRows) database(d *state.Database, from, to int64) (sums []row) {
	var series [][]row
	for _, member := range d.Members {
		series = slices.AppendSeq(series, maps.Values(all.members[member.Machine][member.ID]))
	}
	for _, start := range starts(from, to, series...) {
		now := snapshot{}
		for _, member := range d.Members {
			one := &machineSample{members: map[int]map[int]row{}}
			for group, rows := range all.members[member.Machine][member.ID] {
				if r, ok := covering(rows, start); ok {
					one.shardsOf(member.ID)[group] = r
				}
			}
			now[member.Machine] = one
		}
		if r, ok := now.database(d, start); ok {
			sums = append(sums, r)
		}
	}
	return sums
}

// covering returns the row whose measurement includes the second at start, or else the previous row
// if it is at most ten seconds older. Idle servers are sampled only every ten seconds.
func covering(rows []row, start int64) (row, bool) {
	for i := len(rows) - 1; i >= 0; i-- {
		r := rows[i]
		if r.start >= start && (i == 0 || rows[i-1].start < start) && r.start-max(1, int64(r.seconds+0.5)) < start {
			r.seconds = 1
			return r, true
		}
		if r.start < start {
			r.seconds = 1
			return r, start-r.start <= Rings[1].Seconds
		}
	}
	return row{}, false
}

// machinesAndShards returns the history of machines and their shard replicas, by machine ID and
// series name. For an unreachable machine, it returns the last known ten-second rows, if w includes
// that ring.
func (k *Keeper) machinesAndShards(ctx context.Context, names []string, w *span) map[int]map[string]rings {
	q := &peerQuery{names: names, rings: w.rings, from: w.from, to: w.to, fresh: slices.Contains(w.rings, 0)}
	answers, all := k.queryAll(ctx, q), map[int]map[string]rings{}
	for id, t := range answers {
		all[id] = map[string]rings{}
		for name := range t.Series {
			one := rings{}
			for _, ring := range w.rings {
				from, to := w.of(ring)
				one[ring] = slices.DeleteFunc(t.rows(name, ring), func(r row) bool { return r.start+Rings[ring].Seconds <= from || r.start >= to })
			}
			all[id][name] = one
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for id, one := range k.known {
		if answers[id] != nil || !slices.Contains(w.rings, 1) {
			continue
		}
		all[id] = map[string]rings{machineName: {1: {one.machine}}}
		for member, groups := range one.members {
			for group, r := range groups {
				all[id][shardName(member*shardsOfMember+group)] = rings{1: {r}}
			}
		}
	}
	for _, series := range all {
		maps.DeleteFunc(series, func(name string, _ rings) bool {
			return !slices.Contains(names, name) && !(slices.Contains(names, "shard-") && strings.HasPrefix(name, "shard-"))
		})
	}
	return all
}
