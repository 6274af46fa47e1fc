package lending

import (
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
)

// A cross-shard transaction runs in one of its shards, to which the others (the participants) send
// their values. This file chooses that coordinating shard. A transaction runs in the shard with its
// largest values, so that they do not pass to another shard and back through both logs.
//
// Only the participants know the sizes, and asking them first would slow down every transaction.
// Instead, a participant with large values reports their size and locks nothing. The transaction
// then restarts with that shard coordinating. This node caches the size, so that later transactions
// on the key go there directly.
//
// A large value can also remain in its participant in two ways (fsm/lending_plan.go). If the
// commands reach only some elements, such as the end of a list (Extents), the participant sends an
// excerpt. If it can run the commands on the key by itself (MayStay), they are delegated to it.

const (
	largeBytes   = fsm.LargeValue // larger values should not be transferred
	largeTTL     = time.Minute    // how long a size is cached
	maxLargeKeys = 1024           // capacity of the cache
)

// largeValues caches the sizes of values that are known to be large. It is safe for concurrent use.
type largeValues struct {
	threshold int // largeBytes, except in tests

	mu sync.Mutex
	of map[string]largeValue
}

type largeValue struct {
	bytes       int
	until       time.Time
	transferred bool // its shard was allowed to keep it or send an excerpt, and did neither
}

// coordinatingShard is the shard chosen to run a transaction.
type coordinatingShard struct {
	group uint32
	bytes int // size of the large values that determined the choice, or 0 if none did
}

// or chooses between the shards of two transactions in a batch. It prefers the larger values, and
// then the higher shard.
func (h coordinatingShard) or(other coordinatingShard) coordinatingShard {
	if other.bytes > h.bytes || other.bytes == h.bytes && other.group > h.group {
		return other
	}
	return h
}

// transferLimit returns how many bytes of values a participant may send to a coordinating shard.
func (v *largeValues) transferLimit(to coordinatingShard) int { return max(to.bytes, v.threshold) }

// remember records the size of a participant's values under k, the key with the largest one.
func (v *largeValues) remember(k *fsm.NeededKey, bytes int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.of == nil {
		v.of = map[string]largeValue{}
	}
	for old := range v.of {
		if len(v.of) < maxLargeKeys {
			break
		}
		delete(v.of, old)
	}
	v.of[nameOf(k)] = largeValue{bytes, time.Now().Add(largeTTL), k.MayStay || k.Extents != nil}
}

// avoidance is how a transaction avoids the transfer of large values.
type avoidance struct{ excerpts, delegation bool }

// chooseShard chooses a transaction's coordinating shard from the cached sizes. It prefers the
// shard with the largest value that would have to be transferred, and then the only shard whose
// large values could stay by delegation. Otherwise it chooses the highest shard, because only there
// may a transaction wait for other nodes' locks without risking a deadlock.
func (v *largeValues) chooseShard(parts []part) (h coordinatingShard, by avoidance) {
	h.group = parts[len(parts)-1].group
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.of) == 0 {
		return h, by
	}
	var staying []coordinatingShard
	for i := range parts {
		stays := coordinatingShard{group: parts[i].group}
		for j := range parts[i].keys {
			k := &parts[i].keys[j]
			name := nameOf(k)
			switch large, there := v.of[name]; {
			case !there || k.NoValue:
			case time.Now().After(large.until):
				delete(v.of, name)
			case k.Extents != nil && !large.transferred:
				by.excerpts = true
			case k.MayStay && !large.transferred:
				stays.bytes = max(stays.bytes, large.bytes)
			default:
				h = h.or(coordinatingShard{stays.group, large.bytes})
			}
		}
		if stays.bytes > 0 {
			staying = append(staying, stays)
		}
	}
	if by.delegation = staying != nil; h.bytes == 0 && len(staying) == 1 {
		return staying[0], by
	}
	if by.delegation {
		h.bytes = max(h.bytes, v.threshold) // With 0, lockAndRun would rule out delegation.
	}
	return h, by
}

// learn remembers the large values that a participant has kept or sent.
func (v *largeValues) learn(lo *fsm.Loan, asked []fsm.NeededKey) {
	kept, _ := lo.Prepared()
	for i := range min(len(lo.Keys), len(asked)) {
		if size := len(lo.Keys[i].Value); size > v.threshold {
			v.remember(&asked[i], size)
		}
	}
	for _, k := range kept {
		if k.Bytes > v.threshold {
			v.remember(&fsm.NeededKey{DB: k.DB, Key: k.Key}, k.Bytes)
		}
	}
}

// transferAll returns a copy of keys that rules out delegation. A participant with large values
// then reports their size, and coordinates the next attempt. That is faster for the client, which
// gets the replies of delegated commands only after the results are written back.
func transferAll(keys []fsm.NeededKey) []fsm.NeededKey {
	keys = slices.Clone(keys)
	for i := range keys {
		keys[i].MayStay = false
	}
	return keys
}

// any reports whether a large value is known.
func (v *largeValues) any() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.of) > 0
}
