package fsm

import (
	"fmt"
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/internal/lease"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/rules"
)

// This file expires leases (LEASE ACQUIRE) that were not renewed within their TTL. Holders rely on
// that time, so a clock that jumps, or a new primary's clock, must not end a lease early.
//
// Leases expire by a replicated counter of milliseconds, not by the wall clock. While there are
// leases, each entry starts with a reading of the primary's monotonic clock (store/lease_clock.go):
//
//	#leaseclock <origin> <reading>
//
// The origin is a random number that identifies that clock. The counter advances by the difference
// from the previous entry's reading, if that has the same origin. It therefore never advances by
// more than the real time since any earlier entry was built.
//
// A lease's deadline is stored in its "mark", a hidden key that is part of the replicated state. An
// index in memory has a record for each mark, and finds the next deadline (lease.go). A lease
// counts down only in the shard that has authority over it: the shard serves its slot, and belongs
// to a region that writes its key. Each shard has its own counter, so a deadline means nothing in
// another, and a shard that gains authority grants the full TTL again.
//
// Leases expire at the end of an entry. At its start, an expiry would invalidate what the proposer
// has decided about WATCH, and let the entry's commands overtake waiting clients.

// leaseClock is the counter, and the last entry's reading.
type leaseClock struct {
	now     int64
	origin  uint64 // Zero if the last entry had no reading.
	reading int64
}

// OutageShare is a divisor: while a lease cannot be renewed, it loses at most TTL/OutageShare.
const OutageShare = 5

// expiredPerEntry is the number of deleted keys after which an entry expires no further lease.
const expiredPerEntry = 2000

var leaseClockCommand = &Command{Write: onWrite(advanceLeaseClock), Level: rules.Leases, Spec: command.Spec{Name: "#LEASECLOCK", Arity: 3}}

// LeaseClockReading returns the operation that starts an entry while there are leases. origin
// identifies the clock. Like all times of leases, the reading is in milliseconds.
func LeaseClockReading(origin uint64, reading int64) Op {
	return internalOp("#leaseclock", strconv.FormatUint(origin, 16), strconv.FormatInt(reading, 10))
}

// advanceLeaseClock implements #leaseclock.
func advanceLeaseClock(c *frame) {
	origin, err := strconv.ParseUint(string(c.Args[1]), 16, 64)
	reading, ok := keyspace.ParseInt(c.Args[2])
	if err != nil || !ok {
		return
	}
	clock := &c.m.leases.clock
	if origin == c.m.previousClock {
		clock.now += max(reading-clock.reading, 0)
	}
	clock.origin, clock.reading = origin, reading
}

// Reading returns the last applied entry's reading, and whether it has the given origin.
func (l Leases) Reading(origin uint64) (int64, bool) {
	return l.clock.reading, l.clock.origin == origin
}

// ShortestTTL returns the shortest TTL of the leases that the shard serves, or zero if there are none.
func (l Leases) ShortestTTL() int64 { return l.index.ShortestTTL() }

// NextExpiry returns by how much the clock can advance before a lease expires.
func (l Leases) NextExpiry() int64 {
	if r := l.index.Next(); r != nil {
		return r.Deadline + 1 - l.clock.now
	}
	return lease.MaxTTL
}

// due reports whether a deadline has passed. Readings are rounded down, so equality is not enough.
func (l Leases) due(r *lease.Record) bool { return r.Deadline < l.clock.now }

// restart grants a lease its full TTL.
func (l Leases) restart(r *lease.Record) { l.setDeadline(r, l.clock.now+r.TTL) }

// setDeadline updates a lease's record and mark. Other shards and regions are not told.
func (l Leases) setDeadline(r *lease.Record, deadline int64) {
	l.index.Run(r, deadline)
	r.Since = l.clock.now
	var name, value [markNameSize]byte
	ks, slot, known := l.m.ks, r.Slot(), len(l.stale)
	if e := ks.DB(keyspace.Aside).Find(slot, lease.AppendMarkName(name[:0], r.DB, slot, []byte(r.Name))); e != nil {
		ks.Overwrite(keyspace.Aside, slot, e, r.Mark.Append(value[:0]))
	}
	// Overwrite has listed the mark as differing from the index, but the record is already current.
	l.stale = l.stale[:known]
}

// endEntry expires leases. It first starts the countdowns of those over which the shard has
// authority (Leases.decides), and stops the others. That is not done earlier, because one change of
// slots can take several operations. It checks the leases that are new in the index (arrived), or
// all of them if the shard's slots or role have changed (reviewAll).
func (l Leases) endEntry() {
	if l.reviewAll {
		for r := range l.index.All() {
			l.review(r)
		}
	}
	for _, r := range l.arrived {
		if l.index.Find(r.DB, []byte(r.Name)) == r {
			l.review(r)
		}
	}
	l.arrived, l.reviewAll = nil, false
	for deleted := 0; deleted < knob.ExpirePerEntry.Of(expiredPerEntry) && l.clock.origin != 0; {
		r := l.index.Next()
		if r == nil || !l.due(r) {
			return
		}
		if l.m.KeyLoans.lentEntry(r.DB, r.Name) {
			// A cross-shard transaction has locked the lease. It expires in Leases.unlocked.
			l.index.Postpone(r)
			continue
		}
		deleted += 1 + l.index.AttachedTo(r.Key, r.Token)
		l.expire(r)
		l.m.endStep()
	}
}

// review stops a lease's countdown if the shard has no authority over it. Otherwise it starts the
// countdown with the full TTL, unless that is already running.
func (l Leases) review(r *lease.Record) {
	switch {
	case !r.IsLease():
	case !l.decides(r.Key):
		l.index.Stop(r)
	case !r.Running():
		l.restart(r)
	}
}

func (l Leases) expire(r *lease.Record) {
	l.m.Captures().removing('x', r.DB, []byte(r.Name))
	l.delete(r.Key, 'x', "expired")
	l.m.Stats.LeasesExpired.Add(1)
}

// format returns the clock as snapshots store it.
func (c leaseClock) format() string { return fmt.Sprintf("%d %x %d", c.now, c.origin, c.reading) }

// restore sets the clock from a snapshot, and builds the index. All other state must be loaded.
func (l Leases) restore(clock string) error {
	if c := &l.clock; clock != "" {
		if _, err := fmt.Sscanf(clock, "%d %x %d", &c.now, &c.origin, &c.reading); err != nil {
			return fmt.Errorf("%w: field %s is %.80q", ErrSnapshot, auxLeaseClock, clock)
		}
	}
	l.reindex()
	for _, r := range l.arrived {
		if l.decides(r.Key) {
			l.index.Run(r, r.Deadline)
		}
	}
	l.arrived, l.sweep, l.authority = nil, false, l.currentAuthority()
	return nil
}
