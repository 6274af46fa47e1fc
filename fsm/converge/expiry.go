package converge

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"

	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/wire"
)

// This file expires keys and hash fields in an active-active database, where one region may renew a
// TTL just before it runs out in another. A "cell" is a CRDT element, such as a hash field, and its
// "mark" is the metadata that is stored for it. A key's "head" holds its deadlines and flags, and a
// "mutation" records a local change that the current log entry has made.
//
// From feature level 7 on (Slot.DefersExpiry), EXPIRE and its relatives write only a deadline, so a
// concurrent removal stays in effect. Expiry must then not be a removal itself, or it would delete
// a key that another region has just renewed. A key or hash field therefore expires in two steps:
//
//  1. At the deadline each region hides it, and replicates nothing. A key's value is parked as a
//     dump in the hidden metadata database; a field's value moves into its mark.
//  2. The region that set the deadline queues the deletion. It deletes, as an ordinary removal,
//     once it has received what the other regions wrote before the deadline (see Horizon).
//
// A renewal that arrives between the steps shows the value again, without the elements that were
// removed meanwhile. The replicated records and the merge rules are the same with and without
// DefersExpiry, so regions of both kinds converge.
//
// The alternative is to delete at the deadline and have the renewing region write its values again
// when that deletion arrives. It was rejected because the copy of a slot, which a region fetches if
// it has missed changes, does not tell an expired key from a deleted one: after a long outage it
// would bring back removed elements.

const (
	// clockAllowanceMs is how far the clock of a region may be behind without losing a renewal.
	clockAllowanceMs = 2_000

	// contactAllowanceMs is how long after the last contact a region may still have received writes.
	contactAllowanceMs = 60_000
)

// Horizon is what this region knows about another one. Times are Unix milliseconds.
type Horizon struct {
	Received int64 // all that it wrote before this time has arrived; 0 if unknown
	Contact  int64 // when it was last known to be connected
}

// queued is a deletion in a slot's queue. The queue may be out of date: it is checked against the
// key before anything is deleted.
type queued struct {
	deadline int64
	created  int64 // of the oldest element
}

// awaits reports whether a renewal may still arrive from a region. A region cannot renew what was
// created after it lost contact, which bounds the memory that an outage takes.
func (q queued) awaits(h Horizon) bool {
	return h.Received-clockAllowanceMs < q.deadline && q.created-contactAllowanceMs <= h.Contact
}

func (q queued) encode() []byte {
	return binary.AppendUvarint(binary.AppendUvarint(nil, uint64(q.deadline)), uint64(q.created))
}

func parseQueued(b []byte) queued {
	r := wire.Reader{Rest: b}
	return queued{deadline: int64(r.Number()), created: int64(r.Number())}
}

// nameInQueue returns the queue's name for the key, or for the one hash field that is given.
func (k *key) nameInQueue(field ...[]byte) []byte {
	name := wire.AppendBytes(binary.AppendUvarint(nil, uint64(k.db)), k.name)
	for _, f := range field {
		name = wire.AppendBytes(name, f)
	}
	return name
}

// Deletable calls visit for each queued deletion that no other region can prevent any more, with
// the mutation record that carries it out. It stops when visit returns false, and only reads.
func (s *Slot) Deletable(others []Horizon, visit func(db int, key []byte, d Deed) bool) {
	e := s.find(s.metaKey(queueName, nil))
	if e == nil {
		return
	}
	e.Hash().Each(func(name, text []byte) bool {
		q := parseQueued(text)
		if q.deadline > s.Now || slices.ContainsFunc(others, q.awaits) {
			return true
		}
		r := wire.Reader{Rest: name}
		db, key, d := int(r.Number()), r.Bytes(), mutation{kind: didDeleteExpired, a: q.deadline}
		if len(r.Rest) > 0 {
			d.words = [][]byte{r.Bytes()}
		}
		return visit(db, key, Deed{d})
	})
}

// deletesExpired reports whether a deadline has passed and this region is the one that deletes.
func (s *Slot) deletesExpired(ts cells.Times) bool { return s.isExpired(ts) && s.deletes(ts) }

// hasQueueable reports whether enqueue would queue something.
func (k *key) hasQueueable(some []cells.Cell) bool {
	return k.DefersExpiry && (k.queuesKey() || slices.ContainsFunc(some, func(c cells.Cell) bool { return k.queuesField(&c) }))
}

// queuesKey reports whether the key is hidden and has expired, and this region must delete it.
func (k *key) queuesKey() bool { return k.head.is(hidden) && k.deletesExpired(k.head.times) }

// queuesField is like queuesKey for a hash field.
func (k *key) queuesField(c *cells.Cell) bool {
	return k.deletesExpired(c.Times) && c.Latest() != 0 && !k.shownCell(c.Kind, c.Name).exists
}

// enqueue queues the deletion of the key and of some of its cells, as far as they are hidden and
// this region deletes them. The marks are already stored.
func (k *key) enqueue(some []cells.Cell) {
	if !k.hasQueueable(some) {
		return
	}
	var names, texts [][]byte
	if k.queuesKey() {
		names, texts = append(names, k.nameInQueue()), append(texts, queued{k.head.times.Until(), k.created()}.encode())
	}
	for i := range some {
		if c := &some[i]; k.queuesField(c) {
			names, texts = append(names, k.nameInQueue(c.Name)), append(texts, queued{c.Times.Until(), createdAt(c)}.encode())
		}
	}
	k.editHash(k.metaKey(queueName, nil), func(h *keyspace.Hash) {
		for i := range names {
			h.Set(names[i], texts[i], &k.Keyspace.Limits)
		}
	})
}

// createdAt returns the time of the oldest write in a cell.
func createdAt(c *cells.Cell) int64 {
	oldest := stamp.Stamp(math.MaxUint64)
	for _, v := range c.Versions {
		oldest = min(oldest, v.Made)
	}
	for _, s := range c.Shares {
		oldest = min(oldest, s.From)
	}
	return oldest.Time()
}

// created returns a time that is not later than the oldest write in the key.
func (k *key) created() int64 {
	oldest := int64(math.MaxInt64)
	if k.head.defaults.Made != 0 {
		oldest = k.head.defaults.Made.Time()
	}
	k.eachMark(func(kind keyspace.Kind, name, mark []byte) {
		if len(mark) > 0 {
			c := k.cellOf(kind, name, mark, shown{exists: true})
			oldest = min(oldest, createdAt(&c))
		}
	})
	return oldest
}

// park hides a key that has expired, and so has just left the keyspace. lapse is the record of that
// expiry, with the deadline (a) and a dump of the value (words[0]). The key's marks stay as they
// are.
func (k *key) park(lapse *mutation) {
	if k.until = lapse.a; !k.hasHead {
		k.fromOrigin()
	}
	name := k.metaKey(parkedName, k.field)
	k.drop(name)
	k.Keyspace.AddString(keyspace.Aside, k.Number, name, lapse.words[0])
	k.Changed(name)
	k.head.set(hidden|parked, true)
	k.storeHead()
	k.enqueue(nil)
}

// parkedDump returns the dump of a parked key, or nil.
func (k *key) parkedDump() []byte {
	if !k.head.is(parked) {
		return nil
	}
	if e := k.find(k.metaKey(parkedName, k.field)); e != nil {
		return e.Str(nil)
	}
	return nil
}

// unparked returns a read-only view of the key as it was before it was parked. Merges and copies of
// the slot read the key's elements through it.
func (k *key) unparked() *key {
	if dump := k.parkedDump(); dump != nil {
		if value, err := rdb.ParseDump(dump, nil); err == nil {
			view := *k
			view.value = &value
			view.head.set(hidden|parked, false)
			return &view
		}
	}
	return k
}

// showsExpired reports whether a merge stores a value of this type in the keyspace even if it has
// expired. Clients do not see it there, and ordinary expiry parks it later. Streams need that,
// because their cells do not record what the consumer groups have read, whereas a parked dump does.
func (s *Slot) showsExpired(kind keyspace.Kind) bool {
	return s.DefersExpiry && kind == keyspace.KindStream
}

// unparkFor runs before another region's record is merged into the key. It puts a parked stream
// back into the keyspace (see showsExpired), unless the record deletes it.
func (k *key) unparkFor(rec *record) {
	if !k.head.is(parked) || rec.kind == wholeKey && len(rec.Cells) == 0 || !rdb.IsStreamDump(k.parkedDump()) {
		return
	}
	k.run("RESTORE", number(k.head.times.Until()), bytes.Clone(k.parkedDump()), []byte("REPLACE"), []byte("ABSTTL"))
	if k.value != nil {
		k.drop(k.metaKey(parkedName, k.field))
		k.head.set(hidden|parked, false)
		k.storeHead()
	}
}

// hideFields moves the values of a hash's expired fields into their marks. d has the log entry's
// changes to the key. If the entry has also replaced the key, or the key has values of several
// types (mixed), the fields are removed instead.
func (k *key) hideFields(d *keyChanges) {
	hides := !k.head.is(mixed) && (d.writes == 0 || !d.replaced && k.shows(keyspace.KindHash))
	var some []cells.Cell
	for _, f := range d.expiredFields {
		name := f.words[0]
		switch touched := d.touched[string(markName(keyspace.KindHash, name))]; {
		case touched != nil: // The entry has also written the field, so its final state counts.
			touched.put = true
		case hides:
			some = append(some, k.cellOf(keyspace.KindHash, name, k.markOf(keyspace.KindHash, name), shown{f.words[1], f.a, true}))
		default: // A put of a field that no longer exists is replicated as its removal.
			d.add(Put(keyspace.KindHash, name).mutation)
		}
	}
	if len(some) == 0 {
		return
	}
	k.storeCells(some)
	k.head.set(hidden, k.value == nil)
	k.storeHead()
	k.enqueue(some)
}

// deleteQueued is the second step of expiry. It carries out those of d.deletions, which come from
// Deletable, that are still valid, and reports whether there were any. It writes them to out, the
// delta for the other regions, as a write with timestamp at.
func (k *key) deleteQueued(d *keyChanges, at stamp.Stamp, out *bodyWriter) bool {
	wholly, fields := k.dequeue(d.deletions)
	switch {
	case wholly && k.queuesKey(): // no element is visible, so rewriting the key removes them all
		k.head.times = nil
		k.rewrite(d, at, out)
	case len(fields) == 0 || k.head.is(parked):
		return false
	case k.head.is(mixed): // as any write, this drops the type that is not shown
		k.head.times = k.deadlinesAfter(d, at)
		k.rewrite(d, at, out)
	case k.value == nil: // no field is visible, so the key's deadlines may be obsolete too
		all := k.whole()
		all.Cells = overlay(all.Cells, fields)
		k.tidyWhole(all)
		out.key(k, all, true)
		k.storeWhole(all)
	default:
		k.storeCells(fields)
		k.storeHead()
		out.key(k, &cells.Key{Times: k.head.times, Cells: fields}, false)
	}
	return true
}

// dequeue takes deletions out of the queue. It reports whether the key's own is among them, and
// returns the hash fields that are still to be deleted, cleared and in order.
func (k *key) dequeue(settled []mutation) (wholly bool, fields []cells.Cell) {
	queue := k.metaKey(queueName, nil)
	var names [][]byte
	for _, d := range settled {
		name := k.nameInQueue(d.words...)
		if parseQueued(k.lookUp(queue, name)).deadline != d.a { // it was queued again since
			continue
		}
		if names = append(names, name); len(d.words) == 0 {
			wholly = k.head.times.Until() == d.a
		} else if c := k.cell(keyspace.KindHash, d.words[0]); c.Times.Until() == d.a && k.queuesField(&c) {
			c.Clear(k.Life)
			fields = append(fields, c)
		}
	}
	k.editHash(queue, func(h *keyspace.Hash) {
		for _, name := range names {
			h.Delete(name)
		}
	})
	slices.SortFunc(fields, cells.Compare)
	return wholly, slices.CompactFunc(fields, func(a, b cells.Cell) bool { return cells.Compare(a, b) == 0 })
}
