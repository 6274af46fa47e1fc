package figures

import (
	"context"
	"slices"
	"sync"
	"time"
)

// This file supplies current metrics to the Prometheus exporter. It summarizes the one-second ring
// of each object: the ring buffer with its samples (rows) of the last ten seconds.

// Numbers holds the metrics of one object, with the names and units of the REST API. Now has the
// current value of each gauge, and the mean of each rate over the one-second ring. Most, Least and
// Median are the maximum, minimum and median of the samples in that ring.
type Numbers struct {
	Now, Most, Least, Median map[string]float64
}

// Present holds freshly sampled metrics of the whole cluster. All maps are keyed by ID.
type Present struct {
	Machines  map[int]*Numbers // only those that respond
	Databases map[int]*Numbers
	// Members holds each member's share of its database's client traffic.
	Members map[int]*Numbers
	Shards  map[int]*Numbers
}

// presentCache shares one result among simultaneous callers, such as several Prometheus servers.
// Safe for concurrent use.
type presentCache struct {
	mu   sync.Mutex
	at   time.Time
	last *Present
}

// freshFor is how long presentCache reuses a result.
const freshFor = time.Second

func (p *presentCache) get(ask func() *Present) *Present {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last == nil || time.Since(p.at) > freshFor {
		p.last = ask()
		p.at = time.Now()
	}
	return p.last
}

// Present samples all machines now, unless a result from the last second is cached.
func (k *Keeper) Present(ctx context.Context) *Present {
	// The result is shared, so one caller must not cancel it.
	return k.cache.get(func() *Present { return k.present(context.WithoutCancel(ctx)) })
}

func (k *Keeper) present(ctx context.Context) *Present {
	now := k.fetchRecent(ctx, machineName, "shard-")
	p := &Present{Machines: map[int]*Numbers{}, Databases: map[int]*Numbers{}, Members: map[int]*Numbers{}, Shards: map[int]*Numbers{}}
	for id, rows := range now.machines {
		if len(rows) > 0 {
			p.Machines[id] = machineKind.numbers(machineFields, rows)
		}
	}
	until := time.Now().Unix() + 1
	from := until - Rings[1].Seconds - 1
	s := k.Cluster.State()
	for _, id := range s.DatabaseIDs() {
		d := s.Databases[id]
		if rows := now.database(d, from, until); len(rows) > 0 {
			p.Databases[id] = dataKind.numbers(databaseFields, rows)
		}
		replicas := replicaRows{}
		for _, member := range d.Members {
			replicas[member.ID] = now.members[member.Machine][member.ID]
		}
		for _, member := range d.Members {
			groups, first := replicas[member.ID], shardsOfMember
			for group, rows := range groups {
				if len(rows) > 0 {
					first = min(first, group)
				}
				if len(rows) > 0 && group != 0 {
					p.Shards[ShardID(member, group)] = dataKind.numbers(shardFields, replicas.served(member.ID, group, 0))
				}
			}
			if rows := groups[first]; rows != nil {
				p.Members[member.ID] = dataKind.numbers(databaseFields, rows)
			}
		}
	}
	return p
}

// gaugeColumns are reported with their latest value instead of their mean.
var gaugeColumns = map[*kind][]int{
	dataKind: {clients, resident, blocked, monitors, channels, patterns, fullSyncs, changes, rewriting, lastSave, lastUsed, keys, expires, averageTTL, data, dataPeak, scripts, copied, used, leads,
		leases, leaseAttachedKeys, captures, captureBacklog},
	machineKind: {machines, memory, freeMemory, usableMemory, reservable, diskSize, diskFree, diskAvailable, tempSize, tempFree, tempAvailable, machineClients, machineResident, rewrites},
}

// numbers summarizes an object's one-second rows, of which there must be at least one.
func (k *kind) numbers(fields []field, rows []row) *Numbers {
	last := rows[len(rows)-1]
	now := k.mean(last.start, float64(Rings[1].Seconds), rows)
	for _, i := range gaugeColumns[k] {
		now.values[i] = last.values[i]
	}
	n := &Numbers{Now: map[string]float64{}, Most: map[string]float64{}, Least: map[string]float64{}, Median: map[string]float64{}}
	for _, f := range fields {
		v, ok := f.of(now.values)
		if !ok {
			continue
		}
		n.Now[f.name] = v
		all := []float64{}
		for _, r := range rows {
			if v, ok := f.of(r.values); ok {
				all = append(all, v)
			}
		}
		slices.Sort(all)
		if len(all) > 0 {
			n.Most[f.name], n.Least[f.name], n.Median[f.name] = all[len(all)-1], all[0], all[len(all)/2]
		}
	}
	return n
}
