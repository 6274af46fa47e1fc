package figures

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/manager/state"
)

// Every ten seconds, each machine fetches the latest metrics of all machines, and aggregates them
// for the cluster and for each database that has a member on it. A database's history is thus
// stored wherever its data is. It survives the loss of a machine, and a machine that gets a new
// member backfills it from the others. The history of a machine and of its shard replicas is stored
// only on that machine.

// peerTimeout is the timeout for a query to another machine.
const peerTimeout = 3 * time.Second

// table is the format in which managers exchange metrics. Data and Machine hold the column names,
// which differ between releases.
type table struct {
	Data    []string `json:"data"`
	Machine []string `json:"machine"`
	// Series is indexed by series name, ring and row. A row consists of its start, its measured
	// seconds and its columns.
	Series map[string][][][]float64 `json:"series"`
}

func (t *table) add(name string, ring int, rows []row) {
	if t.Series[name] == nil {
		t.Series[name] = make([][][]float64, len(Rings))
	}
	for _, r := range rows {
		t.Series[name][ring] = append(t.Series[name][ring], append([]float64{float64(r.start), r.seconds}, r.values...))
	}
}

// rows returns one ring of a series, converted to this release's columns.
func (t *table) rows(name string, ring int) (all []row) {
	what, names := dataKind, t.Data
	if name == machineName || name == clusterName {
		what, names = machineKind, t.Machine
	}
	if ring >= len(t.Series[name]) {
		return nil
	}
	for _, v := range t.Series[name][ring] {
		if len(v) > 2 {
			all = append(all, row{start: int64(v[0]), seconds: v[1], values: what.remap(names, v[2:])})
		}
	}
	return all
}

// peerQuery is a request for another machine's metrics.
type peerQuery struct {
	names    []string // of series; "shard-" for all shards
	rings    []int
	from, to int64 // Unix time; 0 means unbounded
	last     bool  // return only the newest row
	fresh    bool  // first sample the servers that were not sampled in this second
}

func (q *peerQuery) path() string {
	v := url.Values{"names": {strings.Join(q.names, ",")}, "from": {strconv.FormatInt(q.from, 10)}, "to": {strconv.FormatInt(q.to, 10)}}
	for _, ring := range q.rings {
		v.Add("ring", Rings[ring].Name)
	}
	if q.last {
		v.Set("last", "1")
	}
	if q.fresh {
		v.Set("fresh", "1")
	}
	return "/figures?" + v.Encode()
}

// ServeHTTP answers a peerQuery from another machine.
func (k *Keeper) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	v := r.URL.Query()
	q := &peerQuery{names: strings.Split(v.Get("names"), ","), last: v.Has("last"), fresh: v.Has("fresh")}
	q.from, _ = strconv.ParseInt(v.Get("from"), 10, 64) // 0: from the beginning
	q.to, _ = strconv.ParseInt(v.Get("to"), 10, 64)
	for _, name := range v["ring"] {
		if i := slices.IndexFunc(Rings, func(r Ring) bool { return r.Name == name }); i >= 0 {
			q.rings = append(q.rings, i)
		}
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(k.answer(r.Context(), q)) // fails if the caller has disconnected
}

// answer runs a query against this machine's series.
func (k *Keeper) answer(ctx context.Context, q *peerQuery) *table {
	if q.fresh {
		k.refresh(ctx)
	}
	t := &table{Data: dataKind.columns, Machine: machineKind.columns, Series: map[string][][][]float64{}}
	now := time.Now().Unix()
	for _, name := range k.names(q.names) {
		s := k.seriesFor(name)
		for _, ring := range q.rings {
			from, to := q.from, q.to
			if to == 0 {
				to = now + 1
			}
			if q.last { // use the local clock, because the caller's may differ
				from, to = now-2*Rings[1].Seconds-exchangeDelay, now+1
			}
			rows := s.since(ring, from, to)
			if q.last && len(rows) > 1 {
				rows = rows[len(rows)-1:]
			}
			t.add(name, ring, rows)
		}
	}
	return t
}

// names returns the wanted series names that are valid here, and expands "shard-" to all local
// shards.
func (k *Keeper) names(wanted []string) (all []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	shards := []string{}
	for _, one := range k.servers {
		for group := range k.own().members[one.member.ID] {
			if group != 0 || one.witness.Load() {
				shards = append(shards, shardName(ShardID(one.member, group)))
			}
		}
	}
	for _, name := range wanted {
		number, _ := strings.CutPrefix(name, "database-")
		id, err := strconv.Atoi(number)
		switch {
		case name == "shard-":
			all = append(all, shards...)
		case name == machineName, name == clusterName, slices.Contains(shards, name), err == nil && k.Cluster.State().Databases[id] != nil && name == databaseName(id):
			all = append(all, name)
		}
	}
	return all
}

// refresh samples the local servers that have not been sampled in this second.
func (k *Keeper) refresh(ctx context.Context) {
	k.syncServers(k.Cluster.State()) // a database may just have been created
	k.mu.Lock()
	servers := maps.Clone(k.servers)
	k.mu.Unlock()
	var wg sync.WaitGroup
	turns := make(chan struct{}, maxConcurrentSamples)
	for name, one := range servers {
		wg.Go(func() { // bounded by sampleTimeout for each server
			turns <- struct{}{}
			defer func() { <-turns }()
			k.measure(ctx, name, one)
		})
	}
	wg.Wait()
}

// queryAll sends a query to all machines, including this one. It returns the results by machine ID,
// and omits machines that do not respond.
func (k *Keeper) queryAll(ctx context.Context, q *peerQuery) map[int]*table {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	all := map[int]*table{}
	for _, id := range k.Cluster.State().MachineIDs() {
		wg.Go(func() { // ends with the response or with ctx
			t, err := &table{}, error(nil)
			if id == k.Cluster.Machine() {
				t = k.answer(ctx, q)
			} else {
				err = k.Ask(ctx, id, q.path(), t)
			}
			if err == nil {
				mu.Lock()
				defer mu.Unlock()
				all[id] = t
			}
		})
	}
	wg.Wait()
	return all
}

// exchange fetches the latest ten-second rows of all machines, and stores their aggregates.
func (k *Keeper) exchange(ctx context.Context) {
	now := time.Now()
	answers := k.queryAll(ctx, &peerQuery{names: []string{machineName, "shard-"}, rings: []int{1}, last: true})
	start := now.Unix()/Rings[1].Seconds*Rings[1].Seconds - Rings[1].Seconds
	all := k.learn(now, answers, 1)
	s := k.Cluster.State() // a database may have been deleted during the query
	for _, id := range s.DatabaseIDs() {
		if d := s.Databases[id]; d.MemberOn(k.Cluster.Machine()) != nil {
			if r, ok := all.database(d, start); ok {
				k.seriesFor(databaseName(id)).add(1, r)
			}
		}
	}
	if r, ok := all.cluster(start); ok {
		k.seriesFor(clusterName).add(1, r)
	}
	k.fillGaps(ctx, s, answers)
}

// learn caches and returns the newest rows in each machine's response.
func (k *Keeper) learn(now time.Time, answers map[int]*table, ring int) snapshot {
	all := snapshot{}
	for id, t := range answers {
		one := &machineSample{at: now, members: map[int]map[int]row{}}
		if rows := t.rows(machineName, ring); len(rows) > 0 {
			one.machine = rows[len(rows)-1]
		}
		for name := range t.Series {
			shard := shardNumber(name)
			if rows := t.rows(name, ring); shard != 0 && len(rows) > 0 {
				one.shardsOf(shard / shardsOfMember)[shard%shardsOfMember] = rows[len(rows)-1]
			}
		}
		all[id] = one
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for id, one := range all {
		switch {
		case one.machine.values == nil: // its manager has just started
		case id == k.Cluster.Machine():
			k.here = one
		default:
			k.known[id] = one
		}
	}
	maps.DeleteFunc(k.known, func(id int, _ *machineSample) bool { return k.Cluster.State().Machines[id] == nil })
	return all
}

// maxBackfills limits the attempts to backfill a series, because each can delay the next exchange.
const maxBackfills = 5

// fillGaps backfills the cluster and database series with rows that other machines recorded and
// this one missed. It does so once per series after the manager starts, as soon as another machine
// is up. If a request fails, the next call tries again.
func (k *Keeper) fillGaps(ctx context.Context, s *state.State, up map[int]*table) {
	var names []string
	k.mu.Lock()
	for name := range k.series {
		if k.backfills[name] < maxBackfills && (name == clusterName || strings.HasPrefix(name, "database-")) {
			names = append(names, name)
		}
	}
	k.mu.Unlock()
	if len(names) == 0 || len(up) < 2 && len(s.Machines) > 1 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 5*peerTimeout)
	defer cancel()
	q := &peerQuery{names: names, to: time.Now().Unix()}
	for ring := firstOnDisk; ring < len(Rings); ring++ {
		q.rings = append(q.rings, ring)
	}
	failed := false
	for id := range up {
		if id == k.Cluster.Machine() {
			continue
		}
		t := &table{}
		if err := k.Ask(ctx, id, q.path(), t); err != nil {
			k.Log.Warn("cannot fetch metrics from another machine; the history may have a gap", "machine", id, "reason", err)
			failed = true
			continue
		}
		for _, name := range names {
			for _, ring := range q.rings {
				if rows := t.rows(name, ring); len(rows) > 0 {
					k.seriesFor(name).fill(ring, rows)
				}
			}
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, name := range names {
		k.backfills[name]++
		if !failed {
			k.backfills[name] = maxBackfills
		}
	}
}
