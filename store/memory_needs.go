package store

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/rules"
)

// This file keeps large commands from exhausting the process's memory limit, which is independent
// of maxmemory. The primary estimates their needs and reserves that much (package headroom) before
// it logs them. It reserves as much at the followers (GroupOptions.ReserveAt).
//
// Other limits are logged at the start of an entry (build_entry.go), so that all replicas refuse
// the same commands. One is the entry's allowance, the memory that its commands may allocate.
// mayOutgrow and reservableMemory serve two more.
//
// A write-back returns the values that a cross-shard transaction has changed to their own shards.
// It is pending until those have them.

// copies is how many times a request is in memory while it is applied: in the entry, in the Raft
// library and its caches, and as the stored value.
const copies = 3

// affords reserves process memory for a batch's operations. An operation that does not fit gets an
// error and stays out of the log, because no replica can refuse a logged one. The caller must call
// release when the batch is done.
func (s *shardState) affords(u *fsm.Unit) (release func()) {
	var promised, largest int64
	var large []int // The operations that have a reservation.
	for i := range u.Ops {
		own, shared := s.needs(&u.Ops[i])
		switch {
		case own+shared < headroom.Asking: // Too small to need a reservation.
		case !headroom.TakeFor(own, u.Ops[i].Growth() > 0):
			u.Unaffordable(i)
		case shared > largest && !s.promised.change(largest, shared):
			headroom.Give(own)
			u.Unaffordable(i)
		default:
			promised, largest, large = promised+own, max(largest, shared), append(large, i)
		}
	}
	if promised+largest == 0 {
		return func() {}
	}
	give := func() {
		if headroom.Give(promised); largest > 0 {
			s.promised.change(largest, 0)
		}
	}
	if !u.Writes() || s.reserveAtReplicas == nil {
		return give
	}
	giveAtReplicas, ok := s.reserveAtReplicas(promised + largest)
	if !ok {
		for _, i := range large {
			u.Unaffordable(i)
		}
		give()
		return func() {}
	}
	return func() {
		give()
		giveAtReplicas()
	}
}

// needs returns how many bytes an operation needs while it waits, and how many only when it runs.
// The former (own) add up over all waiting operations. Of the latter (shared), the shard reserves
// only the largest; see reservation.
func (s *shardState) needs(op *fsm.Op) (own, shared int64) {
	if op.Writes() {
		own = (copies-1)*int64(opBytes(op)) + op.StoredBytes()
	}
	if own >= headroom.Asking/2 {
		own += s.captureBytes(op)
	}
	if !op.HasDemand() {
		return own, 0 // Most operations need not wait for the lock.
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.unusable != nil {
		return own, 0
	}
	demand := s.machine.Demand(op)
	if n := s.machine.WriteBackBytes(op); n > leastShare {
		// A large write-back is reserved separately, together with those that are still pending.
		own += (n + s.machine.KeyLoans.OwedBytes()) * transferCopies()
	} else { // The shard limits the sum of small write-backs; see fsm/lending_backlog.go.
		demand = max(demand, n*transferCopies())
	}
	if !s.machine.Level().Has(rules.Allowances) {
		// Without allowances, nothing limits what the operations of an entry allocate together.
		return own + demand, 0
	}
	return own, demand
}

// captureBytes returns the memory for listing the keys of a write while it runs, if there are change
// captures. That list has each name twice, and the encoded changes have it again.
func (s *shardState) captureBytes(op *fsm.Op) (bytes int64) {
	const perKey, nameCopies = 256, 4
	if s.usable(func(m *fsm.Machine) bool { return len(m.Captures().Definitions()) > 0 }) {
		op.Uses(func(_ int, key []byte, _ fsm.Use) { bytes += perKey + nameCopies*int64(len(key)) })
	}
	return bytes
}

// transferCopies returns how many copies of a large value a node may hold while it goes to another
// shard. Between nodes, those include its encoding and the message, for the sender and for recovery.
func transferCopies() int64 {
	const betweenNodes = 5
	if primaryNodes() > 1 {
		return betweenNodes
	}
	return 1
}

// A reservation holds process memory for the largest of a shard's waiting operations. They run one at a
// time, and the allowances of their entries limit what they leave behind.
type reservation struct {
	mu      sync.Mutex
	claims  []int64
	largest atomic.Int64
}

// change replaces one claim with another, unless memory is lacking. A claim is the most bytes that
// an operation of one batch needs when it runs. Zero stands for no claim.
func (r *reservation) change(old, next int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	held := r.largest.Load()
	if next > held && !headroom.Take(next-held) {
		return false
	}
	if i, found := slices.BinarySearch(r.claims, old); found {
		r.claims = slices.Delete(r.claims, i, i+1)
	}
	if i, _ := slices.BinarySearch(r.claims, next); next > 0 {
		r.claims = slices.Insert(r.claims, i, next)
	}
	var largest int64
	if len(r.claims) > 0 {
		largest = r.claims[len(r.claims)-1]
	}
	r.largest.Store(largest)
	headroom.Give(max(held-largest, 0))
	return true
}

// bytes returns how much is reserved.
func (r *reservation) bytes() int64 { return r.largest.Load() }

// requestBytes returns the total size of reqs.
func requestBytes(reqs []*request) (n int64) {
	for _, q := range reqs {
		n += q.bytes
	}
	return n
}

// mayOutgrow reports whether reqs could need more than room bytes, although each of their
// operations is too small for affords to ask. If so, the primary logs a limit on how much their
// entry may add to the data.
func mayOutgrow(reqs []*request, room int64) bool {
	// Without an estimate, a command adds little more than its arguments. It may also convert a
	// value from its compact encoding.
	const perByte, perConversion = 16, 64 << 10
	for _, q := range reqs {
		room -= q.unit.UnestimatedGrowth()
		if ops := int64(len(q.unit.Ops)); q.unit.NeedsAllowance() || q.unit.Reserves() {
			room -= ops * headroom.Asking
		} else {
			room -= min(ops*headroom.Asking, ops*perConversion+perByte*q.bytes)
		}
	}
	return room < 0
}

// needsAllowance reports whether an entry of reqs must tell the replicas how much memory is free.
// The caller holds the shard's lock.
func (s *shardState) needsAllowance(reqs []*request) bool {
	var growth int64
	for _, q := range reqs {
		if q.unit.NeedsAllowance() {
			return true
		}
		growth += q.unit.UnestimatedGrowth()
	}
	return growth >= headroom.Asking && growth > s.allowance(reqs)/2
}

// reservableMemory returns how much memory the commands of the next entry may reserve while they
// run. That concerns growth which cannot be estimated beforehand, as when BF.ADD doubles a Bloom
// filter (fsm/allocation_ceiling.go). It is half of what is left, because writes during a snapshot
// may copy all of it.
func reservableMemory() int64 { return headroom.Left() / 2 }

// watchFits reports whether the process can keep watches of these keys. Their client may be
// connected to another node, which has checked only its own memory.
func watchFits(keys [][]byte) bool {
	const perKey = 384
	var bytes int64
	for _, key := range keys {
		bytes += perKey + int64(len(key))
	}
	return headroom.FitsInput(bytes)
}
