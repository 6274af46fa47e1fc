package sentinelapi

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/transport"
)

// This file has the timing parameters of SENTINEL DEBUG. As in Redis, tests can change them until
// the process exits. Parameters that have no effect here are fixed at Redis's defaults.

// timing describes one parameter. Its default is in milliseconds.
type timing struct {
	name   string // As an argument of SENTINEL DEBUG.
	usual  int64
	change bool // It has an effect and can be changed.
}

var allTimings = []timing{
	{"info-period", 10_000, false}, {"ping-period", 1000, true}, {"ask-period", 1000, false}, {"publish-period", 2000, false},
	{"default-down-after", 30_000, true}, {"default-failover-timeout", 180_000, true}, {"tilt-trigger", 2000, false}, {"tilt-period", 30_000, false},
	{"slave-reconf-timeout", 10_000, false}, {"min-link-reconnect-period", 15_000, false}, {"election-timeout", 10_000, false},
	{"script-max-runtime", 60_000, true}, {"script-retry-delay", 30_000, true},
}

// timings holds the current values, in the order of allTimings.
type timings struct{ now [13]atomic.Int64 }

func (t *timings) reset() {
	for i, one := range allTimings {
		t.now[i].Store(one.usual)
	}
}

func timingIndex(name string) int {
	return slices.IndexFunc(allTimings, func(one timing) bool { return strings.EqualFold(one.name, name) })
}

// get returns the named parameter, which must exist.
func (t *timings) get(name string) time.Duration {
	return time.Duration(t.now[timingIndex(name)].Load()) * time.Millisecond
}

// debug implements SENTINEL DEBUG [parameter value ...].
func (p *Process) debug(c *transport.Session, args [][]byte) {
	if len(args) == 2 {
		c.Map(len(allTimings))
		for i, one := range allTimings {
			c.BulkString(strings.ToUpper(one.name))
			c.BulkString(strconv.FormatInt(p.times.now[i].Load(), 10))
		}
		return
	}
	for i := 2; i < len(args); i += 2 {
		at := timingIndex(string(args[i]))
		if at < 0 || i+1 == len(args) {
			c.Error("ERR Unknown option or number of arguments for SENTINEL DEBUG '" + truncate(args[i]) + "'")
			return
		}
		ms, err := strconv.ParseInt(string(args[i+1]), 10, 64)
		if err != nil || ms <= 0 || ms > 1<<40 {
			c.Error("ERR Invalid argument '" + truncate(args[i+1]) + "' for SENTINEL DEBUG '" + truncate(args[i]) + "'")
			return
		}
		if one := allTimings[at]; !one.change && ms != one.usual {
			c.Error(errTime(one.name, strconv.FormatInt(one.usual, 10)))
			return
		}
		p.times.now[at].Store(ms)
	}
	c.OK()
}

// errTime returns the error reply for a parameter that cannot be changed.
func errTime(name, value string) string {
	return fmt.Sprintf("ERR '%s' is %s and cannot be changed: the nodes use their own election timeouts", strings.ToUpper(name), value)
}
