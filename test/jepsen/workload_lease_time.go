package main

// In the workload lease-time, a holder renews its lease a few times and then lets it expire, while
// other clients compete for it. check_lease_time.go checks when the lease ends.

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// probePause is the time between the fenced writes with which a holder waits for expiry.
const probePause = 5 * time.Millisecond

// leaseTTLs has the ttl of each lease key. Long ones outlast the recovery from an outage.
var leaseTTLs = []time.Duration{shortestTTL, shortestTTL, time.Second, 3 * time.Second}

func leaseTimes() Workload {
	var holders unique
	return Workload{
		Turn:      func(a *actor) { holdAndExpire(a, &holders) },
		Last:      readLeases,
		Settled:   leaseExpired,
		Annotate:  leaseClockEvents,
		Check:     checkLeaseTimes,
		Coverage:  leaseTimeCoverage,
		Favors:    []string{"kill-all", "pause-all", "lead", "rolling", "slots", "clock", "strobe"},
		NoUpgrade: true,
	}
}

func holdAndExpire(a *actor, holders *unique) {
	family := a.r.IntN(len(leaseTTLs))
	key, ttl := fmt.Sprintf("{lease-time%d}lease", family), leaseTTLs[family]
	f, ok := a.acquire(key, ttl, holders)
	if !ok {
		return
	}
	for range a.r.IntN(4) {
		a.sleep(ttl / 3)
		for o := (Op{}); o.Outcome != OK; {
			if o = a.do(f.renew()); o.leaseLost() || !a.running() {
				return
			}
		}
	}
	if a.oneIn(5) {
		a.do(f.release())
		return
	}
	for a.running() {
		switch o := a.client.do(f.around(pinned("incr", key+"-probe", "1"))); {
		case o.leaseLost():
			return
		case o.Outcome == OK:
			a.sleep(probePause)
		default:
			a.pauseAfter(o)
		}
	}
}

// leaseClockEvents returns a "halt" for each period in which no node was running, and a "migration"
// for each time from which slots may have changed their shard or region. A migration can outlast
// the fault that started it, so it has no end.
func leaseClockEvents(plan *Plan, faults []span) (events []Op) {
	record := func(what string, from, to int64) {
		events = append(events, Op{Client: -1, Call: from, Return: to, Outcome: Failed, Steps: []Step{{Do: what}}})
	}
	if plan.Moving {
		record("migration", 0, 0)
	}
	migrates := func(kind string) bool { return slices.Contains([]string{"slots", "member", "shards", "home"}, kind) }
	for _, f := range faults {
		if f.haltedTo > 0 {
			record("halt", f.haltedFrom, f.haltedTo)
		}
		if slices.ContainsFunc(strings.Split(f.name, "+"), migrates) {
			record("migration", f.from, f.from)
		}
	}
	return events
}
