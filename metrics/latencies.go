package metrics

import (
	"math/bits"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// latencies collects a latency histogram for each command. Unlike prometheus.Histogram, it can
// record a batch of commands with one bucket lookup. Observing them one by one costs about 2.5% of
// a busy server's CPU time.
type latencies struct {
	desc *prometheus.Desc

	mu        sync.Mutex
	byCommand map[string]*latency
}

// latency is the histogram of one command.
type latency struct {
	counts [bucketCount + 1]atomic.Uint64 // The last bucket is +Inf.
	sum    atomic.Int64                   // ns
}

// The buckets' upper bounds start at firstBound and double each time.
const (
	firstBound  = 25 * time.Microsecond
	bucketCount = 18 // up to 3.3 s
)

func newLatencies(name, help string) *latencies {
	return &latencies{desc: prometheus.NewDesc(name, help, []string{"command"}, nil), byCommand: map[string]*latency{}}
}

func (l *latencies) of(command string) *latency {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byCommand[command] == nil {
		l.byCommand[command] = &latency{}
	}
	return l.byCommand[command]
}

// observe counts n commands that took d each.
func (l *latency) observe(n int, d time.Duration) {
	class := bits.Len64(uint64(max(d, 1)-1) / uint64(firstBound))
	l.counts[min(class, bucketCount)].Add(uint64(n))
	l.sum.Add(int64(n) * int64(d))
}

// Describe implements prometheus.Collector.
func (l *latencies) Describe(out chan<- *prometheus.Desc) { out <- l.desc }

// Collect implements prometheus.Collector.
func (l *latencies) Collect(out chan<- prometheus.Metric) {
	l.mu.Lock()
	defer l.mu.Unlock()
	bounds := durations()
	for command, c := range l.byCommand {
		count, upTo := uint64(0), map[float64]uint64{}
		for i, bound := range bounds {
			count += c.counts[i].Load()
			upTo[bound] = count
		}
		count += c.counts[bucketCount].Load()
		out <- prometheus.MustNewConstHistogram(l.desc, count, time.Duration(c.sum.Load()).Seconds(), upTo, command)
	}
}

// durations returns the buckets' upper bounds in seconds.
func durations() []float64 {
	return prometheus.ExponentialBuckets(firstBound.Seconds(), 2, bucketCount)
}
