package keyspace

import (
	"cmp"
	"container/heap"
	"math"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/fsm/listpack"
)

// This file implements the expiry of hash fields. As in Valkey 9, a hash with an expiring field is
// always a dictionary, whose entries hold the deadlines. A min-heap finds the next field to expire.
//
// Entries do not store their heap position, because that would also cost memory for fields without
// a deadline. Heap items can therefore be stale: the field may be deleted or have another deadline.
// An earlier deadline adds a new item. A later one is only picked up when the item reaches the top,
// so extending a deadline repeatedly is cheap. The top item is always accurate, and the heap is
// rebuilt when it has far more items than there are expiring fields.
//
// Expired ("due") fields stay in the hash until they are deleted, and a million may expire at once.
// Reads need their number, so it is cached until the next field expires, and writes adjust it.

// fieldExpiry is the expiry index of one hash.
type fieldExpiry struct {
	fields   int // The number of fields with a deadline.
	heap     fieldHeap
	noted    *timedHash   // See timed_hashes.go.
	liveHint atomic.Int64 // The position at which AllDue last found an unexpired field.

	latest    int64 // An upper bound on all deadlines.
	postponed bool  // A heap item may be earlier than its field's deadline.
	counted   atomic.Pointer[dueFields]
}

// dueFields caches the number of expired fields. It is valid for times in [last, next).
type dueFields struct {
	n          int
	last, next int64
}

// fieldDue is a heap item: a field and its deadline, which may be stale.
type fieldDue struct {
	at    int64
	field string
}

// fieldExpiryCost is the approximate extra memory, in bytes, of a field with a deadline.
const fieldExpiryCost = extension + 24

// fieldHeap orders fields by deadline and then by name, so that they expire in the same order on
// all replicas regardless of the heap's layout.
type fieldHeap []fieldDue

func (h fieldHeap) Len() int           { return len(h) }
func (h fieldHeap) Less(i, j int) bool { return compareDue(h[i], h[j]) < 0 }
func (h fieldHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *fieldHeap) Push(x any)        { *h = append(*h, x.(fieldDue)) }

// Pop implements heap.Interface.
func (h *fieldHeap) Pop() any {
	last := len(*h) - 1
	top := (*h)[last]
	(*h)[last] = fieldDue{}
	*h = (*h)[:last]
	return top
}

func compareDue(a, b fieldDue) int {
	return cmp.Or(cmp.Compare(a.at, b.at), strings.Compare(a.field, b.field))
}

func (x *fieldExpiry) clone() *fieldExpiry {
	if x == nil {
		return nil
	}
	return &fieldExpiry{fields: x.fields, heap: slices.Clone(x.heap), latest: x.latest, postponed: x.postponed}
}

// schedule updates the index after a field's deadline changed from old to at. 0 means no deadline.
func (t *hashTable) schedule(field []byte, old, at int64) {
	if old == 0 && at == 0 {
		return
	}
	if t.due == nil {
		t.due = new(fieldExpiry)
	}
	x := t.due
	first := old != at && len(x.heap) > 0 && x.heap[0].at == old && x.heap[0].field == string(field)
	if old != 0 {
		x.fields--
	}
	if at != 0 {
		x.fields++
		x.latest = max(x.latest, at)
		if old == 0 || at < old {
			heap.Push(&x.heap, fieldDue{at, string(field)})
		} else if at > old {
			x.postponed = true
		}
	}
	if x.fields == 0 {
		t.due = nil
		return
	}
	if c := x.counted.Load(); c != nil { // Safe, because writers have exclusive access.
		c.change(old, -1)
		c.change(at, 1)
	}
	if first {
		t.fixHeapTop()
	}
	if len(x.heap) > 3*x.fields+16 {
		for i := range x.heap {
			x.heap[i].at = t.dueAt(x.heap[i].field)
		}
		x.heap = slices.DeleteFunc(x.heap, func(d fieldDue) bool { return d.at == 0 })
		slices.SortFunc(x.heap, compareDue) // A sorted slice is a valid heap.
		x.heap = slices.Compact(x.heap)
		x.postponed = false
	}
}

// change updates the cache for an added (by = 1) or removed (by = -1) deadline. It ignores at = 0.
func (c *dueFields) change(at int64, by int) {
	switch {
	case at == 0:
	case at <= c.last:
		c.n += by
	default:
		c.next = min(c.next, at)
	}
}

// fixHeapTop drops or updates stale items until the top of the heap is accurate.
func (t *hashTable) fixHeapTop() {
	h := &t.due.heap
	for {
		switch at := t.dueAt((*h)[0].field); {
		case at == (*h)[0].at:
			return
		case at == 0:
			heap.Pop(h)
		default:
			(*h)[0].at = at
			heap.Fix(h, 0)
		}
	}
}

// dueAt returns when a field expires, or 0.
func (t *hashTable) dueAt(field string) int64 {
	if i := t.Find(keyBytes(field)); i >= 0 {
		return t.At(i).expireAt()
	}
	return 0
}

// Volatile returns the number of fields with a deadline.
func (h *Hash) Volatile() int {
	if t := h.big(); t != nil && t.due != nil {
		return t.due.fields
	}
	return 0
}

// NextExpiry returns the earliest field deadline in Unix ms, or 0 if there is none.
func (h *Hash) NextExpiry() int64 {
	if t := h.big(); t != nil && t.due != nil {
		return t.due.heap[0].at
	}
	return 0
}

// NextFieldExpiry returns Hash.NextExpiry, or 0 if the value is not a hash.
func (v *Value) NextFieldExpiry() int64 {
	if v.kind != KindHash || v.cap != 0 {
		return 0
	}
	return v.Hash().NextExpiry()
}

// NextExpired returns the field with the earliest deadline, if it has expired by now.
func (h *Hash) NextExpired(now int64) (field []byte, ok bool) {
	if at := h.NextExpiry(); at == 0 || at > now {
		return nil, false
	}
	return keyBytes(h.big().due.heap[0].field), true
}

// Due returns the sorted positions of the fields that have expired by now. Its cost grows with
// their number.
func (h *Hash) Due(now int64) (positions []int) {
	t := h.big()
	if t == nil || t.due == nil {
		return nil
	}
	if n, _ := h.CountDue(now); n > t.Len()/8 { // A full scan is faster than that many lookups.
		positions = make([]int, 0, n)
		for i := range t.Len() {
			if at := t.At(i).expireAt(); at != 0 && at <= now {
				positions = append(positions, i)
			}
		}
		return positions
	}
	positions, _, _ = t.findDue(now)
	return positions
}

// findDue implements Due with the heap. It also returns the latest deadline that has passed, and a
// lower bound on the next one.
func (t *hashTable) findDue(now int64) (positions []int, last, next int64) {
	later := int64(math.MaxInt64)
	next = t.due.eachDue(now, func(d *fieldDue) {
		j := t.Find(keyBytes(d.field))
		if j < 0 {
			return
		}
		switch at := t.At(j).expireAt(); {
		case at > now:
			later = min(later, at)
		case at != 0:
			positions, last = append(positions, j), max(last, at)
		}
	})
	slices.Sort(positions)
	return slices.Compact(positions), last, min(next, later)
}

// CountDue returns the number of fields that have expired by now, and an upper bound on their
// deadlines. Only the first call after a field expires has to count them, and not even that if all
// deadlines have passed. Reads may call it concurrently.
func (h *Hash) CountDue(now int64) (n int, last int64) {
	t := h.big()
	if t == nil || t.due == nil || t.due.heap[0].at > now {
		return 0, 0
	}
	x := t.due
	if now >= x.latest {
		return x.fields, x.latest
	}
	if c := x.counted.Load(); c != nil && c.last <= now && now < c.next {
		return c.n, c.last
	}
	c := &dueFields{}
	c.next = x.eachDue(now, func(d *fieldDue) {
		c.n++
		c.last = max(c.last, d.at)
	})
	if x.postponed || len(x.heap) != x.fields { // The heap may have stale items.
		var positions []int
		positions, c.last, c.next = t.findDue(now)
		c.n = len(positions)
	}
	x.counted.Store(c)
	return c.n, c.last
}

// eachDue calls visit for each heap item, stale or not, whose time is at most now. It returns the
// earliest time of the other items.
func (x *fieldExpiry) eachDue(now int64, visit func(*fieldDue)) (next int64) {
	next = math.MaxInt64
	for ahead := []int{0}; len(ahead) > 0; {
		i := ahead[len(ahead)-1]
		ahead = ahead[:len(ahead)-1]
		if i >= len(x.heap) {
			continue
		}
		if d := &x.heap[i]; d.at > now { // Its descendants are no earlier.
			next = min(next, d.at)
			continue
		}
		visit(&x.heap[i])
		ahead = append(ahead, 2*i+1, 2*i+2)
	}
	return next
}

// ExpireAt returns when a field expires, Unix ms; 0 if it doesn't, or isn't there.
func (h *Hash) ExpireAt(field []byte) int64 {
	if h.Volatile() == 0 {
		return 0
	}
	if i := h.big().Find(field); i >= 0 {
		return h.big().At(i).expireAt()
	}
	return 0
}

// SetExpiring is Set with a deadline in Unix ms, or 0 for none.
func (h *Hash) SetExpiring(field, value []byte, at int64, lim *Limits) (added bool) {
	if at == 0 {
		return h.Set(field, value, lim)
	}
	if h.big() == nil {
		h.convert()
	}
	return h.big().set(field, value, at)
}

// SetExpire sets the deadline of an existing field, or removes it if at is 0.
func (h *Hash) SetExpire(field []byte, at int64) {
	if h.big() == nil {
		if at == 0 {
			return
		}
		h.convert()
	}
	var scratch listpack.Scratch
	if value, ok := h.Get(field, &scratch); ok {
		h.big().set(field, value, at)
	}
}

// Living returns a copy of the hash without the fields that have expired by now.
func (h *Hash) Living(now int64) *Hash {
	c := h.Clone()
	for {
		field, due := c.NextExpired(now)
		if !due {
			return c
		}
		c.Delete(field)
	}
}

// AllDue reports whether all fields have expired by now. Reads may call it concurrently.
func (h *Hash) AllDue(now int64) bool {
	if h.Volatile() < h.Len() || h.Len() == 0 {
		return h.Len() == 0
	}
	t := h.big()
	for i, left := int(t.due.liveHint.Load()), t.Len(); left > 0 && t.due.latest > now; i, left = i+1, left-1 {
		if i %= t.Len(); t.At(i).expireAt() > now {
			t.due.liveHint.Store(int64(i))
			return false
		}
	}
	return true
}
