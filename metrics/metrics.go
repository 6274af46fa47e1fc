// Package metrics defines the Prometheus metrics that /metrics exposes.
//
// [Metrics] records events such as commands and commits as they happen, and obtains all other
// values from callbacks at each scrape. It takes only numbers and label strings, so it does not
// depend on the packages that it measures.
//
// Names end in their unit: _seconds, _bytes or _total. Commands are labeled with their name from
// the command table, never with a key or client, which bounds the number of series.
package metrics

import (
	"io"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/prometheus/common/expfmt"
)

// Metrics are one process's figures. Methods are safe for concurrent use.
type Metrics struct {
	registry *prometheus.Registry
	latency  *latencies
	failures *prometheus.CounterVec

	fsync, commit, snapshot prometheus.Histogram
	units, entryBytes       prometheus.Histogram
	snapshotFailures        prometheus.Counter
}

// GroupFigures are the figures of one group's replica at one moment.
type GroupFigures struct {
	Group                                      string // "0" is the control group
	State                                      string // Leader, Follower, Candidate
	Term, LastIndex, CommitIndex, AppliedIndex uint64
	LogBytes, Keys                             float64
	Serving                                    bool
	LastContact                                time.Time     // of a follower with its leader; zero: none yet
	ReplicaLag                                 time.Duration // At the leader, that of its slowest follower.
}

// ServerFigures are the figures of the process at one moment.
type ServerFigures struct {
	Clients, TotalClients, RejectedClients float64
	InputBytes, OutputBytes                float64
	Hits, Misses, Expired                  float64
	DiskFreeBytes                          float64

	// Named as the fields of INFO.
	BlockedClients, MaxClients, ConnectedReplicas float64
	LargeTransfers, LargeTransferBytes            int64
	Leases                                        LeaseFigures
	Captures                                      CaptureFigures
	Search                                        SearchFigures
	UsedMemory, MaxMemory, EvictedKeys            float64
	ErrorReplies, RDBChanges                      float64
	RDBLastSave                                   time.Time
	Loading, RDBSaveFailed, AOFWriteFailed        bool
	ClusterComplete                               bool

	CertEnds, ClientCertEnds time.Time // zero: there is none
	FailedHandshakes         float64
	ArchiveBehind            time.Duration // below 0: there is no archive
	ArchiveOK                bool          // its status is ok
	ArchiveDamage            float64
	Compared                 float64
	ReplicasDiffered         float64
	ReplicasRenewed          float64
	Panics                   float64
}

// New returns an empty set of figures. Groups and server are asked at each scrape.
func New(groups func() []GroupFigures, server func() ServerFigures) *Metrics {
	fine := durations()
	m := &Metrics{
		registry: prometheus.NewRegistry(),
		latency:  newLatencies("quorate_command_duration_seconds", "Time from receiving a command until its reply is ready, by command."),
		failures: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "quorate_command_errors_total",
			Help: "Commands that failed because their shard could not serve them, by command."}, []string{"command"}),
		fsync: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "quorate_log_write_duration_seconds",
			Help: "Duration of writes to the Raft log or stable store, including fsync.", Buckets: fine}),
		commit: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "quorate_commit_duration_seconds",
			Help: "Time from proposing a Raft log entry until it is committed and applied on the primary.", Buckets: fine}),
		units: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "quorate_entry_units",
			Help: "Command batches per Raft log entry. A batch is a sequence of commands from one connection.", Buckets: prometheus.ExponentialBuckets(1, 2, 11)}),
		entryBytes: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "quorate_entry_bytes",
			Help: "Size of Raft log entries, in bytes.", Buckets: prometheus.ExponentialBuckets(64, 4, 12)}),
		snapshot: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "quorate_snapshot_duration_seconds",
			Help: "Duration of successful snapshot writes.", Buckets: prometheus.ExponentialBuckets(1e-3, 4, 10)}),
		snapshotFailures: prometheus.NewCounter(prometheus.CounterOpts{Name: "quorate_snapshot_failures_total",
			Help: "Snapshots that could not be written."}),
	}
	m.registry.MustRegister(m.latency, m.failures, m.fsync, m.commit, m.units, m.entryBytes, m.snapshot, m.snapshotFailures,
		&scrape{groups: groups, server: server},
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// Build says which build this is, in the labels of a metric that is always 1.
func (m *Metrics) Build(version, commit, redis string) {
	m.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "quorate_build_info", Help: "Always 1. The labels identify the build.",
		ConstLabels: prometheus.Labels{"version": version, "commit": commit, "redis_version": redis}}, func() float64 { return 1 }))
}

// Handler returns the page for a Prometheus server.
func (m *Metrics) Handler() http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{Registry: m.registry})
}

// WriteText writes what the page has, for who comes another way.
func (m *Metrics) WriteText(w io.Writer) error {
	families, err := m.registry.Gather()
	for _, family := range families { // an error is of one of them
		if _, bad := expfmt.MetricFamilyToText(w, family); bad != nil {
			return bad
		}
	}
	return err
}

// Command is the pair of figures of one command; get it once and keep it.
type Command struct {
	latency *latency
	errors  prometheus.Counter
}

// Command returns the figures of a command.
func (m *Metrics) Command(name string) *Command {
	return &Command{m.latency.of(name), m.failures.WithLabelValues(name)}
}

// Observe notes n runs of the command that took d each.
func (c *Command) Observe(n int, d time.Duration, failed bool) {
	c.latency.observe(n, d)
	if failed {
		c.errors.Add(float64(n))
	}
}

// LogWrite notes a write of the log.
func (m *Metrics) LogWrite(d time.Duration) { m.fsync.Observe(d.Seconds()) }

// Entry notes a committed entry.
func (m *Metrics) Entry(units, bytes int, commit time.Duration) {
	m.units.Observe(float64(units))
	m.entryBytes.Observe(float64(bytes))
	m.commit.Observe(commit.Seconds())
}

// Snapshot notes an attempt to write a snapshot.
func (m *Metrics) Snapshot(took time.Duration, _ int64, err error) {
	if err != nil {
		m.snapshotFailures.Inc()
		return
	}
	m.snapshot.Observe(took.Seconds())
}

// LeaseFigures describes the leases in the shards that have a replica on a node.
type LeaseFigures struct {
	Held, AttachedKeys                int64
	Granted, Expired, FenceRejections int64
}

// CaptureFigures describes the change captures in the shards that have a replica on a node.
type CaptureFigures struct {
	Defined, Backlog            int64
	Entries, Resets, Rejections int64
}
