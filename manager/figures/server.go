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

// This file samples one member: a database's server process on this machine. It parses INFO, and
// turns two consecutive readings into a row of gauges and rates for each shard, indexed by the
// constants in columns.go. A witness is a member that votes but keeps no data in memory, so it
// reports no shard.

// ShardID returns the ID of a member's replica of a shard. It is unique in the cluster, and does
// not change when other shards are added or removed.
func ShardID(member *state.Member, group int) int { return member.ID*shardsOfMember + group }

const shardsOfMember = 100

// server holds the sampling state of a local database member. mu serializes its samples.
type server struct {
	member    *state.Member
	pending   atomic.Bool  // Run has queued or started a sample
	sampledAt atomic.Int64 // the last sampled second, as Unix time; 0 if none
	busy      atomic.Bool  // the last sample showed activity
	// witness is set while the member is a witness, and so is not expected to report a shard.
	witness atomic.Bool

	mu     sync.Mutex
	before *reading
	used   float64 // Unix time of its last command
}

// reading is a server's parsed INFO reply.
type reading struct {
	at   time.Time
	all  map[string]float64
	kind [3]map[string]float64      // read, write and other commands
	data map[int]map[string]float64 // by shard
	old  bool                       // the server's release lacks INFO totals

	latency   map[string]float64 // commands by latency bucket
	forwarded map[string]float64 // the data commands of a witness
}

// readTotals reads INFO totals from a server, and falls back to other sections for older releases.
func readTotals(ctx context.Context, c *redis.Client) (*reading, error) {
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
	// Older releases count neither by kind of command nor by shard. Attribute all commands to
	// "other", and all keyspace counters to the first shard.
	r.kind[2] = map[string]float64{"calls": r.all["total_commands_processed"]}
	if first := r.data[r.first()]; first != nil {
		first["hits"], first["misses"] = r.all["keyspace_hits"], r.all["keyspace_misses"]
		first["expired"], first["evicted"] = r.all["expired_keys"], r.all["evicted_keys"]
	}
	return r, nil
}

// emptyGroup is the memory usage that INFO quorate reports for an empty shard.
const emptyGroup = 1 << 20

// first returns the server's lowest shard number, or 0 if it has no shards.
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
		} else if id, err := strconv.Atoi(strings.TrimPrefix(strings.TrimPrefix(name, "shard"), "group")); err == nil { // "group" in INFO quorate
			if id > 0 && id < shardsOfMember { // 0 is the slot map
				r.data[id] = pairs(value)
			}
		} else if n, err := strconv.ParseFloat(value, 64); err == nil {
			r.all[name] = n
		}
	}
	return r
}

// pairs parses "name=value,name=value". The value true and the pair state=leader become 1, and
// other non-numeric values 0.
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

// counterRate returns a counter's increase per second. A decrease is treated as a reset to 0.
func counterRate(before, now map[string]float64, name string, seconds float64) float64 {
	was := before[name]
	if now[name] < was {
		was = 0
	}
	return (now[name] - was) / seconds
}

// rows returns the column values of each shard, with rates computed since the previous reading.
// Process-wide metrics go to the first shard only, so that sums over shards are correct. A server
// without shards reports them as shard 0.
func (r *reading) rows(before *reading) map[int][]float64 {
	if before == nil {
		before = r // the first reading has rates of 0
	}
	seconds := max(r.at.Sub(before.at).Seconds(), 1e-3)
	all := map[int][]float64{}
	for id, now := range r.data {
		was := before.data[id]
		if was == nil { // a new shard's counters may not start at 0
			was = now
		}
		v := make([]float64, len(dataKind.columns))
		v[keys], v[expires], v[averageTTL], v[data], v[dataPeak], v[copied], v[used], v[scripts], v[leads] =
			now["keys"], now["expires"], now["avg_ttl"], now["used_memory"], now["used_memory"], now["used_memory"], now["used_memory"], now["scripts"], max(now["leads"], now["state"])
		for column, name := range map[int]string{hits: "hits", misses: "misses", expired: "expired", evicted: "evicted"} {
			v[column] = counterRate(was, now, name, seconds)
		}
		v[loggedHits], v[loggedMisses] = v[hits], v[misses]
		if _, counted := now["calls"]; counted { // since release 0.7.0
			v[countsByShard] = 1
			for column, name := range map[int]string{loggedHits: "logged_hits", loggedMisses: "logged_misses", shardCalls: "calls", shardTime: "usec"} {
				v[column] = counterRate(was, now, name, seconds)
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
		v[shardCalls] = counterRate(before.forwarded, r.forwarded, "calls", seconds)
		v[shardTime] = counterRate(before.forwarded, r.forwarded, "usec", seconds)
	}
	for bucket, name := range latencyBounds {
		v[latencies+bucket] = counterRate(before.latency, r.latency, name, seconds)
	}
	for column, name := range map[int]string{clients: "connected_clients", resident: "used_memory_rss", blocked: "blocked_clients", monitors: "monitoring_clients", channels: "pubsub_channels", patterns: "pubsub_patterns",
		fullSyncs: "sync_full", changes: "rdb_changes_since_last_save", lastSave: "rdb_last_save_time", rewriting: "aof_rewrite_in_progress"} {
		v[column] = r.all[name]
	}
	for column, name := range map[int]string{connected: "total_connections_received", refused: "rejected_connections", received: "total_net_input_bytes", sent: "total_net_output_bytes",
		cpuUser: "used_cpu_user", cpuSystem: "used_cpu_sys", childUser: "used_cpu_user_children", childSystem: "used_cpu_sys_children"} {
		v[column] = counterRate(before.all, r.all, name, seconds)
	}
	for i, now := range r.kind {
		v[reads+i] = counterRate(before.kind[i], now, "calls", seconds)
		v[readTime+i] = counterRate(before.kind[i], now, "usec", seconds)
	}
	if v[reads]+v[writes]+v[others] > 0 {
		v[lastUsed] = float64(r.at.Unix())
	}
	return all
}

// sample queries the server and returns a row for each shard, or nil if the server was already
// sampled in this second.
func (s *server) sample(ctx context.Context, c *redis.Client) (map[int]row, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	start := second(time.Now())
	// Skip a duplicate sample, unless the server was still starting and may have shards by now.
	if s.before != nil && (len(s.before.data) > 0 || s.witness.Load()) && second(s.before.at) >= start && time.Since(s.before.at) < time.Second {
		return nil, nil
	}
	r, err := readTotals(ctx, c)
	s.sampledAt.Store(start)
	if err != nil {
		s.before = nil
		s.busy.Store(false)
		return nil, err
	}
	all, of := map[int]row{}, 1.0
	if s.before != nil {
		of = min(r.at.Sub(s.before.at).Seconds(), float64(Rings[1].Seconds))
		// A late sample that mostly covers the previous ten-second interval is assigned to that
		// interval.
		if late := (start + 1) % Rings[1].Seconds; late <= 3 && of >= 7 {
			start -= late
		}
	}
	rows := r.rows(s.before)
	first, busy := rows[r.first()], false
	for _, v := range rows { // a primary may apply writes without having clients of its own
		busy = busy || v[reads]+v[writes]+v[others]+v[received]+v[hits]+v[misses] > 0 || s.before != nil && v[changes] != s.before.all["rdb_changes_since_last_save"] && v[changes] > 0
	}
	s.busy.Store(busy && !r.old) // older releases are expensive to sample, so count as idle
	s.used = max(s.used, first[lastUsed])
	first[lastUsed] = s.used
	for group, values := range rows {
		all[group] = row{start: start, seconds: of, values: values}
	}
	s.before = r
	return all, nil
}

// second returns the start of the last complete second, as Unix time. A second counts as complete
// 50 ms before its end.
func second(t time.Time) int64 { return t.Add(50*time.Millisecond).Unix() - 1 }
