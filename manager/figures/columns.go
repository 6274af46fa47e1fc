package figures

import (
	"slices"
	"strconv"

	"github.com/quorate/quorate/internal/histogram"
)

// The columns of database and shard metrics, as indexes into row.values. Event counts are rates per
// second.
//
// Columns are chosen so that they can be summed over members and averaged over time. For example,
// latency is stored as the total time of all commands, which readers divide by the number of
// commands.
const (
	clients   = iota
	connected // new connections
	refused
	reads
	writes
	others
	readTime // microseconds
	writeTime
	otherTime
	received // bytes
	sent     // bytes
	cpuUser  // cores
	cpuSystem
	childUser
	childSystem
	resident // bytes
	blocked  // clients
	monitors // clients that run MONITOR
	channels
	patterns
	fullSyncs // since the server started
	changes   // since lastSave
	rewriting // 1 during an AOF rewrite
	lastSave  // Unix time
	lastUsed  // Unix time of the last command
	keys      // from here to evicted, columns describe the data, which a shard's replicas share
	expires
	averageTTL // ms
	data       // bytes
	dataPeak   // the maximum of data in the interval
	scripts    // bytes
	hits
	misses
	expired
	evicted
	copied // bytes of data, summed over all replicas
	used   // bytes that count toward the limit: twice the data if replicated, as in Redis Enterprise
	leads  // 1 for a shard's primary

	loggedHits // the part of hits that every replica may count
	loggedMisses
	countsByShard // 1 if the server reports the next two columns
	shardCalls    // requests for this shard that this member received
	shardTime     // microseconds

	leases            // held
	leaseAttachedKeys // keys
	captures          // defined
	captureBacklog    // bytes, of the capture with the largest backlog
	leasesGranted
	leasesExpired
	fenceRejections
	captureEntries
	captureResets
	captureRejections

	latencies // requests in the first bucket of package histogram; the other buckets follow
)

// Columns of machines and the whole cluster.
const (
	machines = iota // the number of machines that the row covers
	busyUser        // fraction of the total CPU time, as are the columns up to idle
	busyNice
	busySystem
	busyIRQ
	waiting // I/O wait
	stolen
	idle
	memory         // bytes
	freeMemory     // bytes available to any process
	usableMemory   // bytes still available to the databases
	reservable     // bytes that no database has reserved
	diskSize       // the file system of the manager's directory
	diskFree       // including the blocks reserved for root
	diskAvailable  // to unprivileged users
	tempSize       // the file system of the temporary directory
	tempFree       //
	tempAvailable  //
	machineClients // client connections to all databases
	machineCommands
	machineTime // microseconds that commands took
	machineReceived
	machineSent
	machineResident // bytes of the databases' servers
	rewrites        // AOF rewrites in progress
)

// kind is the schema of a series: dataKind for databases and shards, machineKind for machines and
// the cluster.
type kind struct {
	// columns holds the names used in files and between managers. Another release may have
	// different columns, or a different order.
	columns []string
	// maxColumns are downsampled by their maximum instead of their mean.
	maxColumns []int
}

// latencyBounds names the latency buckets by their upper bounds, as columns and in INFO.
var latencyBounds = func() (names []string) {
	for bucket := range histogram.Buckets {
		names = append(names, strconv.FormatInt(histogram.Bound(bucket), 10))
	}
	return names
}()

var dataKind = &kind{
	columns: slices.Concat([]string{"clients", "connected", "refused", "reads", "writes", "others", "read_us", "write_us", "other_us", "received", "sent", "cpu_user", "cpu_system", "child_user", "child_system",
		"resident", "blocked", "monitors", "channels", "patterns", "full_syncs", "changes", "rewriting", "last_save", "last_used", "keys", "expires", "ttl_ms", "data", "data_peak", "scripts", "hits", "misses", "expired",
		"evicted", "copied", "used", "leads", "logged_hits", "logged_misses", "counts_by_shard", "shard_calls", "shard_us"}, coordinationColumns, latencyBounds),
	maxColumns: []int{lastSave, lastUsed, dataPeak, fullSyncs, captureBacklog},
}

var machineKind = &kind{columns: []string{"machines", "user", "nice", "system", "irq", "iowait", "steal", "idle", "memory", "free_memory", "usable_memory", "promisable", "disk", "disk_free",
	"disk_available", "temp", "temp_free", "temp_available", "clients", "commands", "command_us", "received", "sent", "resident", "rewrites"}}

// Ring describes a ring buffer of metrics: it holds Rows rows, each of which covers Seconds
// seconds.
type Ring struct {
	Name    string // as Redis Enterprise calls it
	Seconds int64
	Rows    int
}

// Rings lists the resolutions of every series, finest first. Each ring holds enough rows to compute
// one row of the next.
var Rings = []Ring{{"1sec", 1, 10}, {"10sec", 10, 30}, {"5min", 300, 12}, {"15min", 900, 96}, {"1hour", 3600, 168}, {"12hour", 43200, 62}, {"1week", 604800, 53}}

// row holds the metrics of one interval.
type row struct {
	start   int64   // Unix time, a multiple of its ring's seconds
	seconds float64 // how much of the interval was measured; the rest is a gap
	values  []float64
}

// mean combines rows into one for an interval of whole seconds, weighted by their measured time.
// Rows may overlap, so the result's measured time is capped at whole.
func (k *kind) mean(start int64, whole float64, rows []row) row {
	sum := row{start: start, values: make([]float64, len(k.columns))}
	for _, r := range rows {
		sum.seconds += r.seconds
		for i, v := range r.values {
			sum.values[i] += v * r.seconds
		}
	}
	for i := range sum.values {
		if sum.values[i] /= max(sum.seconds, 1e-9); !slices.ContainsFunc(rows, func(r row) bool { return r.values[i] != rows[0].values[i] }) {
			sum.values[i] = rows[0].values[i] // avoids rounding errors such as 100.00000000000001 keys
		}
	}
	for _, i := range k.maxColumns {
		sum.values[i] = 0
		for _, r := range rows {
			sum.values[i] = max(sum.values[i], r.values[i])
		}
	}
	sum.seconds = min(sum.seconds, whole)
	return sum
}

// remap converts values with the given column names, possibly from another release, to this
// release's columns. Missing columns are 0.
func (k *kind) remap(names []string, values []float64) []float64 {
	all := make([]float64, len(k.columns))
	for i, name := range k.columns {
		if i < len(names) && names[i] == name && i < len(values) {
			all[i] = values[i] // fast path: same position
			continue
		}
		for j, other := range names {
			if other == name && j < len(values) {
				all[i] = values[j]
			}
		}
	}
	return all
}
