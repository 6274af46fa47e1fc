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

// Fields that expire, each at a time of its own. A hash that has one is a dictionary, as in Valkey 9, whose entries have the times; beside
// them a heap says which field comes due next. An index that each entry knows its place in, as keys have one, would cost fields that
// stay something. So what is in the heap may be outdated: the field is gone, or has another time since. A later one is looked up when the
// entry comes to the top, so that a field whose time is put off again and again costs nothing; for an earlier one there is another entry.
// What is at the top always holds. The rest is brought up to date when there is much more of it than there are fields.
//
// Fields that have come due stay until somebody removes them, which may be a million at once. Reads have to know how many there are, so that number is
// kept until another field comes due, and changes with the fields.

// fieldExpiry is the heap of a dictionary.
type fieldExpiry struct {
	fields int // that expire
	heap   fieldHeap
	noted  *timedHash   // see timed_hashes.go
	living atomic.Int64 // where AllDue has last found a field that had not expired

	latest  int64 // none expires after that
	putOff  bool  // the heap may have a field at an earlier time than the one that it has
	counted atomic.Pointer[dueFields]
}

// dueFields is how many fields are due from the time at which the last of them came due until the next one does.
type dueFields struct {
	n          int
	last, next int64
}

// fieldDue says that a field came due at a time when that was noted.
type fieldDue struct {
	at    int64
	field string
}

// fieldExpiryCost is about what the expiry of a field takes beside its entry's.
const fieldExpiryCost = extension + 24

// fieldHeap has the field first that comes due first, and of several the one that sorts first: the sequence is the same on all replicas,
// whatever the heap looks like inside.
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
	return &fieldExpiry{fields: x.fields, heap: slices.Clone(x.heap), latest: x.latest, putOff: x.putOff}
}

// schedule notes that a field expires at another time than before, 0 for never.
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
			x.putOff = true
		}
	}
	if x.fields == 0 {
		t.due = nil
		return
	}
	if c := x.counted.Load(); c != nil { // who changes the hash is alone with it
		c.change(old, -1)
		c.change(at, 1)
	}
	if first {
		t.settleDue()
	}
	if len(x.heap) > 3*x.fields+16 {
		for i := range x.heap {
			x.heap[i].at = t.dueAt(x.heap[i].field)
		}
		x.heap = slices.DeleteFunc(x.heap, func(d fieldDue) bool { return d.at == 0 })
		slices.SortFunc(x.heap, compareDue) // which makes a heap of it
		x.heap = slices.Compact(x.heap)
		x.putOff = false
	}
}

// change notes that a field more or less expires at a time, 0 for never.
func (c *dueFields) change(at int64, by int) {
	switch {
	case at == 0:
	case at <= c.last:
		c.n += by
	default:
		c.next = min(c.next, at)
	}
}

// settleDue has the top of the heap hold.
func (t *hashTable) settleDue() {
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

// Volatile returns how many fields expire.
func (h *Hash) Volatile() int {
	if t := h.big(); t != nil && t.due != nil {
		return t.due.fields
	}
	return 0
}

// NextExpiry returns when the next field comes due, Unix ms, or 0 if none does.
func (h *Hash) NextExpiry() int64 {
	if t := h.big(); t != nil && t.due != nil {
		return t.due.heap[0].at
	}
	return 0
}

// NextFieldExpiry is NextExpiry of a value that may be no hash: then it is 0.
func (v *Value) NextFieldExpiry() int64 {
	if v.kind != KindHash || v.cap != 0 {
		return 0
	}
	return v.Hash().NextExpiry()
}

// NextExpired returns the field that comes due first, if it is due at now.
func (h *Hash) NextExpired(now int64) (field []byte, ok bool) {
	if at := h.NextExpiry(); at == 0 || at > now {
		return nil, false
	}
	return keyBytes(h.big().due.heap[0].field), true
}

// Due returns at which positions fields are that are due at now, in order. It takes as long as there are such fields.
func (h *Hash) Due(now int64) (positions []int) {
	t := h.big()
	if t == nil || t.due == nil {
		return nil
	}
	if n, _ := h.CountDue(now); n > t.Len()/8 { // to look at all in order is quicker than to find each
		positions = make([]int, 0, n)
		for i := range t.Len() {
			if at := t.At(i).expireAt(); at != 0 && at <= now {
				positions = append(positions, i)
			}
		}
		return positions
	}
	positions, _, _ = t.lookAtDue(now)
	return positions
}

// lookAtDue is Due, with when the last of them came due and the next one will.
func (t *hashTable) lookAtDue(now int64) (positions []int, last, next int64) {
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

// CountDue returns how many fields are due at now, and a time not before the last of them came due. It takes as long as there are such fields
// only for the first one who asks after a field has come due, and not if all that expire are. Reads may ask at the same time.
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
	if x.putOff || len(x.heap) != x.fields { // else each field is there once, at its time
		var positions []int
		positions, c.last, c.next = t.lookAtDue(now)
		c.n = len(positions)
	}
	x.counted.Store(c)
	return c.n, c.last
}

// eachDue calls visit with all in the heap that say that they are due at now, and returns when the next one does.
func (x *fieldExpiry) eachDue(now int64, visit func(*fieldDue)) (next int64) {
	next = math.MaxInt64
	for ahead := []int{0}; len(ahead) > 0; {
		i := ahead[len(ahead)-1]
		ahead = ahead[:len(ahead)-1]
		if i >= len(x.heap) {
			continue
		}
		if d := &x.heap[i]; d.at > now { // and so are all below it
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

// SetExpiring is Set for a field that expires, or doesn't if at is 0.
func (h *Hash) SetExpiring(field, value []byte, at int64, lim *Limits) (added bool) {
	if at == 0 {
		return h.Set(field, value, lim)
	}
	if h.big() == nil {
		h.convert()
	}
	return h.big().set(field, value, at)
}

// SetExpire has a field that is there expire, or not any more if at is 0.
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

// Living returns a copy of the hash without the fields that are due at now.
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
	for i, left := int(t.due.living.Load()), t.Len(); left > 0 && t.due.latest > now; i, left = i+1, left-1 {
		if i %= t.Len(); t.At(i).expireAt() > now {
			t.due.living.Store(int64(i))
			return false
		}
	}
	return true
}
