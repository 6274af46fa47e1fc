package process

import (
	"bytes"
	"errors"
	"os"
	"runtime"
	"runtime/metrics"
	"strconv"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/ticks"
)

// This file lowers GOMAXPROCS while other processes keep the CPUs busy. One thread per CPU is then
// harmful: the kernel preempts threads that have goroutines queued, and each handoff between
// goroutines wakes a thread that finds no free CPU. Three nodes on two CPUs serve 29,000 SET/s to
// 50 clients without this adjustment, and 40,000 with it.
//
// The process gives up CPUs less readily if its goroutines run for long at a time. It keeps at
// least half, because the other processes may be less important. It also keeps the CPUs that no
// other process needs, even when idle, so that a snapshot or a long script delays no client.
//
// Two alternatives were rejected. Periodically trying one more CPU helps only some commands, which
// may have ended by then. Asking the kernel for shorter time slices (sched_setattr) brought no
// gain.

// busyInterval is the sampling interval under load. It doubles up to idleInterval otherwise.
const busyInterval, idleInterval = 100 * time.Millisecond, 10 * time.Second

// usage is a sample of cumulative CPU counters.
type usage struct {
	at       time.Time
	all, own time.Duration // CPU time of all processes, and of this one
	runs     uint64        // how often this process has scheduled a goroutine
	count    int           // CPUs of the machine
}

// errNoCPUStats means that statFile has no usable CPU times.
var errNoCPUStats = errors.New("no usage in " + statFile)

// statFile is where Linux reports CPU times.
const statFile = "/proc/stat"

// statTick is the unit of statFile: USER_HZ, which is the same on all supported platforms.
const statTick = 10 * time.Millisecond

// runsPerSample is the runtime's sampling period for its histogram of scheduling latencies.
const runsPerSample = 8

// ShareProcessors adjusts GOMAXPROCS until stop is closed. It returns at once if the GOMAXPROCS
// environment variable is set, there is only one CPU, or CPU times are unavailable.
func ShareProcessors(stop <-chan struct{}) {
	s := sharing{limit: runtime.GOMAXPROCS(0)}
	last, err := measure()
	if err != nil || s.limit < 2 || os.Getenv("GOMAXPROCS") != "" {
		return
	}
	s.current, s.free = s.limit, float64(last.count)
	for wait := busyInterval; ; {
		select {
		case <-stop:
			return
		case <-ticks.After(wait):
		}
		next, err := measure()
		if err != nil {
			return
		}
		switch n := s.adjust(last, next); {
		case n == s.limit:
			runtime.SetDefaultGOMAXPROCS() // The default follows a container's CPU limit.
			s.limit = runtime.GOMAXPROCS(0)
			s.current = s.limit
		case n > 0:
			runtime.GOMAXPROCS(n)
		}
		wait = min(2*wait, idleInterval)
		if next.own-last.own > next.at.Sub(last.at)/10 {
			wait = busyInterval
		}
		last = next
	}
}

// sharing decides how many processors to use.
type sharing struct {
	limit   int // the default GOMAXPROCS
	current int // the GOMAXPROCS in effect

	// Moving averages over averagingWindow.
	free    float64 // CPUs that other processes leave free
	runTime float64 // CPU time of a goroutine each time it is scheduled, in ns
}

const (
	averagingWindow = 300 * time.Millisecond
	// A run takes 10 to 40 µs for pipelines of small reads and writes, 30 to 60 for scripts, and
	// 100 or more for SORT and GEOSEARCH.
	shortRun = float64(50 * time.Microsecond)
	longRun  = float64(80 * time.Microsecond)
)

// adjust updates the averages, and returns the new GOMAXPROCS, or 0 for no change.
func (s *sharing) adjust(last, next usage) int {
	passed := next.at.Sub(last.at)
	if passed <= 0 {
		return 0
	}
	own := next.own - last.own
	others := max(0, next.all-last.all-own)
	weight := min(1, float64(passed)/float64(averagingWindow))
	s.free += (float64(next.count) - float64(others)/float64(passed) - s.free) * weight
	if own > passed/20 { // Less than that is only background work.
		s.runTime += (float64(own)/float64(max(next.runs-last.runs, 1)) - s.runTime) * weight
	}
	n := float64(s.current)
	switch { // The gap between the thresholds prevents oscillation.
	case s.current < s.limit && (s.free > n+0.85 || s.free > n+0.3 && s.runTime > longRun):
		s.current++
	case s.current > (s.limit+1)/2 && (s.free < n-0.8 || s.free < n-0.25 && s.runTime < shortRun):
		s.current--
	default:
		return 0
	}
	return s.current
}

// measure returns the usage up to now.
func measure() (u usage, err error) {
	stat, err := os.ReadFile(statFile)
	if err != nil {
		return u, err
	}
	var own syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &own); err != nil {
		return u, err
	}
	u.at, u.own = time.Now(), time.Duration(own.Utime.Nano()+own.Stime.Nano())
	waits := []metrics.Sample{{Name: "/sched/latencies:seconds"}}
	metrics.Read(waits)
	for _, n := range waits[0].Value.Float64Histogram().Counts {
		u.runs += n * runsPerSample
	}
	u.all, u.count, err = parseStat(stat)
	return u, err
}

// parseStat returns the total busy time of all CPUs, and their number.
func parseStat(stat []byte) (busy time.Duration, count int, err error) {
	for line := range bytes.Lines(stat) {
		f := bytes.Fields(line)
		switch {
		case len(f) < 4 || !bytes.HasPrefix(f[0], []byte("cpu")):
		case len(f[0]) > len("cpu"):
			count++
		default:
			for _, text := range f[1:4] { // user, nice, system
				n, err := strconv.ParseInt(string(text), 10, 64)
				if err != nil {
					return 0, 0, errNoCPUStats
				}
				busy += time.Duration(n) * statTick
			}
		}
	}
	if count == 0 || busy == 0 {
		return 0, 0, errNoCPUStats
	}
	return busy, count, nil
}
