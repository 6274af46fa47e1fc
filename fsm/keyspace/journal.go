package keyspace

// journal is what has happened to a large dictionary since somebody wanted to be able to undo it. Undone in reverse, it leaves the elements where they
// were: which ones a random choice or a scan meets must not depend on what was undone, as a replica that has restored a snapshot may have the
// dictionary in another form.
type journal[E named] struct {
	changes []denseChange[E]
	undoing bool // nothing is noted
}

type denseChange[E named] struct {
	kind changeKind
	at   int // position
	was  E   // what was there before; nothing if it was added
}

type changeKind uint8

const (
	elementAdded changeKind = iota
	elementChanged
	elementDeleted
)

// beginJournal has the changes of a large dictionary be noted. endJournal must follow.
func (d *Dense[E]) beginJournal() { d.large.journal = &journal[E]{} }

func (d *Dense[E]) endJournal() {
	if d.large != nil {
		d.large.journal = nil
	}
}

// note notes a change that is about to happen.
func (l *largeDense[E]) note(kind changeKind, i int) {
	if j := l.journal; j != nil && !j.undoing {
		c := denseChange[E]{kind: kind, at: i}
		if kind != elementAdded {
			c.was = *l.at(i)
		}
		j.changes = append(j.changes, c)
	}
}

// changing is called before the element at position i is changed in place.
func (d *Dense[E]) changing(i int) {
	if d.large != nil {
		d.large.note(elementChanged, i)
		d.keep(i)
	}
}

// undo calls back for each change, last one first, to have it undone.
func (d *Dense[E]) undo(back func(c *denseChange[E])) {
	j := d.large.journal
	j.undoing = true
	for i := len(j.changes) - 1; i >= 0; i-- {
		back(&j.changes[i])
	}
	d.endJournal()
}

// bringBack is the inverse of Delete: e lies at position i again, and what lies there now at the end.
func (d *Dense[E]) bringBack(i int, e E) {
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
	l.enter(i)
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
			e := t.At(c.at)
			at := e.expireAt()
			t.bytes += len(c.was.value()) - len(e.value())
			t.keep(c.at)
			*e = c.was
			t.schedule(keyBytes(c.was.Key()), at, was)
		case elementDeleted:
			t.bytes += int(c.was.n) + len(c.was.value())
			t.bringBack(c.at, c.was)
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
		s.dict.bringBack(c.at, c.was)
	})
}

func (z *bigZSet) undo() {
	z.dict.undo(func(c *denseChange[zsetElement]) {
		switch c.kind {
		case elementAdded:
			z.remove(z.dict.Len() - 1)
		case elementChanged:
			z.treeDelete(c.at)
			z.dict.keep(c.at)
			z.dict.At(c.at).score = c.was.score
			z.treeInsert(c.at)
		case elementDeleted:
			if n := z.dict.Len(); c.at != n {
				z.treeMove(c.at, n)
			}
			z.dict.bringBack(c.at, c.was)
			z.memberBytes += int64(c.was.n)
			z.treeInsert(c.at)
		}
	})
}

// journaled reports whether the value is a collection that notes its changes, or can.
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
