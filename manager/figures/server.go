package figures

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/manager/state"
)

// ShardID numbers shards so that no two of a cluster have the same, and that it stays when others come and go.
func ShardID(member *state.Member, group int) int { return member.ID*shardsOfMember + group }

const shardsOfMember = 100

// server is a member of a database on this machine. It is asked by one at a time.
type server struct {
	member *state.Member
	waits  atomic.Bool  // for its turn to be asked
	asked  atomic.Int64 // start of the second of which it was asked last; 0: it never was
	busy   atomic.Bool  // it had something to do when it was asked last
	// witness is set while the member is a witness, and so is not expected to report a shard.
	witness atomic.Bool

	mu     sync.Mutex
	before *reading
	used   float64 // Unix time of its last command
}

// reading is what a server has said.
type reading struct {
	at   time.Time
	all  map[string]float64
	kind [3]map[string]float64      // of commands
	data map[int]map[string]float64 // by group
	old  bool                       // it is of a release that has no totals

	latency   map[string]float64 // commands by latency bucket
	forwarded map[string]float64 // the data commands of a witness
}

// ask asks a server for its totals.
func ask(ctx context.Context, c *redis.Client) (*reading, error) {
	text, err := c.Info(ctx, "totals").Result()
	if err != nil {
		return nil, err
	}
	r := parse(text)
	if len(r.all) > 0 {
		return r, nil
	}
	if text, err = c.Info(ctx, "clients", "memory", "stats", "cpu", "persistence", "quorate").Result(); err != nil {
		return nil, err
	}
	r = parse(text)
	r.old = true
	for _, now := range r.data {
		now["used_memory"] = max(0, now["used_memory"]-emptyGroup)
	}
	// It doesn't count by kind, nor by shard: the sums stand where they belong least wrongly.
	r.kind[2] = map[string]float64{"calls": r.all["total_commands_processed"]}
	if first := r.data[r.first()]; first != nil {
		first["hits"], first["misses"] = r.all["keyspace_hits"], r.all["keyspace_misses"]
		first["expired"], first["evicted"] = r.all["expired_keys"], r.all["evicted_keys"]
	}
	return r, nil
}

// emptyGroup is what a group without data says of its memory in the section Quorate.
const emptyGroup = 1 << 20

// first returns the lowest number of a group that the server has, 0 if it has none.
func (r *reading) first() int {
	first := 0
	for id := range r.data {
		if first == 0 || id < first {
			first = id
		}
	}
	return first
}

func parse(text string) *reading {
	r := &reading{at: time.Now(), all: map[string]float64{}, data: map[int]map[string]float64{}}
	kinds := map[string]int{"commands_read": 0, "commands_write": 1, "commands_other": 2}
	for l := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimRight(l, "\r\n"), ":")
		if kind, is := kinds[name]; is {
			r.kind[kind] = pairs(value)
		} else if name == "commands_latency" {
			r.latency = pairs(value)
		} else if name == "commands_forwarded" {
			r.forwarded = pairs(value)
		} else if id, err := strconv.Atoi(strings.TrimPrefix(strings.TrimPrefix(name, "shard"), "group")); err == nil { // the latter in the section Quorate
			if id > 0 && id < shardsOfMember { // 0 is the slot map
				r.data[id] = pairs(value)
			}
		} else if n, err := strconv.ParseFloat(value, 64); err == nil {
			r.all[name] = n
		}
	}
	return r
}

// pairs reads name=value,name=value. A word that isn't a number is 1 if it is true.
func pairs(text string) map[string]float64 {
	all := map[string]float64{}
	for one := range strings.SplitSeq(text, ",") {
		name, value, _ := strings.Cut(one, "=")
		n, err := strconv.ParseFloat(value, 64)
		if err != nil && (value == "true" || name == "state" && value == "leader") {
			n = 1
		}
		all[name] = n
	}
	return all
}

// since returns by how much a counter has grown a second. One that is smaller than before has begun again.
func since(before, now map[string]float64, name string, seconds float64) float64 {
	was := before[name]
	if now[name] < was {
		was = 0
	}
	return (now[name] - was) / seconds
}

// rows returns the figures of a server's shards by their groups' numbers, as of the time since it was asked before. What concerns the process stands at
// the first of them: so the sum of all is right. One without any has number 0.
func (r *reading) rows(before *reading) map[int][]float64 {
	if before == nil {
		before = r // nothing is known to have happened
	}
	seconds := max(r.at.Sub(before.at).Seconds(), 1e-3)
	all := map[int][]float64{}
	for id, now := range r.data {
		was := before.data[id]
		if was == nil { // it has come with its history
			was = now
		}
		v := make([]float64, len(dataKind.columns))
		v[keys], v[expires], v[averageTTL], v[data], v[dataPeak], v[copied], v[used], v[scripts], v[leads] =
			now["keys"], now["expires"], now["avg_ttl"], now["used_memory"], now["used_memory"], now["used_memory"], now["used_memory"], now["scripts"], max(now["leads"], now["state"])
		for column, name := range map[int]string{hits: "hits", misses: "misses", expired: "expired", evicted: "evicted"} {
			v[column] = since(was, now, name, seconds)
		}
		v[loggedHits], v[loggedMisses] = v[hits], v[misses]
		if _, counted := now["calls"]; counted { // since release 0.7.0
			v[countsByShard] = 1
			for column, name := range map[int]string{loggedHits: "logged_hits", loggedMisses: "logged_misses", shardCalls: "calls", shardTime: "usec"} {
				v[column] = since(was, now, name, seconds)
			}
		}
		readCoordination(v, was, now, seconds)
		all[id] = v
	}
	first := r.first()
	if all[first] == nil {
		all[first] = make([]float64, len(dataKind.columns))
	}
	v := all[first]
	if first == 0 && before.forwarded != nil {
		v[shardCalls] = since(before.forwarded, r.forwarded, "calls", seconds)
		v[shardTime] = since(before.forwarded, r.forwarded, "usec", seconds)
	}
	for bucket, name := range latencyBounds {
		v[latencies+bucket] = since(before.latency, r.latency, name, seconds)
	}
	for column, name := range map[int]string{clients: "connected_clients", resident: "used_memory_rss", blocked: "blocked_clients", monitors: "monitoring_clients", channels: "pubsub_channels", patterns: "pubsub_patterns",
		fullSyncs: "sync_full", changes: "rdb_changes_since_last_save", lastSave: "rdb_last_save_time", rewriting: "aof_rewrite_in_progress"} {
		v[column] = r.all[name]
	}
	for column, name := range map[int]string{connected: "total_connections_received", refused: "rejected_connections", received: "total_net_input_bytes", sent: "total_net_output_bytes",
		cpuUser: "used_cpu_user", cpuSystem: "used_cpu_sys", childUser: "used_cpu_user_children", childSystem: "used_cpu_sys_children"} {
		v[column] = since(before.all, r.all, name, seconds)
	}
	for i, now := range r.kind {
		v[reads+i] = since(before.kind[i], now, "calls", seconds)
		v[readTime+i] = since(before.kind[i], now, "usec", seconds)
	}
	if v[reads]+v[writes]+v[others] > 0 {
		v[lastUsed] = float64(r.at.Unix())
	}
	return all
}

// sample asks a server, and returns the figures of its shards by their groups' numbers; nil if it was asked a moment ago.
func (s *server) sample(ctx context.Context, c *redis.Client) (map[int]row, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	start := second(time.Now())
	// Somebody was faster. One that had no shards yet has just begun, and may have some now.
	if s.before != nil && (len(s.before.data) > 0 || s.witness.Load()) && second(s.before.at) >= start && time.Since(s.before.at) < time.Second {
		return nil, nil
	}
	r, err := ask(ctx, c)
	s.asked.Store(start)
	if err != nil {
		s.before = nil
		s.busy.Store(false)
		return nil, err
	}
	all, of := map[int]row{}, 1.0
	if s.before != nil {
		of = min(r.at.Sub(s.before.at).Seconds(), float64(Rings[1].Seconds))
		if late := (start + 1) % Rings[1].Seconds; late <= 3 && of >= 7 { // most of it was in the ten seconds before
			start -= late
		}
	}
	rows := r.rows(s.before)
	first, busy := rows[r.first()], false
	for _, v := range rows { // the member that leads may have no clients
		busy = busy || v[reads]+v[writes]+v[others]+v[received]+v[hits]+v[misses] > 0 || s.before != nil && v[changes] != s.before.all["rdb_changes_since_last_save"] && v[changes] > 0
	}
	s.busy.Store(busy && !r.old) // that is asked less often, as it costs more
	s.used = max(s.used, first[lastUsed])
	first[lastUsed] = s.used
	for group, values := range rows {
		all[group] = row{start: start, seconds: of, values: values}
	}
	s.before = r
	return all, nil
}

// second returns the start of the last whole second. Timers are a little late, and never early.
func second(t time.Time) int64 { return t.Add(50*time.Millisecond).Unix() - 1 }
