package lending

import (
	"sync"
	"time"
)

// A transaction runs where its largest values are, so that these aren't sent to another group and back, through the logs of both. Only the lenders know
// how large theirs are: one that has more than some kilobytes says so instead of lending, and the transaction begins anew with that group as its
// home. This node remembers it, so that others that want the key go there at once. To ask beforehand would have made each transaction slower.

const (
	largeBytes = 64 << 10    // a value that takes more memory had better stay where it is
	largeLasts = time.Minute // until a lender is asked again
	mostLarge  = 1024        // keys that are remembered
)

// largeValues are keys whose values are known to be large. Safe for concurrent use.
type largeValues struct {
	least int // largeBytes but in tests

	mu sync.Mutex
	of map[string]largeValue
}

type largeValue struct {
	bytes int
	until time.Time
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
func (v *largeValues) remember(name string, bytes int) {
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
	v.of[name] = largeValue{bytes, time.Now().Add(largeLasts)}
}

// homeOf returns the home of a transaction, as far as this node knows.
func (v *largeValues) homeOf(parts []part) home {
	h := home{group: parts[len(parts)-1].group}
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.of) == 0 {
		return h
	}
	for i := range parts {
		for j := range parts[i].keys {
			k := &parts[i].keys[j]
			name := nameOf(k)
			if large, there := v.of[name]; there && time.Now().After(large.until) {
				delete(v.of, name)
			} else if !k.NoValue {
				h = h.or(home{parts[i].group, large.bytes})
			}
		}
	}
	return h
}

// any reports whether a large value is known.
func (v *largeValues) any() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.of) > 0
}
