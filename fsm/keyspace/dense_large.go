package keyspace

import "slices"

// largeDense is the representation of a Dense dictionary with many elements. It resizes
// incrementally, because doubling a single slice and hash table blocks all clients for about a
// second per ten million elements.
//
// Elements are stored in fixed-size chunks. The index uses extendible hashing: the high bits of a
// key's hash select a directory entry, which points to a segment, an open-addressing table. A full
// segment is split on the next bit. Incremental rehashing between two tables, as in Redis, would
// need two memory accesses per lookup instead of one, and 50% more memory for the index.
type largeDense[E named] struct {
	chunks    []*[largeChunk]E
	n         int
	directory []segment
	shift     uint8         // hash>>shift is the directory index.
	views     *denseView[E] // Snapshots of earlier states, see frozen_dense.go.
	journal   *journal[E]   // The undo log, or nil without a savepoint.
}

// largeChunk is the number of elements per chunk. For every element type, a chunk then matches an
// allocation size of the Go runtime.
const largeChunk = 512

// segment is one hash table of the index. It occupies a run of consecutive directory entries if it
// has been split on fewer bits than the directory uses.
type segment struct {
	cells *[segmentCells]largeCell
	used  uint16 // Occupied cells. Only valid in the first directory entry of the run.
	bits  uint8  // The length of the hash prefix that all its keys share.
}

const (
	segmentCells = 4096
	segmentMask  = segmentCells - 1
	segmentFull  = segmentCells * 3 / 4
)

// largeCell is a bucket of the index: the key's hash and the element's position plus one, or zero
// if the bucket is free. Linear probing starts at the low bits of the hash.
type largeCell struct{ hash, pos uint32 }

// newLarge returns a dictionary of these elements.
func newLarge[E named](items []E) *largeDense[E] {
	l := &largeDense[E]{shift: 32, directory: []segment{{cells: new([segmentCells]largeCell)}}}
	for i := range items {
		l.add(items[i])
	}
	return l
}

func (l *largeDense[E]) at(i int) *E { return &l.chunks[uint(i)/largeChunk][uint(i)%largeChunk] }

func (l *largeDense[E]) hashAt(i int) uint32 { return hashOf(keyBytes(nameOf(l.at(i)).Key())) }

// find returns the position of key, or -1.
func (l *largeDense[E]) find(key []byte, hash uint32) int {
	cells := l.directory[hash>>l.shift].cells
	for i := hash & segmentMask; ; i = (i + 1) & segmentMask {
		c := cells[i]
		if c.pos == 0 {
			return -1
		}
		if c.hash == hash && nameOf(l.at(int(c.pos-1))).Key() == string(key) {
			return int(c.pos - 1)
		}
	}
}

// guess is Dense.guess.
func (l *largeDense[E]) guess(hash uint32) *E {
	cells := l.directory[hash>>l.shift].cells
	for i := hash & segmentMask; cells[i].pos != 0; i = (i + 1) & segmentMask {
		if cells[i].hash == hash {
			return l.at(int(cells[i].pos - 1))
		}
	}
	return nil
}

// add is Dense.Add.
func (l *largeDense[E]) add(e E) int {
	l.extend(e)
	l.addToIndex(l.n - 1)
	return l.n - 1
}

// extend appends an element without indexing it.
func (l *largeDense[E]) extend(e E) {
	if l.n == len(l.chunks)*largeChunk {
		l.chunks = append(l.chunks, new([largeChunk]E))
	}
	l.n++
	*l.at(l.n - 1) = e
}

// addToIndex indexes the element at pos.
func (l *largeDense[E]) addToIndex(pos int) {
	hash := l.hashAt(pos)
	s := l.segmentOf(hash)
	for l.directory[s].used == segmentFull { // Repeats only if all keys share the next bit.
		l.split(s)
		s = l.segmentOf(hash)
	}
	l.directory[s].insert(largeCell{hash, uint32(pos + 1)})
}

// delete removes the element at position i and puts the last one in its place.
func (l *largeDense[E]) delete(i int) {
	last := l.n - 1
	hash := l.hashAt(i)
	s := l.segmentOf(hash)
	l.directory[s].remove(l.directory[s].cellOf(hash, i))
	if last != i {
		hash := l.hashAt(last)
		t := &l.directory[l.segmentOf(hash)]
		t.cells[t.cellOf(hash, last)].pos = uint32(i + 1)
		*l.at(i) = *l.at(last)
	}
	var zero E
	*l.at(last) = zero
	l.n = last
	if spare := len(l.chunks) - 1; last <= (spare-1)*largeChunk {
		l.chunks[spare] = nil
		l.chunks = l.chunks[:spare]
	}
	if l.directory[s].used < segmentFull/8 {
		l.merge(s)
	}
}

// all returns the elements in one slice.
func (l *largeDense[E]) all() []E {
	items := make([]E, 0, l.n+l.n/4)
	for i := range l.n {
		items = append(items, *l.at(i))
	}
	return items
}

func (l *largeDense[E]) clone() *largeDense[E] {
	c := &largeDense[E]{n: l.n, shift: l.shift, chunks: slices.Clone(l.chunks), directory: slices.Clone(l.directory)}
	for i, chunk := range l.chunks {
		own := *chunk
		c.chunks[i] = &own
	}
	for i := 0; i < len(c.directory); {
		cells := *l.directory[i].cells
		for range l.places(i) {
			c.directory[i].cells = &cells
			i++
		}
	}
	return c
}

// segmentOf returns the first directory index of the segment for hash.
func (l *largeDense[E]) segmentOf(hash uint32) int {
	i := int(hash >> l.shift)
	return i &^ (l.places(i) - 1)
}

// places returns the number of directory entries that share the segment at index i.
func (l *largeDense[E]) places(i int) int { return 1 << (32 - l.shift - l.directory[i].bits) }

// split splits the segment whose first directory index is s, doubling the directory if needed.
func (l *largeDense[E]) split(s int) {
	if l.places(s) == 1 {
		twice := make([]segment, 0, 2*len(l.directory))
		for _, old := range l.directory {
			twice = append(twice, old, old)
		}
		l.directory = twice
		l.shift--
		s *= 2
	}
	old, n := l.directory[s], l.places(s)
	halves := [2]segment{
		{cells: new([segmentCells]largeCell), bits: old.bits + 1},
		{cells: new([segmentCells]largeCell), bits: old.bits + 1},
	}
	for _, c := range old.cells {
		if c.pos != 0 {
			halves[c.hash>>(31-old.bits)&1].insert(c)
		}
	}
	for i := range n {
		l.directory[s+i] = halves[2*i/n]
	}
}

// merge joins the segment whose first directory index is s with its buddy, if both are nearly
// empty.
func (l *largeDense[E]) merge(s int) {
	n := l.places(s)
	first, second := s&^n, s|n
	if second >= len(l.directory) {
		return // This is the only segment.
	}
	a, b := l.directory[first], l.directory[second]
	if a.bits != b.bits || a.used+b.used > segmentFull/4 {
		return
	}
	for _, c := range b.cells {
		if c.pos != 0 {
			a.insert(c)
		}
	}
	a.bits--
	for i := range 2 * n {
		l.directory[first+i] = a
	}
}

// insert stores c in the first free cell of its probe sequence.
func (s *segment) insert(c largeCell) {
	i := c.hash & segmentMask
	for s.cells[i].pos != 0 {
		i = (i + 1) & segmentMask
	}
	s.cells[i] = c
	s.used++
}

// cellOf returns the cell of the element at position pos, whose key has this hash.
func (s *segment) cellOf(hash uint32, pos int) uint32 {
	i := hash & segmentMask
	for s.cells[i].pos != uint32(pos+1) {
		i = (i + 1) & segmentMask
	}
	return i
}

// remove frees cell i and shifts later cells back to keep their probe sequences intact.
func (s *segment) remove(i uint32) {
	for j := (i + 1) & segmentMask; s.cells[j].pos != 0; j = (j + 1) & segmentMask {
		if home := s.cells[j].hash & segmentMask; closes(home, i, j, segmentMask) {
			s.cells[i] = s.cells[j]
			i = j
		}
	}
	s.cells[i] = largeCell{}
	s.used--
}
