package figures

import (
	"slices"
	"strconv"

	"github.com/quorate/quorate/internal/histogram"
)

// Columns of databases and their shards: numbers that can be added up, so that the figures of a database are the sum of those of its members, and those
// of an hour the mean of its quarters. So a rate is of events a second, and a latency the time that all of them took: who looks divides.
const (
	clients   = iota
	connected // a second, as all that has no other unit below
	refused
	reads
	writes
	others
	readTime // microseconds
	writeTime
	otherTime
	received // bytes
	sent     // bytes
	cpuUser  // processors
	cpuSystem
	childUser
	childSystem
	resident // bytes
	blocked  // clients
	monitors // clients that see what others do
	channels
	patterns
	fullSyncs // since the server's start
	changes   // since lastSave
	rewriting // an append-only file is being written anew
	lastSave  // Unix time
	lastUsed  // Unix time of the last command
	keys      // from here on it is of the data: every copy of a shard has the same
	expires
	averageTTL // ms
	data       // bytes
	dataPeak   // the most that data was in the time
	scripts    // bytes
	hits
	misses
	expired
	evicted
	copied // bytes of data, with all copies
	used   // bytes of data as the size of a database counts them: a replicated one has them twice, as in Redis Enterprise
	leads  // 1 for the copy that clients' writes go to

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
	machines = iota // how many
	busyUser        // parts of all processors' time
	busyNice
	busySystem
	busyIRQ
	waiting // for a disk
	stolen
	idle
	memory         // bytes
	freeMemory     // that programs could still get
	usableMemory   // that databases there could still get
	promisable     // that further databases can be promised
	diskSize       // of the manager's directory
	diskFree       // for root
	diskAvailable  // for others
	tempSize       // of temporary files
	tempFree       //
	tempAvailable  //
	machineClients // of databases
	machineCommands
	machineTime // microseconds that commands took
	machineReceived
	machineSent
	machineResident // bytes of the databases' servers
	rewrites        // snapshots that are being written
)

// kind is a kind of objects that have the same columns.
type kind struct {
	// columns are their names in files and among managers: another release may have others, or in another order.
	columns []string
	// most: of a longer time the highest value counts, and not the mean.
	most []int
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
	most: []int{lastSave, lastUsed, dataPeak, fullSyncs, captureBacklog},
}

var machineKind = &kind{columns: []string{"machines", "user", "nice", "system", "irq", "iowait", "steal", "idle", "memory", "free_memory", "usable_memory", "promisable", "disk", "disk_free",
	"disk_available", "temp", "temp_free", "temp_available", "clients", "commands", "command_us", "received", "sent", "resident", "rewrites"}}

// Ring is how long each value of a ring is of, and how many there are.
type Ring struct {
	Name    string // as Redis Enterprise calls it
	Seconds int64
	Rows    int
}

// Rings have the same values, ever longer. Each has room for what one value of the next is made of.
var Rings = []Ring{{"1sec", 1, 10}, {"10sec", 10, 30}, {"5min", 300, 12}, {"15min", 900, 96}, {"1hour", 3600, 168}, {"12hour", 43200, 62}, {"1week", 604800, 53}}

// row is what was measured in a time.
type row struct {
	start   int64   // Unix time, a multiple of its ring's seconds
	seconds float64 // of that time that were measured: the rest is a gap
	values  []float64
}

// mean returns what several rows are together, as a row of a longer time. Of rows that overlap the time isn't longer than the whole.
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
			sum.values[i] = rows[0].values[i] // 100 keys stay 100, and don't become 100.00000000000001
		}
	}
	for _, i := range k.most {
		sum.values[i] = 0
		for _, r := range rows {
			sum.values[i] = max(sum.values[i], r.values[i])
		}
	}
	sum.seconds = min(sum.seconds, whole)
	return sum
}

// read takes over values with the names that another release has for them.
func (k *kind) read(names []string, values []float64) []float64 {
	all := make([]float64, len(k.columns))
	for i, name := range k.columns {
		if i < len(names) && names[i] == name && i < len(values) {
			all[i] = values[i] // as usual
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
