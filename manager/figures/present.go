package figures

import (
	"context"
	"slices"
	"sync"
	"time"
)

// Numbers are an object's figures by the names and in the units of the REST API: states as they are now, and of rates what they were in the last ten
// seconds on average. Most, Least and Median are of the seconds among them.
type Numbers struct {
	Now, Most, Least, Median map[string]float64
}

// Present is how the whole cluster is.
type Present struct {
	Machines  map[int]*Numbers // those that answer
	Databases map[int]*Numbers
	// Members has the part of each member in what its database's clients do, by its number.
	Members map[int]*Numbers
	Shards  map[int]*Numbers
}

// presents has all who ask in the same moment, as several Prometheus servers do, get the same. Safe for concurrent use.
type presents struct {
	mu   sync.Mutex
	at   time.Time
	last *Present
}

// freshFor is how old an answer may be.
const freshFor = time.Second

func (p *presents) get(ask func() *Present) *Present {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last == nil || time.Since(p.at) > freshFor {
		p.last = ask()
		p.at = time.Now()
	}
	return p.last
}

// Present has all machines measure now.
func (k *Keeper) Present(ctx context.Context) *Present {
	return k.presents.get(func() *Present { return k.present(context.WithoutCancel(ctx)) }) // others get it, too
}

func (k *Keeper) present(ctx context.Context) *Present {
	now := k.lately(ctx, machineName, "shard-")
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

// states are columns of which the last value counts, and not a mean.
var states = map[*kind][]int{
	dataKind: {clients, resident, blocked, monitors, channels, patterns, fullSyncs, changes, rewriting, lastSave, lastUsed, keys, expires, averageTTL, data, dataPeak, scripts, copied, used, leads,
		leases, leaseAttachedKeys, captures, captureBacklog},
	machineKind: {machines, memory, freeMemory, usableMemory, promisable, diskSize, diskFree, diskAvailable, tempSize, tempFree, tempAvailable, machineClients, machineResident, rewrites},
}

// numbers sums up the last seconds of an object, of which there is at least one.
func (k *kind) numbers(fields []field, rows []row) *Numbers {
	last := rows[len(rows)-1]
	now := k.mean(last.start, float64(Rings[1].Seconds), rows)
	for _, i := range states[k] {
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
