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

// The times of SENTINEL DEBUG. Those that have a meaning here can be changed until the end of the process, for tests as in
// Redis; the others show what Redis has and stay.

// sentinelTime is one of them, in milliseconds.
type sentinelTime struct {
	name   string // as changes name it
	usual  int64
	change bool // it has an effect here
}

var allSentinelTimes = []sentinelTime{
	{"info-period", 10_000, false}, {"ping-period", 1000, true}, {"ask-period", 1000, false}, {"publish-period", 2000, false},
	{"default-down-after", 30_000, true}, {"default-failover-timeout", 180_000, true}, {"tilt-trigger", 2000, false}, {"tilt-period", 30_000, false},
	{"slave-reconf-timeout", 10_000, false}, {"min-link-reconnect-period", 15_000, false}, {"election-timeout", 10_000, false},
	{"script-max-runtime", 60_000, true}, {"script-retry-delay", 30_000, true},
}

// sentinelTimes are the values in force.
type sentinelTimes struct{ now [13]atomic.Int64 }

func (t *sentinelTimes) reset() {
	for i, one := range allSentinelTimes {
		t.now[i].Store(one.usual)
	}
}

func sentinelTimeAt(name string) int {
	return slices.IndexFunc(allSentinelTimes, func(one sentinelTime) bool { return strings.EqualFold(one.name, name) })
}

// get returns a time by its name, which must be one of them.
func (t *sentinelTimes) get(name string) time.Duration {
	return time.Duration(t.now[sentinelTimeAt(name)].Load()) * time.Millisecond
}

// debug implements SENTINEL DEBUG [parameter value ...].
func (p *Process) debug(c *transport.Session, args [][]byte) {
	if len(args) == 2 {
		c.Map(len(allSentinelTimes))
		for i, one := range allSentinelTimes {
			c.BulkString(strings.ToUpper(one.name))
			c.BulkString(strconv.FormatInt(p.times.now[i].Load(), 10))
		}
		return
	}
	for i := 2; i < len(args); i += 2 {
		at := sentinelTimeAt(string(args[i]))
		if at < 0 || i+1 == len(args) {
			c.Error("ERR Unknown option or number of arguments for SENTINEL DEBUG '" + short(args[i]) + "'")
			return
		}
		ms, err := strconv.ParseInt(string(args[i+1]), 10, 64)
		if err != nil || ms <= 0 || ms > 1<<40 {
			c.Error("ERR Invalid argument '" + short(args[i+1]) + "' for SENTINEL DEBUG '" + short(args[i]) + "'")
			return
		}
		if one := allSentinelTimes[at]; !one.change && ms != one.usual {
			c.Error(errTime(one.name, strconv.FormatInt(one.usual, 10)))
			return
		}
		p.times.now[at].Store(ms)
	}
	c.OK()
}

// errTime is for a time that can't be changed.
func errTime(name, value string) string {
	return fmt.Sprintf("ERR '%s' is %s and cannot be changed: the nodes use their own election timeouts", strings.ToUpper(name), value)
}
