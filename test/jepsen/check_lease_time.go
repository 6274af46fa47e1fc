package main

// L4 and L5 depend on the health of a shard, which a history shows only in part. A shard was
// certainly down while no node was running, and certainly healthy while it acknowledged writes in
// quick succession. All other time counts in the server's favor.

import (
	"fmt"
	"slices"
	"time"
)

const (
	// healthyGap is the time within which a healthy shard completes three consecutive writes. The
	// lease clock may run this far ahead of the first, so it loses no time between the other two.
	healthyGap = shortestTTL / 5
	// hiddenElections is how many elections during one lease may each fit into a healthyGap.
	hiddenElections = 3
)

// clockEvents are the records of leaseClockEvents.
type clockEvents struct {
	halts          []*Op
	firstMigration int64
}

func readClockEvents(ops []Op) clockEvents {
	e := clockEvents{firstMigration: forever}
	for o := range stepsOf(ops, "halt") {
		e.halts = append(e.halts, o)
	}
	for o := range stepsOf(ops, "migration") {
		e.firstMigration = min(e.firstMigration, o.Call)
	}
	return e
}

// checkLeaseTimes checks L1 to L5.
func checkLeaseTimes(ops []Op) error {
	leases, err := checkedLeases(ops)
	if err != nil {
		return err
	}
	events := readClockEvents(ops)
	for _, t := range leases.byID {
		start := t.renewedBy(forever)
		if used := events.mostUsed(t, start.Call, t.ended.Return); t.expired() && used < t.ttl {
			return fmt.Errorf("L5: %v with ttl %v expired between %s and %s, which counts as %v because of outages",
				t, t.ttl, start.summary(), t.ended.summary(), used)
		}
		if used := events.leastUsed(t); used > t.ttl*(12+hiddenElections)/10 {
			return fmt.Errorf("L4: %v with ttl %v stayed valid for %v on a healthy shard after %s", t, t.ttl, used, start.summary())
		}
	}
	return checkTimeLeft(ops, leases, events)
}

// checkTimeLeft applies L3 and L5 to the remaining time in LEASE INFO. That reveals a lease clock
// that runs ahead even if the holder renews in time.
func checkTimeLeft(ops []Op, leases *leaseHistory, events clockEvents) error {
	for o, s := range stepsOf(ops, "lease-info") {
		// The last reads also go to secondary regions, which do not know deadlines.
		if o.Outcome != OK || len(s.Got) == 0 || o.Client < 0 {
			continue
		}
		t := leases.byID[tenureID{s.Key, s.field("token")}]
		left, err := time.ParseDuration(s.field("left") + "ms")
		if err != nil {
			return fmt.Errorf("invalid reply to %s: %w", o.summary(), err)
		}
		start := t.renewedBy(o.Call)
		if least := t.ttl - events.mostUsed(t, start.Call, o.Return); left < least.Truncate(time.Millisecond) {
			return fmt.Errorf("L3 or L5: %v has %v left in %s, but must have %v after %s", t, left, o.summary(), least, start.summary())
		}
	}
	return nil
}

// mostUsed returns how much of a lease's ttl a period may use: each halt counts for at most a fifth.
func (e clockEvents) mostUsed(t *tenure, from, to int64) time.Duration {
	used := time.Duration(to - from)
	for _, halt := range e.halts {
		overlap := time.Duration(min(to, halt.Return) - max(from, halt.Call))
		used -= max(0, overlap-t.ttl/5)
	}
	return used
}

// leastUsed returns how long a lease was valid on a healthy shard after its last possible renewal.
// The evidence is its holder's fenced writes, which are sequential and stay in the lease's slot.
func (e clockEvents) leastUsed(t *tenure) time.Duration {
	renewed := t.first.Return
	for _, o := range t.renewals {
		renewed = max(renewed, o.Return)
	}
	var used, counted int64
	for i, o := range t.fenced {
		if o.Call < renewed || o.Return >= e.firstMigration {
			continue
		}
		if i >= 2 && t.fenced[i-2].Call >= renewed && o.Return-t.fenced[i-2].Call <= int64(healthyGap) {
			used, counted = used+o.Call-counted, o.Call
		} else {
			counted = o.Return
		}
	}
	return time.Duration(used)
}

func leaseTimeCoverage(ops []Op) (string, bool) {
	leases, summary, enough := leaseCoverage(ops)
	events := readClockEvents(ops)
	timed, survived := 0, 0
	for _, t := range leases.byID {
		if events.leastUsed(t) > t.ttl/2 {
			timed++
		}
		if slices.ContainsFunc(events.halts, func(halt *Op) bool { return t.first.Return < halt.Call && halt.Return < t.last.Call }) {
			survived++
		}
	}
	return fmt.Sprintf("%s; %d leases timed on a healthy shard, %d survived a halt of all nodes", summary, timed, survived), enough
}
