package converge

import (
	"bytes"
	"slices"

	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/planted"
)

const (
	// LargestPiece is the size above which a piece has no body, and who needs it gets a copy of the slot.
	LargestPiece = 8 << 20

	// patchesFrom is the length from which on a string travels as the commands that have changed it. HyperLogLogs are shorter: where two regions have changed the
	// same string, commands need a copy of the slot.
	patchesFrom = 16 << 10
)

// Write gives a stamp to what the deeds of an entry have touched. It returns the body of the piece, nil if that would be too large, and how many writes it has.
// Without any there is no piece.
func (s *Slot) Write(deeds []byte, at stamp.Stamp) (body []byte, writes uint64) {
	var ds drafts
	out := &bodyWriter{Writer: cells.Writer{Last: at}}
	EachDeed(deeds, func(db int, name []byte, d Deed) {
		if d.kind == didFlush {
			s.flush(&ds, db)
			out.emptied(db)
			writes++
		} else {
			ds.of(db, name).add(d.deed)
		}
	})
	for _, d := range ds.all {
		if d.writes == 0 && !d.replaced && len(d.tidy)+len(d.expiredFields)+len(d.settled) == 0 {
			continue
		}
		k := s.open(d.db, d.name)
		switch k.hideFields(d); {
		case d.writes == 0 && d.lapse != nil && k.hide(d.lapse):
		case d.writes == 0 && !d.replaced:
			if len(d.settled) > 0 && k.settle(d, at, out) || len(d.tidy) > 0 && k.tidy(d.tidy, out) {
				writes++
			}
		default:
			k.write(d, at, out)
			if writes += d.writes; d.lapse != nil {
				writes++
			}
		}
	}
	if out.tooLarge || len(out.Buf) > LargestPiece {
		return nil, writes
	}
	return out.Buf, writes
}

// flush has all keys of a database replaced that have a head or a draft.
func (s *Slot) flush(ds *drafts, db int) {
	s.eachHead(func(its int, name []byte, _ *head) {
		if its == db {
			ds.of(db, bytes.Clone(name))
		}
	})
	for _, d := range ds.all {
		if d.db == db {
			d.replace(false)
		}
	}
}

// hide keeps the values of a key whose time is over, unless this region deletes it.
func (k *key) hide(lapse *deed) bool {
	if k.DefersExpiry && len(lapse.words[0]) > 0 {
		k.park(lapse)
		return true
	}
	value, err := rdb.ParseDump(lapse.words[0], nil)
	if err != nil {
		return false
	}
	if k.value, k.until = &value, lapse.a; !k.known {
		k.fromOrigin()
	}
	all := k.whole()
	k.look()
	k.storeWhole(all)
	return true
}

// write stamps what was done to a key, and adds that to a piece.
func (k *key) write(d *draft, at stamp.Stamp, out *bodyWriter) {
	if k.DefersExpiry && d.onlyDeadlines() && k.value != nil && !k.head.is(hidden) {
		k.head.times = k.timesBehind(d, at)
		fields := k.writeCells(d, at)
		k.storeCells(fields)
		k.storeHead()
		out.key(k, &cells.Key{Times: k.head.times, Cells: fields}, false)
		return
	}
	if k.head.is(mixed) && !d.replaced { // what wasn't shown is overwritten, and may have the names of what was
		d.replaced, d.touched = true, nil
	}
	if k.value == nil || k.head.is(hidden) {
		d.replaced = true
	}
	k.head.times = k.timesBehind(d, at)
	if !d.replaced && k.patch(d, at, out) {
		return
	}
	if len(d.patches) > 0 && (k.shows(keyspace.KindStream) || k.shows(keyspace.KindObject)) {
		d.replaced = true
	} else if len(d.patches) > 0 && k.value != nil {
		*d.touch(k.value.Kind(), nil) = touch{kind: k.value.Kind(), put: true}
	}
	var some []cells.Cell
	if !d.replaced && (len(d.edits) > 0 || k.head.is(placed) && !k.shows(keyspace.KindList)) {
		ok := false
		if k.shows(keyspace.KindList) {
			some, ok = k.writeList(d, at)
		}
		d.replaced = !ok
	}
	renews := d.timed && !k.DefersExpiry && !planted.On(planted.ExpireLeavesValues)
	switch {
	case d.replaced:
		k.rewrite(d, at, out)
	case renews || !k.shows(keyspace.KindList) && len(d.touched) >= k.length():
		all := k.whole()
		all.Cells = overlay(all.Cells, k.writeCells(d, at))
		for i := 0; renews && i < len(all.Cells); i++ {
			all.Cells[i].Renew(at)
		}
		out.key(k, all, true)
		k.storeWhole(all)
	default:
		others := k.writeCells(d, at)
		k.storeCells(others)
		k.storeHead()
		out.key(k, &cells.Key{Times: k.head.times, Cells: overlay(others, some)}, false)
		if k.shows(keyspace.KindStream) {
			out.stream(k, d.state, acksOf(k.value.Stream(), d.reads))
		}
	}
}

// timesBehind returns the times that a key has behind a write.
func (k *key) timesBehind(d *draft, at stamp.Stamp) cells.Times {
	switch before := k.head.times; {
	case k.value == nil:
		return nil
	case k.until != 0 && !d.timed && !d.replaced && planted.On(planted.WriteLeavesTime):
		return before
	case k.until != 0:
		return cells.Times{{At: at, Until: k.until}}
	case d.timed || d.forever && !planted.On(planted.SetSaysNoTime):
		return cells.Times{{At: at, Until: cells.Never}}
	case d.replaced || before.Until() != 0:
		return nil
	default:
		return before
	}
}

// patch stamps a stream, an object or a long string that only commands have changed which can run elsewhere, without a look at its value. False: it is no such.
func (k *key) patch(d *draft, at stamp.Stamp, out *bodyWriter) bool {
	if !k.isPatchable() || len(d.touched)+len(d.edits)+len(d.reads) > 0 || !k.known || k.shows(keyspace.KindString) && k.value.StrLen() < patchesFrom {
		return false
	}
	from := k.head.rest.At
	if k.head.rest.At = at; len(d.patches) > 0 {
		k.head.rest.Made = at
	}
	k.storeHead()
	out.patch(k, from, d.patches)
	return true
}

// isPatchable reports whether the key is a string, stream or object, all of which has the stamps of its head.
func (k *key) isPatchable() bool {
	return (k.shows(keyspace.KindStream) || k.shows(keyspace.KindString) || k.shows(keyspace.KindObject)) &&
		k.head.flags == 0 && len(k.head.text) == 0
}

// writeCells returns the cells that a draft has touched, in their order.
func (k *key) writeCells(d *draft, at stamp.Stamp) (some []cells.Cell) {
	for _, t := range d.touched {
		c := k.cellOf(t.kind, t.name, k.markOf(t.kind, t.name), t.before)
		now := k.shownCell(t.kind, t.name)
		if !t.put && !t.counted { // it has the value that it had
			c = k.cellOf(t.kind, t.name, k.markOf(t.kind, t.name), now)
		}
		if k.DefersExpiry && t.counted && !t.before.there && k.isOver(c.Times) {
			t.put = true // the count starts from zero, not from the hidden value
		}
		if t.write(&c, now, at); t.newTimes && !k.DefersExpiry {
			c.Renew(at)
		}
		some = append(some, c)
	}
	slices.SortFunc(some, cells.Compare)
	return some
}

// write has a cell show what the keyspace has.
func (t *touch) write(c *cells.Cell, now shown, at stamp.Stamp) {
	switch {
	case !now.there:
		c.Clear(at.Life())
		return
	case t.put && !t.counted:
		c.Put(at, now.value)
	case t.put && t.before.there:
		c.Put(at, t.before.value)
	case t.put:
		c.Clear(at.Life())
	}
	if t.counted {
		c.Count(at, now.value)
	}
	switch {
	case now.until != 0:
		c.Times = cells.Times{{At: at, Until: now.until}}
	case t.newTimes:
		c.Times = cells.Times{{At: at, Until: cells.Never}}
	case c.Times.Until() != 0:
		c.Times = nil
	}
}

// rewrite takes away all that the key had, and writes all that it shows.
func (k *key) rewrite(d *draft, at stamp.Stamp, out *bodyWriter) {
	all := &cells.Key{Times: k.head.times}
	for _, c := range k.fullCells() {
		if c.Clear(k.Life); !c.Empty() {
			all.Cells = append(all.Cells, c)
		}
	}
	if len(all.Cells) == 0 && k.value != nil && k.value.MemUsage() > LargestPiece && !d.counts() { // nothing need be copied
		k.dropMarks()
		k.head, out.tooLarge = head{rest: cells.Stamps{At: at, Made: at}, times: all.Times}, true
		k.storeHead()
		return
	}
	slices.SortFunc(all.Cells, cells.Compare)
	written := make([]cells.Cell, 0, k.length())
	k.eachShown(func(name []byte, now shown) {
		c, t := cells.Cell{Kind: k.value.Kind(), Name: name}, touch{}
		if c.Kind == keyspace.KindList {
			c.Name, _ = cells.Place(nil, nil, at, len(written)) // at the end there is room
		} else if len(d.touched) > 0 && d.touched[string(markName(c.Kind, name))] != nil {
			t = *d.touched[string(markName(c.Kind, name))]
		}
		if i, left := slices.BinarySearchFunc(all.Cells, c, cells.Compare); left {
			c = all.Cells[i]
		}
		t.put = true
		if t.write(&c, now, at); t.newTimes && !k.DefersExpiry {
			c.Renew(at)
		}
		written = append(written, c)
	})
	slices.SortFunc(written, cells.Compare)
	all.Cells = overlay(all.Cells, written)
	out.key(k, all, true)
	k.storeWhole(all)
}

func (d *draft) counts() bool {
	for _, t := range d.touched {
		if t.counted {
			return true
		}
	}
	return false
}

// overlay returns the cells of both, and where both have one the newer. All are in order.
func overlay(older, newer []cells.Cell) []cells.Cell {
	if len(older) == 0 {
		return newer
	}
	all := make([]cells.Cell, 0, len(older)+len(newer))
	for _, c := range newer {
		i, both := slices.BinarySearchFunc(older, c, cells.Compare)
		if all, older = append(append(all, older[:i]...), c), older[i:]; both {
			older = older[1:]
		}
	}
	return append(all, older...)
}

// tidy ends what this region looks after, and nobody needs any more. It reports whether there was something.
func (k *key) tidy(where []deed, out *bodyWriter) (did bool) {
	if k.value == nil || slices.ContainsFunc(where, func(d deed) bool { return len(d.words) == 0 }) {
		all := &cells.Key{Times: k.head.times, Cells: k.fullCells()}
		slices.SortFunc(all.Cells, cells.Compare)
		if k.enqueue(all.Cells); k.value != nil || k.head.is(parked) {
			return k.tidyCells(all.Cells, out)
		}
		if did = k.tidyWhole(all); did {
			out.key(k, all, true)
			k.storeWhole(all)
		}
		return did
	}
	var some []cells.Cell
	for _, d := range where {
		for _, name := range d.words {
			some = append(some, k.cellOf(keyspace.Kind(d.a), name, k.markOf(keyspace.Kind(d.a), name), shown{}))
		}
	}
	slices.SortFunc(some, cells.Compare)
	return k.tidyCells(slices.CompactFunc(some, func(a, b cells.Cell) bool { return cells.Compare(a, b) == 0 }), out)
}

// tidyCells is tidy for some cells of a key that is shown or parked.
func (k *key) tidyCells(some []cells.Cell, out *bodyWriter) bool {
	var tidied []cells.Cell
	for i := range some {
		if k.tidyCell(&some[i]) {
			tidied = append(tidied, some[i])
		}
	}
	if len(tidied) == 0 {
		return false
	}
	k.storeCells(tidied)
	k.storeHead()
	out.key(k, &cells.Key{Times: k.head.times, Cells: tidied}, false)
	return true
}

// tidyCell ends shares that were all taken away, and a time without a field. It reports whether there were any.
func (s *Slot) tidyCell(c *cells.Cell) bool {
	ends := func(x cells.Share) bool { return x.Spent() && s.looksAfter(x.At) }
	timeless := c.Latest() == 0 && len(c.Times) > 0 && s.looksAfter(c.Times.Longest().At)
	if !timeless && !slices.ContainsFunc(c.Shares, ends) {
		return false
	}
	if c.Shares = slices.DeleteFunc(slices.Clone(c.Shares), ends); timeless {
		c.Times = nil
	}
	return true
}

// tidyWhole is tidyCell for a key that isn't shown. Without DefersExpiry it also deletes an expired key.
func (s *Slot) tidyWhole(all *cells.Key) (did bool) {
	_, there, _ := all.Shown()
	if len(all.Times) > 0 && s.deletes(all.Times) && (there && !s.DefersExpiry || !there && !planted.On(planted.TimeWithoutKeyStays)) {
		all.Times, did = nil, true
		for i := range all.Cells {
			all.Cells[i].Clear(s.Life)
		}
	}
	for i := range all.Cells {
		did = s.tidyCell(&all.Cells[i]) || did
	}
	return did
}
