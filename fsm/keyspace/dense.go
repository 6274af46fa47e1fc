package keyspace

import (
	"encoding/binary"
	"hash/maphash"
	"math/bits"
	"slices"
	"unsafe"
)

// Name is the key of an element of a Dense. What is put into one begins with a
// Name: it is read there without asking the element, which would be a call for
// each. An element without a Name at its beginning can't be distinguished from one
// with it: TestElementsBeginWithName looks at all of them.
type Name struct {
	p     *byte
	n     uint32
	Spare uint32 // the element's own
}

// NewName returns a copy of key.
func NewName(key []byte) Name {
	s := string(key)
	return Name{p: unsafe.StringData(s), n: uint32(len(s))}
}

// Key returns the key.
func (n Name) Key() string { return unsafe.String(n.p, n.n) }

// named is an element, which begins with a Name.
type named interface{ Key() string }

func nameOf[E named](e *E) *Name { return (*Name)(unsafe.Pointer(e)) }

// Dense is a dictionary whose elements lie in one slice without holes, beside
// an open-addressing index from key to position.
//
// The order of the elements is a function of the operations alone: Add
// appends, Delete moves the last element into the hole. It never depends on
// the hash function, so replicas agree on it and a snapshot that writes the
// elements in order restores the same order. A random element is a random
// position, and a scan that walks positions downwards meets every element that
// was there from its beginning to its end, whatever is deleted meanwhile
// (an element can be met twice).
//
// The zero value is empty and ready. Find, Add and Delete are O(1) amortised, and none takes longer than
// some thousand elements need to be moved.
// Not safe for concurrent use with a writer.
type Dense[E named] struct {
	items []E
	index []cell         // length zero or a power of two, up to 1<<smallBits
	large *largeDense[E] // has the elements and their index if they are more; nil for fewer
	tags  [indexed]uint8 // of the elements while there is no index
}

// cell is one place of the index of a dictionary that has up to 1<<smallBits of them:
// the position of the element plus one in as many low bits as count the cells, the key's
// hash in the others. A zero means a free cell. Half the size of a largeCell is
// half the memory, and half the misses of the CPU's caches. The home of a key is at its
// highest bits, so that an index that grows needs no look at keys.
type cell uint32

// smallBits: the hash's part of a cell must be a bit longer than the position's.
const smallBits = 15

// mostSmall is the most elements of a dictionary that isn't large.
const mostSmall = 1 << smallBits * 3 / 4

// hashSeed differs from process to process on purpose: clients can't choose
// keys that collide. The order of elements doesn't depend on it.
var hashSeed = maphash.MakeSeed()

func hashOf(key []byte) uint32 { return uint32(maphash.Bytes(hashSeed, key)) }

// indexed is the number of elements from which the index is worth its memory.
// Below it a lookup goes through the elements; tags, a byte of each key's hash,
// spare it the look at nearly all keys but the right one, which are scattered
// in memory.
const indexed = 8

func tagOf(hash uint32) uint8 { return uint8(hash >> 24) }

// tagged returns which of the first n tags are that of hash: the highest bit of each byte that is. All are
// compared at once, as a branch for each is one that the CPU guesses wrongly.
func tagged(tags [indexed]uint8, n int, hash uint32) uint64 {
	const ones, low = 0x0101010101010101, 0x7f7f7f7f7f7f7f7f
	differ := binary.LittleEndian.Uint64(tags[:]) ^ uint64(tagOf(hash))*ones
	return ^(differ&low + low | differ | low) & (1<<(8*n) - 1)
}

// Len returns the number of elements.
func (d *Dense[E]) Len() int {
	if d.large != nil {
		return d.large.n
	}
	return len(d.items)
}

// At returns the element at position i, 0 <= i < Len. The pointer is valid
// until the next Add or Delete. The element's key must not be changed.
func (d *Dense[E]) At(i int) *E {
	if d.large != nil {
		return d.large.at(i)
	}
	return &d.items[i]
}

// run returns the elements from one position to before another. They lie beside each other if the positions are in
// one aligned run of up to largeChunk.
func (d *Dense[E]) run(from, to int) []E {
	if d.large != nil {
		return d.large.chunks[from/largeChunk][from%largeChunk:][:to-from]
	}
	return d.items[from:to]
}

// Find returns the position of key, or -1.
func (d *Dense[E]) Find(key []byte) int {
	if d.large != nil {
		return d.large.find(key, hashOf(key))
	}
	if len(d.items) == 0 {
		return -1
	}
	h := hashOf(key)
	if len(d.index) == 0 {
		for at := tagged(d.tags, len(d.items), h); at != 0; at &= at - 1 {
			if i := bits.TrailingZeros64(at) / 8; nameOf(&d.items[i]).Key() == string(key) {
				return i
			}
		}
		return -1
	}
	shift, mask := d.shape()
	for i := h >> shift; ; i = (i + 1) & mask {
		c := d.index[i]
		if c == 0 {
			return -1
		}
		if pos := uint32(c) & mask; (uint32(c)^h)&^mask == 0 && nameOf(&d.items[pos-1]).Key() == string(key) {
			return int(pos - 1)
		}
	}
}

// shape returns how far a hash is shifted to find its home in the small index, and the
// mask of its cells' positions.
func (d *Dense[E]) shape() (shift, mask uint32) {
	n := uint32(len(d.index))
	return uint32(bits.LeadingZeros32(n)) + 1, n - 1
}

// Add appends e, whose key must not be present, and returns its position.
func (d *Dense[E]) Add(e E) int {
	if d.large != nil {
		d.large.note(elementAdded, d.large.n)
		return d.large.add(e)
	}
	if len(d.items) == cap(d.items) {
		d.grow()
	}
	d.items = append(d.items, e)
	pos := len(d.items) - 1
	switch cells := len(d.index); {
	case cells == 0 && len(d.items) < indexed:
		d.tags[pos] = tagOf(d.hashAt(pos))
	case len(d.items)*4 <= cells*3:
		d.place(d.hashAt(pos), uint32(pos+1))
	case cells == 1<<smallBits:
		d.large = newLarge(d.items)
		d.items, d.index = nil, nil
	default:
		d.rebuild(max(2*indexed, 2*cells))
	}
	return pos
}

// Delete removes the element at position i. The last element takes its place:
// Delete reports the position that element had, which equals i when it was the
// last itself.
func (d *Dense[E]) Delete(i int) (movedFrom int) {
	last := d.Len() - 1
	if d.large != nil {
		d.large.note(elementDeleted, i)
		d.keep(i)
		d.keep(last)
		if d.large.delete(i); last < mostSmall/3 && d.large.views == nil && d.large.journal == nil {
			d.items = d.large.all()
			d.large = nil
			d.rebuild(1 << smallBits / 2)
		}
		return last
	}
	switch {
	case len(d.index) > 0:
		_, mask := d.shape()
		d.unplace(d.cellOf(i))
		if last != i {
			c := &d.index[d.cellOf(last)]
			*c = *c&^cell(mask) | cell(i+1)
		}
	default:
		d.tags[i] = d.tags[last]
	}
	d.items[i] = d.items[last]
	var zero E
	d.items[last] = zero
	d.items = d.items[:last]
	d.shrink()
	return last
}

// clone returns a copy with the same elements; what they refer to is shared.
func (d *Dense[E]) clone() *Dense[E] {
	if d.large != nil {
		return &Dense[E]{large: d.large.clone()}
	}
	return &Dense[E]{items: slices.Clone(d.items), index: slices.Clone(d.index), tags: d.tags}
}

// Reserve makes room for n elements in all, so that adding them doesn't move
// the slice again, unless they are too many for one. A loader calls it with a count it has checked.
func (d *Dense[E]) Reserve(n int) {
	if n = min(n, mostSmall); n <= cap(d.items) || d.large != nil {
		return
	}
	d.items = append(slices.Grow([]E(nil), n), d.items...)
}

// prepare makes room for the next element where n are expected in all: for eight times as
// many as there are at the most, as n may be anything.
func (d *Dense[E]) prepare(n int) {
	have := len(d.items)
	if have < cap(d.items) || n <= have || d.large != nil {
		return
	}
	n = min(n, max(8*have, 16), mostSmall)
	d.Reserve(n)
	if size := 1 << bits.Len(uint(n*4/3-1)); n >= indexed && size > len(d.index) {
		d.rebuild(size)
	}
}

// grow makes room for a quarter more elements, where append would double.
func (d *Dense[E]) grow() { d.resize(len(d.items) / 4) }

// fit precedes Add, and trim follows Delete, in a dictionary whose unused capacity matters more than
// the time for copying. The keyspace has thousands, which together are most of the heap.
func (d *Dense[E]) fit() {
	if n := len(d.items); n == cap(d.items) && d.large == nil {
		d.resize(n / 16)
	}
}

func (d *Dense[E]) trim() {
	if n := len(d.items); cap(d.items) > n+n/2+indexed {
		d.resize(n / 16)
	}
}

// resize leaves room for at least that many more elements, and for what the allocator rounds up to.
func (d *Dense[E]) resize(spare int) {
	d.items = append(slices.Grow([]E(nil), len(d.items)+max(spare, 2)), d.items...)
}

// shrink gives memory back when three quarters of it are unused.
func (d *Dense[E]) shrink() {
	n := len(d.items)
	if n == 0 {
		d.items, d.index = nil, nil
		return
	}
	if cap(d.items) > 4*indexed && n < cap(d.items)/4 {
		items := make([]E, n, 2*n)
		copy(items, d.items)
		d.items = items
	}
	if cells := len(d.index); cells > 4*indexed && n < cells/8 {
		d.rebuild(cells / 2)
	}
}

func (d *Dense[E]) hashAt(pos int) uint32 { return hashOf(keyBytes(nameOf(&d.items[pos]).Key())) }

// cellOf returns the small index's cell that points at position i.
func (d *Dense[E]) cellOf(i int) uint32 {
	shift, mask := d.shape()
	for c := d.hashAt(i) >> shift; ; c = (c + 1) & mask {
		if uint32(d.index[c])&mask == uint32(i+1) {
			return c
		}
	}
}

// place enters an element. Of its hash only the bits that a cell keeps matter.
func (d *Dense[E]) place(hash, pos uint32) {
	shift, mask := d.shape()
	i := hash >> shift
	for d.index[i] != 0 {
		i = (i + 1) & mask
	}
	d.index[i] = cell(hash&^mask | pos)
}

// unplace frees cell i of the small index and closes the gap in the probe sequences
// through it.
func (d *Dense[E]) unplace(i uint32) {
	shift, mask := d.shape()
	for j := (i + 1) & mask; d.index[j] != 0; j = (j + 1) & mask {
		if home := uint32(d.index[j]) >> shift; closes(home, i, j, mask) {
			d.index[i] = d.index[j]
			i = j
		}
	}
	d.index[i] = 0
}

// closes reports whether what lies at j may move to the free cell i: unless its home
// lies after i on the way to j.
func closes(home, i, j, mask uint32) bool { return (j-home)&mask >= (j-i)&mask }

// rebuild makes an index of so many cells.
func (d *Dense[E]) rebuild(cells int) {
	old := d.index
	_, oldMask := d.shape()
	d.index = make([]cell, cells)
	placed := 0
	if cells > len(old) { // fewer cells need more of the hash than is kept
		for _, c := range old {
			if c != 0 {
				d.place(uint32(c)&^oldMask, uint32(c)&oldMask)
				placed++
			}
		}
	}
	for ; placed < len(d.items); placed++ {
		d.place(d.hashAt(placed), uint32(placed+1))
	}
}

// keyBytes views a string as bytes without copying; the result must not be
// written to.
func keyBytes(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }
