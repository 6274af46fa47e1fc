package lease

import (
	"cmp"
	"container/heap"
	"iter"
	"maps"
	"slices"
)

// This file lets a shard find the next lease to expire, and the keys to delete with it, without a
// scan. A lease (LEASE ACQUIRE) is a key that serves as a lock with a deadline, and a token
// identifies each acquisition. Keys that FENCE ATTACH has written end with their lease. Both kinds
// of key have a Mark, which is their record in the replicated state.

// Record is the index entry of a marked key.
type Record struct {
	Key
	Mark

	volatile bool
	position [2]int // In each queue, plus one. Zero means absent.
}

// Running reports whether the lease is counting down.
func (r *Record) Running() bool { return r.position[byTTL] != 0 }

// grant identifies one acquisition of a lease.
type grant struct {
	Key
	token int64
}

func (r *Record) grant() grant {
	if r.Kind == Attached {
		return grant{Key{r.DB, r.Lease}, r.Token}
	}
	return grant{r.Key, r.Token}
}

// Index finds a shard's marks by key, by lease and by deadline. It is derived from the marks. No
// result depends on the order in which they were added, except the order of All.
type Index struct {
	records  map[Key]*Record
	attached map[grant]map[*Record]struct{}
	ended    map[grant]struct{} // The keys of attached whose lease does not exist.
	queues   [2]queue

	leases, volatile int
}

// NewIndex returns an empty index.
func NewIndex() *Index {
	return &Index{
		records: map[Key]*Record{}, attached: map[grant]map[*Record]struct{}{}, ended: map[grant]struct{}{},
		queues: [2]queue{{order: byDeadline}, {order: byTTL}},
	}
}

// Len returns the number of marked keys.
func (x *Index) Len() int { return len(x.records) }

// Counts returns the numbers of leases, attached keys, and attached keys with an expiry.
func (x *Index) Counts() (leases, attached, volatile int) {
	return x.leases, len(x.records) - x.leases, x.volatile
}

// Find returns the record of a key, or nil.
func (x *Index) Find(db int, key []byte) *Record { return x.records[Key{db, string(key)}] }

// All yields all records, in random order.
func (x *Index) All() iter.Seq[*Record] { return maps.Values(x.records) }

// Set replaces a key's record, or removes it and returns nil if m is zero. A new lease is stopped.
func (x *Index) Set(k Key, m Mark) *Record {
	if old := x.records[k]; old != nil {
		x.remove(old)
	}
	if m.Kind == None {
		return nil
	}
	r := &Record{Key: k, Mark: m}
	x.records[k] = r
	switch g := r.grant(); {
	case r.IsLease():
		x.leases++
	case x.attached[g] == nil:
		x.attached[g] = map[*Record]struct{}{r: {}}
	default:
		x.attached[g][r] = struct{}{}
	}
	x.review(r.grant())
	return r
}

func (x *Index) remove(r *Record) {
	delete(x.records, r.Key)
	x.Stop(r)
	x.SetVolatile(r, false)
	g := r.grant()
	if r.IsLease() {
		x.leases--
	} else if delete(x.attached[g], r); len(x.attached[g]) == 0 {
		delete(x.attached, g)
	}
	x.review(g)
}

// review updates whether g is in ended.
func (x *Index) review(g grant) {
	if r := x.records[g.Key]; x.attached[g] == nil || r != nil && r.IsLease() && r.Token == g.token {
		delete(x.ended, g)
	} else {
		x.ended[g] = struct{}{}
	}
}

// SetVolatile records whether the key has an expiry.
func (x *Index) SetVolatile(r *Record, volatile bool) {
	if r.volatile {
		x.volatile--
	}
	if r.volatile = volatile; volatile {
		x.volatile++
	}
}

// AttachedTo returns the number of keys that are attached to a lease.
func (x *Index) AttachedTo(k Key, token int64) int { return len(x.attached[grant{k, token}]) }

// Orphans returns, in order, the attached keys of those ended leases that selected accepts.
func (x *Index) Orphans(selected func(lease Key) bool) (keys []Key) {
	for g := range x.ended {
		if selected(g.Key) {
			for r := range x.attached[g] {
				keys = append(keys, r.Key)
			}
		}
	}
	slices.SortFunc(keys, Compare)
	return keys
}

// Compare orders keys by database and name.
func Compare(a, b Key) int { return cmp.Or(cmp.Compare(a.DB, b.DB), cmp.Compare(a.Name, b.Name)) }

// Run makes a lease count down to a deadline.
func (x *Index) Run(r *Record, deadline int64) {
	r.Deadline = deadline
	if !r.Running() {
		heap.Push(&x.queues[byTTL], r)
	}
	if at := r.position[byDeadline]; at != 0 {
		heap.Fix(&x.queues[byDeadline], at-1)
	} else {
		heap.Push(&x.queues[byDeadline], r)
	}
}

// Postpone hides a running lease from Next until Run is called again.
func (x *Index) Postpone(r *Record) { x.queues[byDeadline].remove(r) }

// Stop ends a lease's countdown.
func (x *Index) Stop(r *Record) {
	x.Postpone(r)
	x.queues[byTTL].remove(r)
}

// Next returns the running lease with the earliest deadline, or nil.
func (x *Index) Next() *Record { return x.queues[byDeadline].first() }

// ShortestTTL returns the shortest TTL of any running lease, or zero.
func (x *Index) ShortestTTL() int64 {
	if r := x.queues[byTTL].first(); r != nil {
		return r.TTL
	}
	return 0
}
