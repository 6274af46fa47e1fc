package admin

import (
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/histogram"
	"github.com/quorate/quorate/metrics"
	"github.com/quorate/quorate/transport"
)

// Counters count commands by name, for INFO commandstats and latencystats and for
// metrics. They implement transport.Observer. Safe for concurrent use.
type Counters struct {
	m        *metrics.Metrics
	byName   sync.Map    // *command.Spec -> *counter
	tracking atomic.Bool // latency-tracking
	shards   shardCounters
	// durations counts all requests by latency, for INFO totals.
	durations [histogram.Buckets]atomic.Int64
}

// counter are the figures of one command.
type counter struct {
	name                            string
	class                           commandClass
	calls, micros, failed, rejected atomic.Int64
	latency                         atomic.Pointer[latencyClasses] // nil before the first tracked call
	page                            *metrics.Command
}

// commandClass determines how a command enters the statistics.
type commandClass uint8

const (
	clientWork commandClass = iota
	// clientWait is a request that waits on purpose. As for BLPOP, the wait is not latency.
	clientWait
	// replicationTraffic comes from a replica or another region, and may be a long poll. It has no
	// latency, and INFO totals does not count it as a request.
	replicationTraffic
)

// commandClasses lists the commands that are not clientWork.
var commandClasses = map[string]commandClass{
	"wait": clientWait, "waitaof": clientWait, "regions|await": clientWait, "regions|confirm": clientWait,
	"regions|link": replicationTraffic, "regions|call": replicationTraffic,
	"replconf": replicationTraffic, "sync": replicationTraffic, "psync": replicationTraffic,
}

// NewCounters returns counters at zero that also feed m. They keep latencies while
// latency-tracking is on.
func NewCounters(m *metrics.Metrics, cfg *config.Config) *Counters {
	c := &Counters{m: m}
	follow := func(s *config.Settings) { c.tracking.Store(s.LatencyTracking) }
	cfg.OnChange("latency-tracking", follow)
	follow(cfg.Current())
	return c
}

// directive returns the value of a directive that has no field in config.Settings.
func directive(cfg *config.Config, name string) string { return cfg.Get(name)[0].Value }

func (c *Counters) of(spec *command.Spec) *counter {
	v, ok := c.byName.Load(spec)
	if !ok {
		name := spec.FullName()
		v, _ = c.byName.LoadOrStore(spec, &counter{name: name, class: commandClasses[name], page: c.m.Command(name)})
	}
	return v.(*counter)
}

// Failure notes an error of a command: one that ran and was noted as good, or
// one that was rejected and is no call.
func (c *Counters) Failure(spec *command.Spec, ran bool) {
	if k := c.of(spec); ran {
		k.failed.Add(1)
	} else {
		k.rejected.Add(1)
	}
}

// Observe notes n commands that were answered together after d.
func (c *Counters) Observe(spec *command.Spec, n int, d time.Duration, failed bool) {
	k := c.of(spec)
	if k.class != clientWork {
		d = 0
	}
	k.calls.Add(int64(n))
	k.micros.Add(int64(n) * d.Microseconds())
	if d > 0 { // the commands that a script calls have no latency of their own
		c.durations[histogram.Bucket(d.Microseconds())].Add(int64(n))
	}
	if c.tracking.Load() {
		k.track(n, d)
	}
	if failed {
		k.failed.Add(int64(n))
	}
	k.page.Observe(n, d, failed)
}

func (k *counter) track(n int, d time.Duration) {
	l := k.latency.Load()
	if l == nil {
		k.latency.CompareAndSwap(nil, &latencyClasses{})
		l = k.latency.Load()
	}
	l.add(d, n)
}

// CommandFigures are the figures of one command. Micros is the time from the
// arrival of a command to its answer, waiting for the quorum included.
type CommandFigures struct {
	Name                            string
	Calls, Micros, Failed, Rejected int64
}

// Commands returns the figures of the commands that were used, by name.
func (c *Counters) Commands() []CommandFigures {
	var out []CommandFigures
	c.byName.Range(func(_, v any) bool {
		k := v.(*counter)
		if n, r := k.calls.Load(), k.rejected.Load(); n > 0 || r > 0 {
			out = append(out, CommandFigures{Name: k.name, Calls: n, Micros: k.micros.Load(), Failed: k.failed.Load(), Rejected: r})
		}
		return true
	})
	sort.Slice(out, func(i, j int) bool { return out[i].Name < out[j].Name })
	return out
}

// calls returns how often commands were called, together.
func (c *Counters) calls(names ...string) (n int64) {
	for _, f := range c.Commands() {
		if slices.Contains(names, f.Name) {
			n += f.Calls
		}
	}
	return n
}

// commandLatency is how long the calls of a command took.
type commandLatency struct {
	name string
	*latencyFigures
}

// latencies returns those of the commands with tracked calls, by name.
func (c *Counters) latencies() (out []commandLatency) {
	c.byName.Range(func(_, v any) bool {
		k := v.(*counter)
		if l := k.latency.Load(); l != nil {
			if f := l.figures(); f.total > 0 {
				out = append(out, commandLatency{k.name, f})
			}
		}
		return true
	})
	sort.Slice(out, func(i, j int) bool { return out[i].name < out[j].name })
	return out
}

// Reset sets the figures that INFO shows to zero; those of metrics only grow.
func (c *Counters) Reset() {
	c.byName.Range(func(_, v any) bool {
		k := v.(*counter)
		k.calls.Store(0)
		k.micros.Store(0)
		k.failed.Store(0)
		k.rejected.Store(0)
		if k.latency.Load() != nil {
			k.latency.Store(&latencyClasses{})
		}
		return true
	})
}

// Observer returns the counters as the observer of sessions.
func (c *Counters) Observer() transport.Observer { return observer{c} }

// observer adapts the counters to transport.Observer.
type observer struct{ c *Counters }

func (o observer) Commands(spec *command.Spec, n int, d time.Duration, failed bool) {
	o.c.Observe(spec, n, d, failed)
}

func (o observer) Failure(spec *command.Spec, ran bool) { o.c.Failure(spec, ran) }
