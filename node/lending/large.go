package lending

import (
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
)

// A transaction runs where its largest values are, so that these aren't sent to another group and back, through the logs of both. Only the lenders know
// how large theirs are: one that has more than some kilobytes says so instead of lending, and the transaction begins anew with that group as its
// home. This node remembers it, so that others that want the key go there at once. To ask beforehand would have made each transaction slower.

const (
	largeBytes = fsm.LargeValue // a value that takes more memory had better stay where it is
	largeLasts = time.Minute    // until a lender is asked again
	mostLarge  = 1024           // keys that are remembered
)

// largeValues are keys whose values are known to be large. Safe for concurrent use.
type largeValues struct {
	least int // largeBytes but in tests

	mu sync.Mutex
	of map[string]largeValue
}

type largeValue struct {
	bytes   int
	until   time.Time
	travels bool // its shard could have kept it, and did not
}

// home is where transactions run.
type home struct {
	group uint32
	bytes int // of the values for which it was chosen; 0: it is the highest group
}

// or returns the home of transactions that go together and would have had two: where the larger values are, or the highest.
func (h home) or(other home) home {
	if other.bytes > h.bytes || other.bytes == h.bytes && other.group > h.group {
		return other
	}
	return h
}

// most returns how much memory the values of a lender may take.
func (v *largeValues) most(to home) int { return max(to.bytes, v.least) }

// remember notes that the values of a transaction's keys take so much memory, most of which is that of one key.
func (v *largeValues) remember(k *fsm.NeededKey, bytes int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.of == nil {
		v.of = map[string]largeValue{}
	}
	for old := range v.of {
		if len(v.of) < mostLarge {
			break
		}
		delete(v.of, old)
	}
	v.of[nameOf(k)] = largeValue{bytes, time.Now().Add(largeLasts), k.MayStay || k.Extents != nil}
}

// avoidance is how a transaction avoids the transfer of large values.
type avoidance struct{ excerpts, delegation bool }

// homeOf returns the home of a transaction, as far as this node knows. If large values can stay in several
// shards, it is the highest shard, where a transaction may wait for its turn.
func (v *largeValues) homeOf(parts []part) (h home, by avoidance) {
	h.group = parts[len(parts)-1].group
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.of) == 0 {
		return h, by
	}
	var staying []home
	for i := range parts {
		stays := home{group: parts[i].group}
		for j := range parts[i].keys {
			k := &parts[i].keys[j]
			name := nameOf(k)
			switch large, there := v.of[name]; {
			case !there || k.NoValue:
			case time.Now().After(large.until):
				delete(v.of, name)
			case k.Extents != nil && !large.travels:
				by.excerpts = true
			case k.MayStay && !large.travels:
				stays.bytes = max(stays.bytes, large.bytes)
			default:
				h = h.or(home{stays.group, large.bytes})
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
		h.bytes = max(h.bytes, v.least)
	}
	return h, by
}

// learn remembers the large values that a participant has kept or sent.
func (v *largeValues) learn(lo *fsm.Loan, asked []fsm.NeededKey) {
	kept, _ := lo.Prepared()
	for i := range min(len(lo.Keys), len(asked)) {
		if size := len(lo.Keys[i].Value); size > v.least {
			v.remember(&asked[i], size)
		}
	}
	for _, k := range kept {
		if k.Bytes > v.least {
			v.remember(&fsm.NeededKey{DB: k.DB, Key: k.Key}, k.Bytes)
		}
	}
}

// allTravel returns keys without MayStay. A participant with large values then asks to be the home, which
// saves the client the wait for the write-back.
func allTravel(keys []fsm.NeededKey) []fsm.NeededKey {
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
