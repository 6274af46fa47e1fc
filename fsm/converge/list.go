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

// A list has its places in another list, each at the index of its element: so a push or a pop costs as little as it does there. One that was written at once, or
// was there before, gets that when it first changes.

func (k *key) item(c *cells.Cell) []byte {
	return appendMark(wire.AppendBytes(nil, c.Name), c, k.isPlain(c))
}

func splitItem(item []byte) (place, mark []byte) {
	r := wire.Reader{Rest: item}
	return r.Bytes(), r.Rest
}

func (k *key) places() *keyspace.List { return k.find(k.aside(placesName, k.field)).List() }

func (k *key) editPlaces(do func(*keyspace.List)) {
	k.editList(k.aside(placesName, k.field), func(l *keyspace.List) {
		do(l)
		k.head.set(placed, l.Len() > 0)
	})
}

// firstPlace returns that of an element of a list that has no places yet.
func (k *key) firstPlace(i int) []byte {
	place, _ := cells.Place(nil, nil, k.head.rest.Made, i) // at the end there is room
	return place
}

// needPlaces gives a list of so many elements its places, and reports whether it has as many.
func (k *key) needPlaces(n int) bool {
	if k.head.is(placed) {
		return k.places().Len() == n
	}
	if n <= 0 {
		return false
	}
	k.editPlaces(func(l *keyspace.List) {
		for i := range n {
			l.PushRight(wire.AppendBytes(nil, k.firstPlace(i)), &k.Keyspace.Limits)
		}
	})
	return true
}

// eachElement calls visit for those that are shown. visit may keep what it gets.
func (k *key) eachElement(visit func(place, mark []byte, s shown)) {
	var items [][]byte
	if k.head.is(placed) {
		items = elements(k.places(), 0, k.places().Len())
	}
	i := 0
	k.eachShown(func(_ []byte, s shown) {
		if i < len(items) {
			place, mark := splitItem(items[i])
			visit(place, mark, s)
		} else {
			visit(k.firstPlace(i), nil, s)
		}
		i++
	})
}

// elements returns copies of those from one index up to another.
func elements(l *keyspace.List, from, to int) (all [][]byte) {
	if from < to {
		l.Range(from, to-1, func(value []byte) bool {
			all = append(all, bytes.Clone(value))
			return true
		})
	}
	return all
}

// element returns a copy of one; nil beyond the ends.
func element(l *keyspace.List, i int) []byte {
	if i < 0 {
		return nil
	}
	var scratch listpack.Scratch
	value, _ := l.Index(i, &scratch)
	return bytes.Clone(value)
}

func placeAt(l *keyspace.List, i int) []byte {
	item := element(l, i)
	if item == nil {
		return nil
	}
	place, _ := splitItem(item)
	return place
}

// search returns the index that a place has, or would have.
func search(l *keyspace.List, place []byte) (i int, there bool) {
	n := l.Len()
	notBelow := func(i int) bool { return bytes.Compare(placeAt(l, i), place) >= 0 }
	from, to := 0, n
	for step := 1; from+step <= to; step *= 2 { // most are near an end, where an index is cheap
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
	return i, i < n && bytes.Equal(placeAt(l, i), place)
}

// splice puts values in the place of n elements from an index on.
type splice struct {
	at, n  int
	values [][]byte
}

// atEnd says how it is done at the nearer end of a list: so many elements are popped, and then the others pushed, in this order.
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

// listWriter does to the places what commands have done to the elements, and notes the cells.
type listWriter struct {
	*key
	l     *keyspace.List
	at    stamp.Stamp
	made  int // places
	cells []cells.Cell
}

// writeList returns the cells that a draft has touched. False: the list has to be written anew.
func (k *key) writeList(d *draft, at stamp.Stamp) (touched []cells.Cell, ok bool) {
	if !k.needPlaces(d.length) {
		return nil, false
	}
	w := listWriter{key: k, at: at}
	k.editPlaces(func(l *keyspace.List) {
		w.l = l
		ok = !slices.ContainsFunc(d.edits, func(e deed) bool { return !w.edit(e) }) && l.Len() == k.length()
	})
	slices.Reverse(w.cells) // the last word about each counts
	slices.SortStableFunc(w.cells, cells.Compare)
	return slices.CompactFunc(w.cells, func(a, b cells.Cell) bool { return cells.Compare(a, b) == 0 }), ok
}

func (w *listWriter) note(place []byte) *cells.Cell {
	w.cells = append(w.cells, cells.Cell{Kind: keyspace.KindList, Name: place})
	return &w.cells[len(w.cells)-1]
}

// put returns the item of an element that is written.
func (w *listWriter) put(place, value []byte) []byte {
	c := w.note(place)
	c.Put(w.at, value)
	return w.item(c)
}

func (w *listWriter) edit(d deed) (ok bool) {
	s := splice{at: int(d.a), n: min(int(d.b), w.l.Len())}
	if d.a == End {
		s.at = w.l.Len() - s.n
	}
	if s.at < 0 || s.n < 0 || s.at+s.n > w.l.Len() {
		return false
	}
	switch {
	case d.kind == didThin:
		w.thin(d.words)
		return true
	case s.n == 1 && len(d.words) == 1:
		s.values = [][]byte{w.put(placeAt(w.l, s.at), d.words[0])}
	default:
		for _, item := range elements(w.l, s.at, s.at+s.n) {
			place, _ := splitItem(item)
			w.note(place)
		}
		if s.values, ok = w.insert(placeAt(w.l, s.at-1), placeAt(w.l, s.at+s.n), d.words); !ok {
			return false
		}
	}
	s.apply(w.l, &w.Keyspace.Limits)
	return true
}

// insert returns the items of new elements between two places.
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

// thin removes the elements at some indexes, which are in order.
func (w *listWriter) thin(indexes [][]byte) {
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

// mostSplices is up to how many a list takes one by one. Each may move half of it.
const mostSplices = 8

// takeElements merges some cells of a list that is shown. False: nothing has changed, and the whole key has to be merged.
func (k *key) takeElements(theirs *cells.Key, m cells.Meeting) (ok bool) {
	if !k.needPlaces(k.length()) {
		return false
	}
	places, list := k.places(), k.value.List()
	own, at := cells.Key{Cells: make([]cells.Cell, len(theirs.Cells))}, make([]int, len(theirs.Cells))
	had := make([]bool, len(at))
	for i, c := range theirs.Cells {
		own.Cells[i] = cells.Cell{Kind: c.Kind, Name: c.Name}
		if at[i], had[i] = search(places, c.Name); had[i] {
			_, mark := splitItem(element(places, at[i]))
			own.Cells[i] = k.cellOf(c.Kind, c.Name, mark, shown{value: element(list, at[i]), there: true})
		}
	}
	own.Merge(theirs, false, m)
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
	if len(ofValues) > mostSplices {
		return false
	}
	k.editPlaces(func(l *keyspace.List) {
		for _, s := range slices.Backward(ofPlaces) {
			s.apply(l, &k.Keyspace.Limits)
		}
	})
	for _, s := range slices.Backward(ofValues) {
		k.showSplice(s)
	}
	return true
}
