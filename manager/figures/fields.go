package figures

import (
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/histogram"
)

// This file defines the metrics of the statistics API in terms of what is stored. A stored row
// covers one interval, and its columns (columns.go) hold values that can be summed over servers and
// averaged over time. Averages, ratios and percentiles are therefore derived here, when a row is
// read.

// field is one metric of the REST API, with the name and unit that Redis Enterprise uses.
type field struct {
	name string
	// of computes the metric from a row's values. It returns false if the metric is undefined, as a
	// latency is without commands.
	of func(v []float64) (float64, bool)
	// time marks a Unix time, which is formatted as in RFC 3339.
	time bool
}

func column(i int) func([]float64) (float64, bool) {
	return func(v []float64) (float64, bool) { return v[i], true }
}

func sum(columns ...int) func([]float64) (float64, bool) {
	return func(v []float64) (total float64, _ bool) {
		for _, i := range columns {
			total += v[i]
		}
		return total, true
	}
}

// ratio divides the sum of columns a by that of columns b. It is undefined if the divisor is 0.
func ratio(a, b []int) func([]float64) (float64, bool) {
	return func(v []float64) (float64, bool) {
		over, _ := sum(a...)(v)
		under, _ := sum(b...)(v)
		return over / max(under, 1e-12), under > 0
	}
}

// quantile returns a quantile of the latency in microseconds, which has no value without requests.
func quantile(q float64) func([]float64) (float64, bool) {
	return func(v []float64) (float64, bool) { return histogram.Quantile(v[latencies:], q) }
}

// alwaysZero is for Redis Enterprise metrics that have no equivalent here.
func alwaysZero([]float64) (float64, bool) { return 0, true }

func plain(name string, columns ...int) field { return field{name: name, of: sum(columns...)} }

// trafficFields are common to databases and shards. All threads of a server execute commands, so
// main_thread_* equals shard_*. Requests and responses are not counted separately, so *_req equals
// *_res. As in Redis, only reads count as hits and misses.
var trafficFields = []field{
	plain("conns", clients), plain("total_connections_received", connected), plain("total_req", reads, writes, others), plain("total_res", reads, writes, others),
	plain("instantaneous_ops_per_sec", reads, writes, others), plain("ingress_bytes", received), plain("egress_bytes", sent),
	{name: "avg_latency", of: ratio([]int{readTime, writeTime, otherTime}, []int{reads, writes, others})},
	plain("used_memory", used), plain("mem_size_lua", scripts), {name: "mem_frag_ratio", of: ratio([]int{resident}, []int{copied})}, {name: "mem_not_counted_for_evict", of: alwaysZero},
	plain("no_of_keys", keys), plain("no_of_expires", expires), plain("read_hits", hits), plain("read_misses", misses), {name: "write_hits", of: alwaysZero}, {name: "write_misses", of: alwaysZero},
	plain("evicted_objects", evicted), plain("expired_objects", expired), plain("pubsub_channels", channels), plain("pubsub_patterns", patterns), plain("monitor_sessions_count", monitors),
	plain("shard_cpu_user", cpuUser), plain("shard_cpu_system", cpuSystem), plain("main_thread_cpu_user", cpuUser), plain("main_thread_cpu_system", cpuSystem),
	plain("fork_cpu_user", childUser), plain("fork_cpu_system", childSystem),
	{name: "last_req_time", of: column(lastUsed), time: true}, {name: "last_res_time", of: column(lastUsed), time: true},
}

var databaseFields = slices.Concat([]field{
	plain("max_connections_exceeded", refused), plain("used_memory_per_copy", data),
	{name: "p50_latency", of: quantile(0.5)}, {name: "p99_latency", of: quantile(0.99)},
	plain("read_req", reads), plain("read_res", reads), plain("write_req", writes), plain("write_res", writes), plain("other_req", others), plain("other_res", others),
	{name: "avg_read_latency", of: ratio([]int{readTime}, []int{reads})}, {name: "avg_write_latency", of: ratio([]int{writeTime}, []int{writes})},
	{name: "avg_other_latency", of: ratio([]int{otherTime}, []int{others})},
}, trafficFields, coordinationFields())

var shardFields = append([]field{
	plain("used_memory_peak", dataPeak), plain("used_memory_rss", resident), plain("connected_clients", clients), plain("blocked_clients", blocked), plain("avg_ttl", averageTTL),
	plain("last_save_time", lastSave), plain("rdb_changes_since_last_save", changes), plain("sync_full", fullSyncs), {name: "sync_partial_ok", of: alwaysZero}, {name: "sync_partial_err", of: alwaysZero},
	plain("aof_rewrite_inprog", rewriting),
}, trafficFields...)

// clusterFields are the metrics of the whole cluster. CPU usage is the mean over its machines.
var clusterFields = []field{
	{name: "cpu_user", of: ratio([]int{busyUser}, []int{machines})}, {name: "cpu_nice", of: ratio([]int{busyNice}, []int{machines})},
	{name: "cpu_system", of: ratio([]int{busySystem}, []int{machines})}, {name: "cpu_irqs", of: ratio([]int{busyIRQ}, []int{machines})},
	{name: "cpu_iowait", of: ratio([]int{waiting}, []int{machines})}, {name: "cpu_steal", of: ratio([]int{stolen}, []int{machines})}, {name: "cpu_idle", of: ratio([]int{idle}, []int{machines})},
	plain("free_memory", freeMemory), plain("available_memory", usableMemory), plain("available_memory_no_overbooking", usableMemory),
	plain("provisional_memory", reservable), plain("provisional_memory_no_overbooking", reservable),
	plain("persistent_storage_free", diskFree), plain("persistent_storage_avail", diskAvailable), plain("ephemeral_storage_free", tempFree), plain("ephemeral_storage_avail", tempAvailable),
	plain("conns", machineClients), plain("total_req", machineCommands), plain("ingress_bytes", machineReceived), plain("egress_bytes", machineSent),
	{name: "avg_latency", of: ratio([]int{machineTime}, []int{machineCommands})},
}

var machineFields = append([]field{plain("cur_aof_rewrites", rewrites)}, clusterFields...)

// interval appends a row to b as a JSON object. metrics selects the fields; nil selects all.
func interval(b []byte, fields []field, ring int, r row, metrics map[string]bool) []byte {
	b = append(b, `{"interval":"`+Rings[ring].Name+`","stime":"`...)
	b = time.Unix(r.start, 0).UTC().AppendFormat(b, time.RFC3339)
	b = append(b, `","etime":"`...)
	b = time.Unix(r.start+Rings[ring].Seconds, 0).UTC().AppendFormat(b, time.RFC3339)
	b = append(b, '"')
	for i := range fields {
		f := &fields[i]
		if metrics != nil && !metrics[f.name] {
			continue
		}
		n, ok := f.of(r.values)
		if !ok {
			continue
		}
		b = append(append(append(b, `,"`...), f.name...), `":`...)
		if f.time {
			b = append(time.Unix(int64(n), 0).UTC().AppendFormat(append(b, '"'), time.RFC3339), '"')
		} else if whole := int64(n); float64(whole) == n {
			b = append(strconv.AppendInt(b, whole, 10), ".0"...) // typed clients expect a float
		} else {
			b = strconv.AppendFloat(b, n, 'f', -1, 64)
		}
	}
	return append(b, '}')
}
