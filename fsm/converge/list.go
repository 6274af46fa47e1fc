package converge

import (
	"bytes"
	"slices"
	"sort"

	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/listpack"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/wire"
)

// This file replicates lists between the regions of an active-active database. Concurrent edits
// shift indexes, so regions identify each element ("cell") by a permanent position, which is stored
// with its CRDT metadata ("mark"). The position identifiers of a list's elements (see cells.Place)
// are stored in a parallel metadata list, at the same indexes, so pushes and pops stay cheap. A
// list that predates active-active replication, or was too large for a delta when it was written,
// gets its position list on its first change.
//
// The "visible" list is the value in the keyspace, which clients read. Local commands change it
// first, and writeList then repeats their edits on the position list. Changes from other regions
// are applied to both lists by mergeListCells.

// item encodes an item of the position list: the element's position and its mark.
func (k *key) item(c *cells.Cell) []byte {
	return appendMark(wire.AppendBytes(nil, c.Name), c, k.isPlain(c))
}

func splitItem(item []byte) (place, mark []byte) {
	r := wire.Reader{Rest: item}
	return r.Bytes(), r.Rest
}

func (k *key) positions() *keyspace.List { return k.find(k.metaKey(positionsName, k.field)).List() }

func (k *key) editPositions(do func(*keyspace.List)) {
	k.editList(k.metaKey(positionsName, k.field), func(l *keyspace.List) {
		do(l)
		k.head.set(positioned, l.Len() > 0)
	})
}

// initialPosition returns the implicit position of element i in a list without a position list.
func (k *key) initialPosition(i int) []byte {
	place, _ := cells.Place(nil, nil, k.head.defaults.Made, i) // Appending cannot fail.
	return place
}

// ensurePositions creates the position list for n elements if it is missing. It reports whether
// that list now exists and has n items.
func (k *key) ensurePositions(n int) bool {
	if k.head.is(positioned) {
		return k.positions().Len() == n
	}
	if n <= 0 {
		return false
	}
	k.editPositions(func(l *keyspace.List) {
		for i := range n {
			l.PushRight(wire.AppendBytes(nil, k.initialPosition(i)), &k.Keyspace.Limits)
		}
	})
	return true
}

// eachElement calls visit for each visible list element. visit may keep its arguments.
func (k *key) eachElement(visit func(place, mark []byte, s shown)) {
	var items [][]byte
	if k.head.is(positioned) {
		items = elements(k.positions(), 0, k.positions().Len())
	}
	i := 0
	k.eachShown(func(_ []byte, s shown) {
		if i < len(items) {
			place, mark := splitItem(items[i])
			visit(place, mark, s)
		} else {
			visit(k.initialPosition(i), nil, s)
		}
		i++
	})
}

// elements returns copies of the elements in the index range [from, to).
func elements(l *keyspace.List, from, to int) (all [][]byte) {
	if from < to {
		l.Range(from, to-1, func(value []byte) bool {
			all = append(all, bytes.Clone(value))
			return true
		})
	}
	return all
}

// element returns a copy of element i, or nil if i is out of range.
func element(l *keyspace.List, i int) []byte {
	if i < 0 {
		return nil
	}
	var scratch listpack.Scratch
	value, _ := l.Index(i, &scratch)
	return bytes.Clone(value)
}

func positionAt(l *keyspace.List, i int) []byte {
	item := element(l, i)
	if item == nil {
		return nil
	}
	place, _ := splitItem(item)
	return place
}

// search returns the index at which a position is, or would be inserted, in the position list l.
func search(l *keyspace.List, place []byte) (i int, there bool) {
	n := l.Len()
	notBelow := func(i int) bool { return bytes.Compare(positionAt(l, i), place) >= 0 }
	from, to := 0, n
	// Gallop inwards from both ends: most changes are near an end, where indexing is cheap.
	for step := 1; from+step <= to; step *= 2 {
		if notBelow(from + step - 1) {
			to = from + step - 1
			break
		}
		if from += step; from+step > to {
			break
		}
		if !notBelow(to - step) {
			from = to - step + 1
			break
		}
		to -= step
	}
	i = from + sort.Search(to-from, func(j int) bool { return notBelow(from + j) })
	return i, i < n && bytes.Equal(positionAt(l, i), place)
}

// splice replaces n list elements, starting at index at, with values.
type splice struct {
	at, n  int
	values [][]byte
}

// atEnd expresses the splice as pops followed by pushes at the nearer end of l.
func (s splice) atEnd(l *keyspace.List) (left bool, pop int, push [][]byte) {
	if behind := l.Len() - s.at - s.n; behind <= s.at {
		return false, s.n + behind, slices.Concat(s.values, elements(l, s.at+s.n, l.Len()))
	}
	push = slices.Concat(elements(l, 0, s.at), s.values)
	slices.Reverse(push)
	return true, s.at + s.n, push
}

func (s splice) apply(l *keyspace.List, limits *keyspace.Limits) {
	if s.n == 1 && len(s.values) == 1 {
		l.Set(s.at, s.values[0], limits)
		return
	}
	left, pop, push := s.atEnd(l)
	switch {
	case pop == l.Len():
		l.Trim(1, 0)
	case pop > 0 && left:
		l.Trim(pop, -1)
	case pop > 0:
		l.Trim(0, l.Len()-pop-1)
	}
	for _, value := range push {
		if left {
			l.PushLeft(value, limits)
		} else {
			l.PushRight(value, limits)
		}
	}
}

// listWriter replays local list edits on the position list, and collects the changed elements.
type listWriter struct {
	*key
	l     *keyspace.List
	at    stamp.Stamp
	made  int // The number of positions generated.
	cells []cells.Cell
}

// writeList applies the edits in d to the position list and returns the changed elements. It
// returns false if the whole list must be rewritten instead.
func (k *key) writeList(d *keyChanges, at stamp.Stamp) (touched []cells.Cell, ok bool) {
	if !k.ensurePositions(d.length) {
		return nil, false
	}
	w := listWriter{key: k, at: at}
	k.editPositions(func(l *keyspace.List) {
		w.l = l
		ok = !slices.ContainsFunc(d.edits, func(e mutation) bool { return !w.edit(e) }) && l.Len() == k.length()
	})
	slices.Reverse(w.cells) // Keep only the last change to each element.
	slices.SortStableFunc(w.cells, cells.Compare)
	return slices.CompactFunc(w.cells, func(a, b cells.Cell) bool { return cells.Compare(a, b) == 0 }), ok
}

// note records that the element at a position has changed. It is deleted unless it gets a value.
func (w *listWriter) note(place []byte) *cells.Cell {
	w.cells = append(w.cells, cells.Cell{Kind: keyspace.KindList, Name: place})
	return &w.cells[len(w.cells)-1]
}

// put records a write to an element and returns its item for the position list.
func (w *listWriter) put(place, value []byte) []byte {
	c := w.note(place)
	c.Put(w.at, value)
	return w.item(c)
}

// edit applies one mutation record to the position list. A splice replaces d.b elements from index
// d.a, or at the tail if that is End, with d.words. If one value replaces one element, it keeps the
// position. edit returns false if the record does not fit the list, or if no position can be
// generated.
func (w *listWriter) edit(d mutation) (ok bool) {
	s := splice{at: int(d.a), n: min(int(d.b), w.l.Len())}
	if d.a == End {
		s.at = w.l.Len() - s.n
	}
	if s.at < 0 || s.n < 0 || s.at+s.n > w.l.Len() {
		return false
	}
	switch {
	case d.kind == didRemove:
		w.remove(d.words)
		return true
	case s.n == 1 && len(d.words) == 1:
		s.values = [][]byte{w.put(positionAt(w.l, s.at), d.words[0])}
	default:
		for _, item := range elements(w.l, s.at, s.at+s.n) {
			place, _ := splitItem(item)
			w.note(place)
		}
		if s.values, ok = w.insert(positionAt(w.l, s.at-1), positionAt(w.l, s.at+s.n), d.words); !ok {
			return false
		}
	}
	s.apply(w.l, &w.Keyspace.Limits)
	return true
}

// insert records new elements between two positions and returns their items.
func (w *listWriter) insert(before, behind []byte, values [][]byte) (items [][]byte, ok bool) {
	items = make([][]byte, len(values))
	leftwards := before == nil && behind != nil
	for i := range values {
		place, ok := cells.Place(before, behind, w.at, w.made)
		if !ok {
			return nil, false
		}
		if w.made++; leftwards {
			i, behind = len(values)-1-i, place
		} else {
			before = place
		}
		items[i] = w.put(place, values[i])
	}
	return items, true
}

// remove deletes the items at indexes, which are ascending uvarints.
func (w *listWriter) remove(indexes [][]byte) {
	all := elements(w.l, 0, w.l.Len())
	w.l.Trim(1, 0)
	for i, item := range all {
		if len(indexes) > 0 && indexOf(indexes[0]) == i {
			place, _ := splitItem(item)
			w.note(place)
			indexes = indexes[1:]
		} else {
			w.l.PushRight(item, &w.Keyspace.Limits)
		}
	}
}

// maxSplices limits the splices of an incremental merge, because each may move half of the list.
const maxSplices = 8

// mergeListCells merges remote elements into a visible list. If it returns false, no element has
// changed, and the caller must merge the whole key.
func (k *key) mergeListCells(theirs *cells.Key, m cells.Meeting) (ok bool) {
	if !k.ensurePositions(k.length()) {
		return false
	}
	places, list := k.positions(), k.value.List()
	own, at := cells.Key{Cells: make([]cells.Cell, len(theirs.Cells))}, make([]int, len(theirs.Cells))
	had := make([]bool, len(at))
	for i, c := range theirs.Cells {
		own.Cells[i] = cells.Cell{Kind: c.Kind, Name: c.Name}
		if at[i], had[i] = search(places, c.Name); had[i] {
			_, mark := splitItem(element(places, at[i]))
			own.Cells[i] = k.cellOf(c.Kind, c.Name, mark, shown{value: element(list, at[i]), exists: true})
		}
	}
	own.Merge(theirs, false, m)
	// Turn each run of adjacent merged elements into one splice for each of the two lists. They are
	// applied from the back, so that the indexes of the remaining ones stay valid.
	var ofValues, ofPlaces []splice
	for i := range own.Cells {
		value, there := own.Cells[i].Value()
		if !there && !had[i] {
			continue
		}
		if n := len(ofValues); n == 0 || ofValues[n-1].at+ofValues[n-1].n != at[i] {
			ofValues, ofPlaces = append(ofValues, splice{at: at[i]}), append(ofPlaces, splice{at: at[i]})
		}
		v, p := &ofValues[len(ofValues)-1], &ofPlaces[len(ofPlaces)-1]
		if had[i] {
			v.n, p.n = v.n+1, p.n+1
		}
		if there {
			v.values, p.values = append(v.values, value), append(p.values, k.item(&own.Cells[i]))
		}
	}
	if len(ofValues) > maxSplices {
		return false
	}
	k.editPositions(func(l *keyspace.List) {
		for _, s := range slices.Backward(ofPlaces) {
			s.apply(l, &k.Keyspace.Limits)
		}
	})
	for _, s := range slices.Backward(ofValues) {
		k.showSplice(s)
	}
	return true
}
