package keyspace

import "slices"

// expires is a min-heap of a database's keys that have an expiry, ordered by (expiry, slot if bySlot,
// key). The order is total, so keys come due in the same sequence on every replica, whatever the heap
// looks like inside. Each entry knows its place in the heap.
//
// With one heap for all databases, FLUSHDB and SWAPDB would have to rebuild it.
type expires struct {
	slots  []Dense[Entry]
	chunks []*[dueChunk]due // One slice would stall the shard whenever it grows, and never shrink.
	n      int
	bySlot bool
	parked []parkedKey
}

// mayExpire adds a database to the sorted list of those that may have expiries. A server can have
// thousands of unused ones.
func (ks *Keyspace) mayExpire(db int) {
	if i, found := slices.BinarySearch(ks.expiring, db); !found {
		ks.expiring = slices.Insert(ks.expiring, i, db)
	}
}

// firstDue returns the lowest database with the earliest expiry, and its heap, or nil.
func (ks *Keyspace) firstDue() (db int, first *expires) {
	for _, i := range ks.expiring {
		if d := ks.DB(i); d.due.n > 0 && (first == nil || d.due.item(0).at < first.item(0).at) {
			db, first = i, &d.due
		}
	}
	return db, first
}

// TakeNewExpiries returns how many keys and hash fields have got an expiry since its last call.
func (ks *Keyspace) TakeNewExpiries() (n int) {
	n, ks.newExpiries = ks.newExpiries, 0
	return n
}

func (v *Value) timedFields() int {
	if v.kind != KindHash {
		return 0
	}
	return v.Hash().Volatile()
}

// ExpireBySlot orders keys with the same expiry by their slots first, from now on. Comparing names
// instead takes several cache misses, which is most of the work when many keys expire at once.
func (ks *Keyspace) ExpireBySlot() {
	if ks.bySlot {
		return
	}
	ks.bySlot = true
	for _, d := range ks.all {
		d.due.orderBySlot()
	}
}

func (x *expires) orderBySlot() {
	x.bySlot = true
	for i := min(x.n/dueChildren, x.n-1); i >= 0; i-- {
		d := *x.item(i)
		if to := x.sink(i, &d); to != i {
			*x.item(to) = d
			x.link(i, to)
		}
	}
}

// dueChunk is the number of items in a chunk. Each item has dueChildren instead of two,
// because moving an item writes to its key.
const dueChunk, dueChildren = 512, 8

func (x *expires) item(i int) *due { return &x.chunks[uint(i)/dueChunk][uint(i)%dueChunk] }

// due locates an entry: the position in a slot's dictionary changes when the
// dictionary fills a hole, and Keyspace keeps it right.
type due struct {
	at   int64
	slot uint16
	pos  uint32
}

func (x *expires) entry(d *due) *Entry { return x.slots[d.slot].At(int(d.pos)) }

func (x *expires) less(a, b *due) bool {
	if a.at != b.at {
		return a.at < b.at
	}
	if a.slot != b.slot && x.bySlot {
		return a.slot < b.slot
	}
	return x.entry(a).Key() < x.entry(b).Key()
}

// until returns how many items below heap index i, itself included, are due at now.
func (x *expires) until(i int, now int64) int {
	if i >= x.n || x.item(i).at > now {
		return 0 // and so are all below it
	}
	count := 1
	for c := range dueChildren {
		count += x.until(dueChildren*i+1+c, now)
	}
	return count
}

func (x *expires) push(d due) {
	if x.n == len(x.chunks)*dueChunk {
		x.chunks = append(x.chunks, new([dueChunk]due))
	}
	x.n++
	x.place(x.n-1, d)
}

// remove takes out the item at heap index i.
func (x *expires) remove(i int) {
	if x.n--; i != x.n {
		x.place(i, *x.item(x.n))
	}
	if spare := len(x.chunks) - 1; x.n <= (spare-1)*dueChunk {
		x.chunks[spare] = nil
		x.chunks = x.chunks[:spare]
	}
}

// change gives the item at heap index i another expiry.
func (x *expires) change(i int, at int64) {
	d := *x.item(i)
	d.at = at
	x.place(i, d)
}

// place fills the vacant index i, and stores d where it belongs above or below that.
func (x *expires) place(i int, d due) {
	start := i
	for ; i > 0 && x.less(&d, x.item((i-1)/dueChildren)); i = (i - 1) / dueChildren {
		*x.item(i) = *x.item((i - 1) / dueChildren)
	}
	if i == start {
		i = x.sink(i, &d)
	}
	*x.item(i) = d
	x.link(min(i, start), max(i, start))
}

// sink moves the vacancy at index i down to where d belongs, and returns its index.
func (x *expires) sink(i int, d *due) int {
	for first := dueChildren*i + 1; first < x.n; first = dueChildren*i + 1 {
		least := first
		for c := first + 1; c < min(first+dueChildren, x.n); c++ {
			if x.less(x.item(c), x.item(least)) {
				least = c
			}
		}
		if !x.less(x.item(least), d) {
			break
		}
		*x.item(i) = *x.item(least)
		i = least
	}
	return i
}

// link records their positions in the keys from heap index bottom up to its ancestor top. Each takes
// three dependent cache misses, which overlap only in such short loops.
func (x *expires) link(top, bottom int) {
	const deepest = 12 // For 32-bit positions.
	var entries [deepest]*Entry
	var trailers [deepest]*trailer
	n := 0
	for i := bottom; ; i = (i - 1) / dueChildren {
		if entries[n], n = x.entry(x.item(i)), n+1; i == top {
			break
		}
	}
	for k, e := range entries[:n] {
		trailers[k] = e.trailer()
	}
	for _, t := range trailers[:n] {
		t.setPosition(bottom)
		bottom = (bottom - 1) / dueChildren
	}
}
