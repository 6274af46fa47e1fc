package keyspace

import "slices"

// journal is the undo log of a large dictionary under a Savepoint. Undoing it in reverse restores
// every element to its original position. Scans and random choices depend on positions, and must
// agree with a replica that was restored from a snapshot and holds the dictionary in another
// representation.
type journal[E named] struct {
	chunks  [][]denseChange[E] // One growing slice would need more memory than removals free.
	undoing bool               // Suspends recording.
}

type denseChange[E named] struct {
	kind changeKind
	at   uint32 // position
	was  E      // The previous element. Unset for elementAdded.
}

type changeKind uint8

const (
	elementAdded changeKind = iota
	elementChanged
	elementDeleted
)

// beginJournal starts recording changes to a large dictionary. endJournal or undo must follow.
func (d *Dense[E]) beginJournal() { d.large.journal = &journal[E]{} }

func (d *Dense[E]) endJournal() {
	if d.large != nil {
		d.large.journal = nil
	}
}

// note records an imminent change at position i, if a journal is active.
func (l *largeDense[E]) note(kind changeKind, i int) {
	if j := l.journal; j != nil && !j.undoing {
		c := denseChange[E]{kind: kind, at: uint32(i)}
		if kind != elementAdded {
			c.was = *l.at(i)
		}
		j.add(c)
	}
}

func (j *journal[E]) add(c denseChange[E]) {
	const doublings = 10
	if n := len(j.chunks); n == 0 || len(j.chunks[n-1]) == cap(j.chunks[n-1]) {
		j.chunks = append(j.chunks, make([]denseChange[E], 0, 4<<min(n, doublings)))
	}
	last := &j.chunks[len(j.chunks)-1]
	*last = append(*last, c)
}

// changing is called before the element at position i is changed in place.
func (d *Dense[E]) changing(i int) {
	if d.large != nil {
		d.large.note(elementChanged, i)
		d.keep(i)
	}
}

// undo calls back to revert each change, newest first, and ends the journal.
func (d *Dense[E]) undo(back func(c *denseChange[E])) {
	j := d.large.journal
	j.undoing = true
	for n, chunk := range slices.Backward(j.chunks) {
		for i := range slices.Backward(chunk) {
			back(&chunk[i])
		}
		j.chunks[n] = nil
	}
	d.endJournal()
}

// undelete is the inverse of Delete: it moves the element at position i to the end and puts e
// there.
func (d *Dense[E]) undelete(i int, e E) {
	l := d.large
	if i == l.n {
		l.add(e)
		return
	}
	d.keep(i)
	hash := l.hashAt(i)
	s := &l.directory[l.segmentOf(hash)]
	s.cells[s.cellOf(hash, i)].pos = uint32(l.n + 1)
	l.extend(*l.at(i))
	*l.at(i) = e
	l.addToIndex(i)
}

func (t *hashTable) undo() {
	t.Dense.undo(func(c *denseChange[hashEntry]) {
		was := c.was.expireAt()
		switch c.kind {
		case elementAdded:
			last := t.Len() - 1
			e := t.At(last)
			field, at := keyBytes(e.Key()), e.expireAt()
			t.bytes -= int(e.n) + len(e.value())
			t.Delete(last)
			t.schedule(field, at, 0)
		case elementChanged:
			e := t.At(int(c.at))
			at := e.expireAt()
			t.bytes += len(c.was.value()) - len(e.value())
			t.keep(int(c.at))
			*e = c.was
			t.schedule(keyBytes(c.was.Key()), at, was)
		case elementDeleted:
			t.bytes += int(c.was.n) + len(c.was.value())
			t.undelete(int(c.at), c.was)
			t.schedule(keyBytes(c.was.Key()), 0, was)
		}
	})
}

func (s *Set) undo() {
	s.dict.undo(func(c *denseChange[setMember]) {
		if c.kind == elementAdded {
			last := s.dict.Len() - 1
			s.bytes -= int(s.dict.At(last).n)
			s.dict.Delete(last)
			return
		}
		s.bytes += int(c.was.n)
		s.dict.undelete(int(c.at), c.was)
	})
}

func (z *bigZSet) undo() {
	z.dict.undo(func(c *denseChange[zsetElement]) {
		switch c.kind {
		case elementAdded:
			z.remove(z.dict.Len() - 1)
		case elementChanged:
			z.treeDelete(int(c.at))
			z.dict.keep(int(c.at))
			z.dict.At(int(c.at)).score = c.was.score
			z.treeInsert(int(c.at))
		case elementDeleted:
			if n := z.dict.Len(); int(c.at) != n {
				z.treeMove(int(c.at), n)
			}
			z.dict.undelete(int(c.at), c.was)
			z.memberBytes += int64(c.was.n)
			z.treeInsert(int(c.at))
		}
	})
}

// journaled returns the value's collection if it supports a journal. At most one result is non-nil.
func (v *Value) journaled() (table *hashTable, set *Set, zset *bigZSet) {
	switch v.kind {
	case KindHash:
		if h := v.Hash().big(); h != nil && h.large != nil {
			return h, nil, nil
		}
	case KindSet:
		if s := v.Set(); s.dict != nil && s.dict.large != nil {
			return nil, s, nil
		}
	case KindZSet:
		if z := v.ZSet().big(); z != nil && z.dict.large != nil {
			return nil, nil, z
		}
	case KindString, KindList, KindStream, KindObject: // A savepoint clones these.
	}
	return nil, nil, nil
}
