package keyspace

import "slices"

// largeDense is a dictionary of many elements. It grows and shrinks a piece at a time: where all elements lie in one
// slice and all cells of the index in one table, each time these double everybody waits until everything is moved,
// a second for ten million elements.
//
// The elements lie in chunks. The index is extendible hashing: the highest bits of a key's hash lead through a
// directory to a segment, which is an open-addressing table, and a segment that is full is split by one bit more. The
// other way, that of Redis, has two tables for a while and moves some cells with each command. Lookups would then need two
// accesses to memory instead of one, and the index half as much memory again.
type largeDense[E named] struct {
	chunks    []*[largeChunk]E
	n         int
	directory []segment
	shift     uint8         // what a hash is shifted by to find its place in the directory
	views     *denseView[E] // of what the dictionary was like, see frozen_dense.go
	journal   *journal[E]   // of its changes; nil: nobody will undo them
}

// largeChunk is how many elements lie beside each other. Of all types of elements they take what the allocator
// has a size for.
const largeChunk = 512

// segment is a part of the index. In the directory it has a run of places if others are split by more bits.
type segment struct {
	cells *[segmentCells]largeCell
	used  uint16 // of the cells; right in the first place of the run
	bits  uint8  // of the hash that all keys of the segment have in common
}

const (
	segmentCells = 4096
	segmentMask  = segmentCells - 1
	segmentFull  = segmentCells * 3 / 4
)

// largeCell is one place of the index: the key's hash and the element's position plus one. A zero pos means a free
// cell. The home of a key is at its lowest bits.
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
	l.enter(l.n - 1)
	return l.n - 1
}

// extend puts an element behind the last one, and leaves the index alone.
func (l *largeDense[E]) extend(e E) {
	if l.n == len(l.chunks)*largeChunk {
		l.chunks = append(l.chunks, new([largeChunk]E))
	}
	l.n++
	*l.at(l.n - 1) = e
}

// enter enters the element at a position into the index.
func (l *largeDense[E]) enter(pos int) {
	hash := l.hashAt(pos)
	s := l.segmentOf(hash)
	for l.directory[s].used == segmentFull { // once, unless thousands of keys have the next bit in common
		l.split(s)
		s = l.segmentOf(hash)
	}
	l.directory[s].place(largeCell{hash, uint32(pos + 1)})
}

// delete removes the element at position i and puts the last one in its place.
func (l *largeDense[E]) delete(i int) {
	last := l.n - 1
	hash := l.hashAt(i)
	s := l.segmentOf(hash)
	l.directory[s].unplace(l.directory[s].cellOf(hash, i))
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

// segmentOf returns the first place of the segment to which a hash belongs.
func (l *largeDense[E]) segmentOf(hash uint32) int {
	i := int(hash >> l.shift)
	return i &^ (l.places(i) - 1)
}

// places returns how many places the segment at a place of the directory has there.
func (l *largeDense[E]) places(i int) int { return 1 << (32 - l.shift - l.directory[i].bits) }

// split makes two segments of the one whose first place is s.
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
			halves[c.hash>>(31-old.bits)&1].place(c)
		}
	}
	for i := range n {
		l.directory[s+i] = halves[2*i/n]
	}
}

// merge makes one segment of the one whose first place is s and the one that it was split from, if that is
// nearly empty, too.
func (l *largeDense[E]) merge(s int) {
	n := l.places(s)
	first, second := s&^n, s|n
	if second >= len(l.directory) {
		return // there is no other
	}
	a, b := l.directory[first], l.directory[second]
	if a.bits != b.bits || a.used+b.used > segmentFull/4 {
		return
	}
	for _, c := range b.cells {
		if c.pos != 0 {
			a.place(c)
		}
	}
	a.bits--
	for i := range 2 * n {
		l.directory[first+i] = a
	}
}

// place enters a cell.
func (s *segment) place(c largeCell) {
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

// unplace frees a cell and closes the gap in the probe sequences through it.
func (s *segment) unplace(i uint32) {
	for j := (i + 1) & segmentMask; s.cells[j].pos != 0; j = (j + 1) & segmentMask {
		if home := s.cells[j].hash & segmentMask; closes(home, i, j, segmentMask) {
			s.cells[i] = s.cells[j]
			i = j
		}
	}
	s.cells[i] = largeCell{}
	s.used--
}
