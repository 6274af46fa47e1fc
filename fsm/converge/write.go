package converge

import (
	"bytes"
	"slices"

	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/fsm/stamp"
)

// This file prepares local writes for the other regions of an active-active database. Commands
// change the ordinary keyspace, and leave mutation records (deeds) that name the changed elements
// (cells). At the end of the log entry, those elements get a timestamp, which is stored in the
// key's header (head) or in per-element records (marks). Their new state is encoded as one delta
// for each hash slot, which the other regions fetch and merge (merge.go).
//
// An expired key is not always deleted at once, because another region may have extended its
// deadline concurrently. It is hidden instead: its value moves from the keyspace into the metadata,
// either as marks or as one dump (it is then "parked"). Only the region that set the deadline
// deletes it. With DefersExpiry, from feature level 7 on, even that region hides the key first, and
// queues the deletion until the other regions' earlier writes have arrived (expiry.go).
//
// Each region also removes the obsolete metadata of its own writes (tidy), and replicates the
// removal. It does the same for any removed or restored region whose successor it is.

const (
	// LargestPiece is the maximum size of a delta's body. A larger body is omitted, and other
	// regions fetch a copy of the slot instead.
	LargestPiece = 8 << 20

	// minPatchBytes is the length from which a string is replicated as the commands that changed it
	// (a patch), instead of its value. Concurrent patches cannot be merged, and force a copy of the
	// slot. The limit therefore exceeds the size of a HyperLogLog, which regions merge by value.
	minPatchBytes = 16 << 10
)

// Write gives timestamp at to the local changes in deeds, the encoded mutation records of one log
// entry. It returns the body of the delta, or nil if that is too large, and the number of writes.
// If that number is 0, there is no delta.
func (s *Slot) Write(deeds []byte, at stamp.Stamp) (body []byte, writes uint64) {
	var ds slotChanges
	out := &bodyWriter{Writer: cells.Writer{Last: at}}
	EachDeed(deeds, func(db int, name []byte, d Deed) {
		if d.kind == didFlush {
			s.flush(&ds, db)
			out.emptied(db)
			writes++
		} else {
			ds.of(db, name).add(d.mutation)
		}
	})
	for _, d := range ds.all {
		if d.writes == 0 && !d.replaced && len(d.tidy)+len(d.expiredFields)+len(d.deletions) == 0 {
			continue
		}
		k := s.open(d.db, d.name)
		switch k.hideFields(d); {
		case d.writes == 0 && d.expiry != nil && k.hide(d.expiry):
			// The key has only expired. Each region hides it on its own, so nothing is replicated.
		case d.writes == 0 && !d.replaced:
			// No command wrote the key, but queued deletions may be due, or metadata obsolete.
			if len(d.deletions) > 0 && k.deleteQueued(d, at, out) || len(d.tidy) > 0 && k.tidy(d.tidy, out) {
				writes++
			}
		default:
			k.write(d, at, out)
			if writes += d.writes; d.expiry != nil {
				writes++
			}
		}
	}
	if out.tooLarge || len(out.Buf) > LargestPiece {
		return nil, writes
	}
	return out.Buf, writes
}

// flush flags as replaced every key of db that has a header or earlier changes in this log entry.
func (s *Slot) flush(ds *slotChanges, db int) {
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

// hide moves the value of an expired key into the metadata. It returns false if the record has no
// valid dump, in which case the caller deletes the key.
func (k *key) hide(lapse *mutation) bool {
	if k.DefersExpiry && len(lapse.words[0]) > 0 {
		k.park(lapse)
		return true
	}
	value, err := rdb.ParseDump(lapse.words[0], nil)
	if err != nil {
		return false
	}
	if k.value, k.until = &value, lapse.a; !k.hasHead {
		k.fromOrigin()
	}
	all := k.whole()
	k.reload()
	k.storeWhole(all)
	return true
}

// write timestamps the changes to one key, stores its metadata, and adds the key to the delta.
func (k *key) write(d *keyChanges, at stamp.Stamp, out *bodyWriter) {
	// EXPIRE and its relatives replicate only deadlines, so a concurrent removal stays in effect.
	if k.DefersExpiry && d.onlyDeadlines() && k.value != nil && !k.head.is(hidden) {
		k.head.times = k.deadlinesAfter(d, at)
		fields := k.writeCells(d, at)
		k.storeCells(fields)
		k.storeHead()
		out.key(k, &cells.Key{Times: k.head.times, Cells: fields}, false)
		return
	}
	// A write deletes the hidden values of other types. Rewrite the key, because they may have the
	// same names as the changed elements.
	if k.head.is(mixed) && !d.replaced {
		d.replaced, d.touched = true, nil
	}
	if k.value == nil || k.head.is(hidden) {
		d.replaced = true
	}
	k.head.times = k.deadlinesAfter(d, at)
	if !d.replaced && k.patch(d, at, out) {
		return
	}
	// If recorded commands cannot be sent as a patch, send the value that they have produced.
	if len(d.patches) > 0 && (k.shows(keyspace.KindStream) || k.shows(keyspace.KindObject)) {
		d.replaced = true
	} else if len(d.patches) > 0 && k.value != nil {
		*d.touch(k.value.Kind(), nil) = cellChange{kind: k.value.Kind(), put: true}
	}
	var some []cells.Cell
	// List elements are identified by stored positions (list.go). Rewrite the key if the edits
	// cannot be applied to those, or if it is no longer a list.
	if !d.replaced && (len(d.edits) > 0 || k.head.is(positioned) && !k.shows(keyspace.KindList)) {
		ok := false
		if k.shows(keyspace.KindList) {
			some, ok = k.writeList(d, at)
		}
		d.replaced = !ok
	}
	// Below feature level 7 (without DefersExpiry), the region that set a deadline deletes the key
	// as soon as it passes. A change of the deadline then writes all elements again, so that they
	// survive a concurrent expiry in another region.
	renews := d.timed && !k.DefersExpiry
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
			out.stream(k, d.state, acksOf(k.value.Stream(), d.acked))
		}
	}
}

// deadlinesAfter returns the key's deadlines after the changes in d. Any write to a key with a
// deadline sets that deadline again. A write that explicitly removes it, such as PERSIST or a plain
// SET, stores cells.Never, which wins against concurrent deadlines.
func (k *key) deadlinesAfter(d *keyChanges, at stamp.Stamp) cells.Times {
	switch before := k.head.times; {
	case k.value == nil:
		return nil
	case k.until != 0:
		return cells.Times{{At: at, Until: k.until}}
	case d.timed || d.forever:
		return cells.Times{{At: at, Until: cells.Never}}
	case d.replaced || before.Until() != 0:
		return nil
	default:
		return before
	}
}

// patch replicates changes to a stream, object or long string as commands to replay, without
// reading the value. It returns false if the key or its changes do not qualify.
func (k *key) patch(d *keyChanges, at stamp.Stamp, out *bodyWriter) bool {
	if !k.isPatchable() || len(d.touched)+len(d.edits)+len(d.acked) > 0 || !k.hasHead || k.shows(keyspace.KindString) && k.value.StrLen() < minPatchBytes {
		return false
	}
	from := k.head.defaults.At
	if k.head.defaults.At = at; len(d.patches) > 0 {
		k.head.defaults.Made = at
	}
	k.storeHead()
	out.patch(k, from, d.patches)
	return true
}

// isPatchable reports whether the key is a string, stream or object whose elements all have the
// header's timestamps.
func (k *key) isPatchable() bool {
	return (k.shows(keyspace.KindStream) || k.shows(keyspace.KindString) || k.shows(keyspace.KindObject)) &&
		k.head.flags == 0 && len(k.head.stringMark) == 0
}

// writeCells returns the new state of the elements that d changed, sorted.
func (k *key) writeCells(d *keyChanges, at stamp.Stamp) (some []cells.Cell) {
	for _, t := range d.touched {
		c := k.cellOf(t.kind, t.name, k.markOf(t.kind, t.name), t.before)
		now := k.shownCell(t.kind, t.name)
		if !t.put && !t.counted { // Only the deadline changed.
			c = k.cellOf(t.kind, t.name, k.markOf(t.kind, t.name), now)
		}
		if k.DefersExpiry && t.counted && !t.before.exists && k.isExpired(c.Times) {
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

// write applies the change to c, so that c matches now, its state in the keyspace.
func (t *cellChange) write(c *cells.Cell, now shown, at stamp.Stamp) {
	switch {
	case !now.exists:
		c.Clear(at.Life())
		return
	case t.put && !t.counted:
		c.Put(at, now.value)
	case t.put && t.before.exists:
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

// rewrite clears the key's CRDT state and records all visible elements as newly written.
func (k *key) rewrite(d *keyChanges, at stamp.Stamp, out *bodyWriter) {
	all := &cells.Key{Times: k.head.times}
	for _, c := range k.fullCells() {
		if c.Clear(k.Life); !c.Empty() {
			all.Cells = append(all.Cells, c)
		}
	}
	// If the value is too large for a delta and needs no marks, avoid copying its elements.
	if len(all.Cells) == 0 && k.value != nil && k.value.MemUsage() > LargestPiece && !d.counts() {
		k.dropMarks()
		k.head, out.tooLarge = head{defaults: cells.Stamps{At: at, Made: at}, times: all.Times}, true
		k.storeHead()
		return
	}
	slices.SortFunc(all.Cells, cells.Compare)
	written := make([]cells.Cell, 0, k.length())
	k.eachShown(func(name []byte, now shown) {
		c, t := cells.Cell{Kind: k.value.Kind(), Name: name}, cellChange{}
		if c.Kind == keyspace.KindList {
			c.Name, _ = cells.Place(nil, nil, at, len(written)) // Appending cannot fail.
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

func (d *keyChanges) counts() bool {
	for _, t := range d.touched {
		if t.counted {
			return true
		}
	}
	return false
}

// overlay merges two sorted slices of elements. If both have an element, newer wins.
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

// tidy garbage-collects the obsolete metadata that this region is responsible for, and reports
// whether there was any.
func (k *key) tidy(where []mutation, out *bodyWriter) (did bool) {
	if k.value == nil || slices.ContainsFunc(where, func(d mutation) bool { return len(d.words) == 0 }) {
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

// tidyCells is tidy for some elements of a visible or parked key.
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

// tidyCell removes obsolete state from c, if this region is responsible for it, and reports whether
// c changed. That is the deadline of a deleted hash field, and any spent share of a counter: a
// region's sum of increments, all of which a deletion or an overwrite has canceled.
func (s *Slot) tidyCell(c *cells.Cell) bool {
	ends := func(x cells.Share) bool { return x.Spent() && s.isResponsibleFor(x.At) }
	timeless := c.Latest() == 0 && len(c.Times) > 0 && s.isResponsibleFor(c.Times.Longest().At)
	if !timeless && !slices.ContainsFunc(c.Shares, ends) {
		return false
	}
	if c.Shares = slices.DeleteFunc(slices.Clone(c.Shares), ends); timeless {
		c.Times = nil
	}
	return true
}

// tidyWhole is tidyCell for a whole key that is not visible. Without DefersExpiry, it also deletes
// an expired key.
func (s *Slot) tidyWhole(all *cells.Key) (did bool) {
	_, there, _ := all.Shown()
	if len(all.Times) > 0 && s.deletes(all.Times) && (!there || !s.DefersExpiry) {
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
