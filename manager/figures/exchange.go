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

// Each machine asks the others every ten seconds for their last figures, and makes of all what databases and the cluster are. It keeps those of the cluster
// and of databases with a member here. So their history is on every machine where their data is: it goes on when one is lost, and the next one that gets
// the data asks for it. Only what one machine is about stands only there: its own figures, and those of the shards that it has.

// othersIn is how long other machines may take to answer.
const othersIn = 3 * time.Second

// table is how managers tell each other values. The names of columns come first, as releases have different ones.
type table struct {
	Data    []string `json:"data"`
	Machine []string `json:"machine"`
	// Series has the rings of objects by the names of their files. A value is its start, its seconds, and the columns.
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

// rows returns a ring of an object as another machine has told it. It may be of another release.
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
			all = append(all, row{start: int64(v[0]), seconds: v[1], values: what.read(names, v[2:])})
		}
	}
	return all
}

// question is what one machine asks another.
type question struct {
	names    []string // of series; "shard-" for all shards
	rings    []int
	from, to int64 // Unix time; 0: all that is kept
	last     bool  // only the newest values
	fresh    bool  // servers that weren't asked in this second are
}

func (q *question) path() string {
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

// ServeHTTP answers keepers of other machines.
func (k *Keeper) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	v := r.URL.Query()
	q := &question{names: strings.Split(v.Get("names"), ","), last: v.Has("last"), fresh: v.Has("fresh")}
	q.from, _ = strconv.ParseInt(v.Get("from"), 10, 64) // 0: from the beginning
	q.to, _ = strconv.ParseInt(v.Get("to"), 10, 64)
	for _, name := range v["ring"] {
		if i := slices.IndexFunc(Rings, func(r Ring) bool { return r.Name == name }); i >= 0 {
			q.rings = append(q.rings, i)
		}
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(k.answer(r.Context(), q)) // who has asked is gone
}

// answer returns what this machine has.
func (k *Keeper) answer(ctx context.Context, q *question) *table {
	if q.fresh {
		k.refresh(ctx)
	}
	t := &table{Data: dataKind.columns, Machine: machineKind.columns, Series: map[string][][][]float64{}}
	now := time.Now().Unix()
	for _, name := range k.names(q.names) {
		s := k.of(name)
		for _, ring := range q.rings {
			from, to := q.from, q.to
			if to == 0 {
				to = now + 1
			}
			if q.last { // by the clock here: that of who asks may be another
				from, to = now-2*Rings[1].Seconds-exchangeAt, now+1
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

// names returns those that are known here, with all shards for "shard-".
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

// refresh asks the servers here that weren't asked in this second.
func (k *Keeper) refresh(ctx context.Context) {
	k.arrange(k.Cluster.State()) // a database may have come a moment ago
	k.mu.Lock()
	servers := maps.Clone(k.servers)
	k.mu.Unlock()
	var wg sync.WaitGroup
	turns := make(chan struct{}, atOnce)
	for name, one := range servers {
		wg.Go(func() { // ends with its answer, after askedFor at the latest
			turns <- struct{}{}
			defer func() { <-turns }()
			k.measure(ctx, name, one)
		})
	}
	wg.Wait()
}

// everybody asks all machines the same, this one included. Those that don't answer are missing.
func (k *Keeper) everybody(ctx context.Context, q *question) map[int]*table {
	ctx, cancel := context.WithTimeout(ctx, othersIn)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	all := map[int]*table{}
	for _, id := range k.Cluster.State().MachineIDs() {
		wg.Go(func() { // ends with the answer, at the latest when ctx does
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

// exchange learns the last figures of all machines, and adds them up.
func (k *Keeper) exchange(ctx context.Context) {
	now := time.Now()
	answers := k.everybody(ctx, &question{names: []string{machineName, "shard-"}, rings: []int{1}, last: true})
	start := now.Unix()/Rings[1].Seconds*Rings[1].Seconds - Rings[1].Seconds
	all := k.learn(now, answers, 1)
	s := k.Cluster.State() // a database may have been deleted while somebody was waited for
	for _, id := range s.DatabaseIDs() {
		if d := s.Databases[id]; d.MemberOn(k.Cluster.Machine()) != nil {
			if r, ok := all.database(d, start); ok {
				k.of(databaseName(id)).add(1, r)
			}
		}
	}
	if r, ok := all.cluster(start); ok {
		k.of(clusterName).add(1, r)
	}
	k.fillGaps(ctx, s, answers)
}

// learn remembers what machines have said, and returns it.
func (k *Keeper) learn(now time.Time, answers map[int]*table, ring int) snapshot {
	all := snapshot{}
	for id, t := range answers {
		one := &known{at: now, members: map[int]map[int]row{}}
		if rows := t.rows(machineName, ring); len(rows) > 0 {
			one.machine = rows[len(rows)-1]
		}
		for name := range t.Series {
			shard := shardNumber(name)
			if rows := t.rows(name, ring); shard != 0 && len(rows) > 0 {
				one.of(shard / shardsOfMember)[shard%shardsOfMember] = rows[len(rows)-1]
			}
		}
		all[id] = one
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for id, one := range all {
		switch {
		case one.machine.values == nil: // it has just begun
		case id == k.Cluster.Machine():
			k.here = one
		default:
			k.known[id] = one
		}
	}
	maps.DeleteFunc(k.known, func(id int, _ *known) bool { return k.Cluster.State().Machines[id] == nil })
	return all
}

// fillGaps asks other machines, once after the beginning, for what they have measured of the cluster and of databases here when this machine didn't.
func (k *Keeper) fillGaps(ctx context.Context, s *state.State, up map[int]*table) {
	var names []string
	k.mu.Lock()
	for name := range k.series {
		if !k.filled[name] && (name == clusterName || strings.HasPrefix(name, "database-")) {
			names = append(names, name)
			k.filled[name] = len(up) > 1 || len(s.Machines) == 1
		}
	}
	k.mu.Unlock()
	if len(names) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 5*othersIn)
	defer cancel()
	q := &question{names: names, to: time.Now().Unix()}
	for ring := firstKept; ring < len(Rings); ring++ {
		q.rings = append(q.rings, ring)
	}
	for id := range up {
		if id == k.Cluster.Machine() {
			continue
		}
		t := &table{}
		if err := k.Ask(ctx, id, q.path(), t); err != nil {
			k.Log.Warn("cannot fetch metrics from another machine; the history may have a gap", "machine", id, "reason", err)
			continue
		}
		for _, name := range names {
			for _, ring := range q.rings {
				if rows := t.rows(name, ring); len(rows) > 0 {
					k.of(name).fill(ring, rows)
				}
			}
		}
	}
}
