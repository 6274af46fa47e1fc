package lending

import (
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

// reserveRouting reserves the memory for finding the distinct keys of an operation. See reserve.
func reserveRouting(u *fsm.Unit) (reserved int64, ok bool) {
	var bytes int64
	if op := &u.Ops[0]; routingCost.atMost(op) >= headroom.Asking {
		op.Uses(func(_ int, key []byte, _ fsm.Use) {
			bytes += routingCost.bytes + routingCost.nameCopies*int64(len(key))
		})
	}
	return reserve(u, bytes)
}

// reserveKeys reserves the memory for a step of an operation. See reserve.
func reserveKeys(u *fsm.Unit, c keyCost) (reserved int64, ok bool) {
	if op := &u.Ops[0]; c.atMost(op) >= headroom.Asking {
		return reserve(u, c.of(op.NeededKeys(fsm.MostDatabases)))
	}
	return 0, true
}

// reserve takes bytes from the meter, unless they are few. The caller must give them back. If they
// do not fit, it writes an error reply.
func reserve(u *fsm.Unit, bytes int64) (reserved int64, ok bool) {
	if bytes < headroom.Asking {
		return 0, true
	}
	op, take := u.Ops[0], headroom.Take
	if op.Growth() == 0 { // A full node must still read and delete keys.
		take = headroom.TakeReserve
	}
	if take(bytes) {
		return bytes, true
	}
	u.Unaffordable(0)
	u.Reply.Raw(u.Ops[0].Raw)
	u.Ops[0] = op
	return 0, false
}

// fitsLocks reports whether this node has the memory for another node's transaction, which locks
// these keys in one of that many shards. That node has checked only its own memory, but this one may
// be about to use as much for its own clients. The keys of other shards arrive by replication.
func fitsLocks(keys []fsm.NeededKey, shards int) bool {
	const mostShards = 3 // Assuming more would refuse transactions with most keys in one shard.
	bytes := lockingCost.of(keys) * int64(min(shards, mostShards))
	if bytes < headroom.Asking {
		return true
	}
	fits := headroom.TakeReserve(bytes)
	if fits {
		headroom.Give(bytes)
	}
	return fits
}
