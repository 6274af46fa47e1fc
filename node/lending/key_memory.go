package lending

import (
	"maps"
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/internal/headroom"
)

// This file reserves the memory that a cross-shard operation needs for its keys, without their
// values. Each step has lists and maps of the keys, and each message and log entry repeats their
// names, so a command needs many times its own size.

// A keyCost is the peak memory of a step for each key, on a node with replicas of all shards.
type keyCost struct{ bytes, nameCopies int64 }

var (
	routingCost = keyCost{512, 1}  // For each time that an operation names the key.
	readingCost = keyCost{512, 2}  // For an optimistic read.
	lockingCost = keyCost{1536, 8} // For a transaction, from the lock to the write-back.
)

// of returns the cost of the keys.
func (c keyCost) of(keys []fsm.NeededKey) int64 {
	bytes := c.bytes * int64(len(keys))
	for i := range keys {
		bytes += c.nameCopies * int64(len(keys[i].Key))
	}
	return bytes
}

// atMost bounds the cost of an operation's arguments, and of the keys that earlier attempts have
// requested, without finding the distinct keys.
func (c keyCost) atMost(op *fsm.Op) int64 {
	bytes := c.bytes*int64(len(op.Args)) + c.of(op.Also)
	for _, arg := range op.Args {
		bytes += c.nameCopies * int64(len(arg))
	}
	for i := range op.Tx {
		bytes += c.atMost(&op.Tx[i])
	}
	return bytes
}

// ofExtents returns the cost of planning which parts of the values to transfer (fsm.Extent). Each use
// of a key repeats names, such as the group and the consumer of XREADGROUP. most is the result of atMost.
func (c keyCost) ofExtents(op *fsm.Op, most int64) (bytes int64) {
	const extentBytes = 640
	if most < headroom.Asking/32 { // The keys and names are too few and too short to matter.
		return 0
	}
	for _, x := range op.Extents() {
		bytes += extentBytes + c.nameCopies*int64(len(x.Member)+len(x.Group)+len(x.Consumer))
	}
	return bytes
}

// keyMemoryLimit limits what concurrent operations reserve for their keys. Further ones wait, because
// they would otherwise be refused although each fits.
func keyMemoryLimit() int64 { return headroom.Working() / 8 }

// admitKeys waits for the turn of an operation with many keys, and reserves the memory for finding
// the distinct ones. If that does not fit, it writes an error reply. Otherwise, the caller must call
// release.
func (l *Coordinator) admitKeys(u *fsm.Unit) (release func(), ok bool) {
	op, step := &u.Ops[0], lockingCost
	if step.atMost(op) < headroom.Asking/4 {
		return func() {}, true
	}
	if op.Movable() {
		step = readingCost
	}
	var uses, names int64
	op.Uses(func(_ int, key []byte, _ fsm.Use) { uses, names = uses+1, names+int64(len(key)) })
	routing := routingCost.bytes*uses + routingCost.nameCopies*names
	turn, queued := budget.Share{Budget: l.keyMemory}, routing+step.bytes*uses+step.nameCopies*names
	// An operation with the lock on all keys does not queue, because the others are waiting for it.
	if u.Held != 0 || queued == 0 || !turn.Await(queued, l.stopping) {
		queued = 0
	}
	// The cost of the later step covers the routing of requested keys.
	reserved, ok := reserve(u, routing-routingCost.of(op.Also))
	release = func() {
		headroom.Give(reserved)
		turn.Give(queued)
	}
	if !ok {
		release()
	}
	return release, ok
}

// reserveKeys is like admitKeys for a later step, in which the other nodes take part. They need up
// to as much memory for it.
func (l *Coordinator) reserveKeys(s *operation, c keyCost) (release func(), ok bool) {
	op := &s.Ops[0]
	most := c.atMost(op)
	extents := c.ofExtents(op, most)
	if most+extents < headroom.Asking {
		return func() {}, true
	}
	reserved, ok := reserve(s.Unit, c.of(op.NeededKeys(fsm.MostDatabases))+extents)
	giveAtOthers := func() {}
	if ok && l.opt.ReserveAt != nil {
		if giveAtOthers, ok = l.opt.ReserveAt(slices.Collect(maps.Keys(l.n.Map().Nodes)), 0, reserved); !ok {
			headroom.Give(reserved)
			replyNoMemory(s.Unit)
		}
	}
	s.reservedForLocks = reserved / 2
	return func() {
		s.noteLocked()
		headroom.Give(reserved - reserved/2)
		giveAtOthers()
	}, ok
}

// noteLocked releases the part of the reservation that locking the keys has used. The meter now
// measures that memory, and would count it twice when the commit asks for its own.
func (s *operation) noteLocked() {
	headroom.Give(s.reservedForLocks)
	s.reservedForLocks = 0
}

// reserve takes bytes from the meter, unless they are few. If they do not fit, it writes an error
// reply. Otherwise, the caller must release the reserved bytes.
func reserve(u *fsm.Unit, bytes int64) (reserved int64, ok bool) {
	if bytes < headroom.Asking {
		return 0, true
	}
	if !headroom.TakeFor(bytes, u.Ops[0].Growth() > 0) {
		replyNoMemory(u)
		return 0, false
	}
	return bytes, true
}

func replyNoMemory(u *fsm.Unit) {
	op := u.Ops[0]
	u.Unaffordable(0)
	u.Reply.Raw(u.Ops[0].Raw)
	u.Ops[0] = op
}
