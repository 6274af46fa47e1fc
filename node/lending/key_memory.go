package lending

import (
	"maps"
	"slices"

	"github.com/quorate/quorate/fsm"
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

// atMost bounds the cost of an operation without finding its keys.
func (c keyCost) atMost(op *fsm.Op) int64 {
	bytes := c.bytes * int64(len(op.Args))
	for _, arg := range op.Args {
		bytes += c.nameCopies * int64(len(arg))
	}
	for i := range op.Tx {
		bytes += c.atMost(&op.Tx[i])
	}
	return bytes
}

// reserveRouting reserves the memory for finding the distinct keys of an operation. The caller must
// give the bytes back to the meter. If they do not fit, it writes an error reply.
func reserveRouting(u *fsm.Unit) (reserved int64, ok bool) {
	var bytes int64
	if op := &u.Ops[0]; routingCost.atMost(op) >= headroom.Asking {
		op.Uses(func(_ int, key []byte, _ fsm.Use) {
			bytes += routingCost.bytes + routingCost.nameCopies*int64(len(key))
		})
	}
	return reserve(u, bytes)
}

// reserveKeys is like reserveRouting for a later step, in which the other nodes take part. They
// need up to as much memory for it, so it asks them too.
func (l *Coordinator) reserveKeys(u *fsm.Unit, c keyCost) (reserved int64, ok bool) {
	op := &u.Ops[0]
	if c.atMost(op) < headroom.Asking {
		return 0, true
	}
	reserved, ok = reserve(u, c.of(op.NeededKeys(fsm.MostDatabases)))
	if !ok || l.opt.FitsAt == nil || l.opt.FitsAt(slices.Collect(maps.Keys(l.n.Map().Nodes)), func() int64 { return reserved }) {
		return reserved, ok
	}
	headroom.Give(reserved)
	replyNoMemory(u)
	return 0, false
}

func reserve(u *fsm.Unit, bytes int64) (reserved int64, ok bool) {
	if bytes < headroom.Asking {
		return 0, true
	}
	take := headroom.Take
	if u.Ops[0].Growth() == 0 { // A full node must still read and delete keys.
		take = headroom.TakeReserve
	}
	if !take(bytes) {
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
