package converge

import (
	"slices"

	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/rules"
)

// This file encodes what the regions of an active-active database send each other: a delta, with
// one log entry's changes to a hash slot, or a copy of the whole slot for a region that has missed
// deltas. Both carry CRDT elements ("cells") with their timestamps, which the receiver merges.

// The body of a delta or slot copy is a sequence of records, encoded with cells.Writer. Each starts
// with one of these kinds and a database number. The first timestamp is encoded relative to that of
// the delta, or to 0 in a copy.
const (
	// someCells has a key name and a cells.Key with some of the key's elements.
	someCells = iota
	// wholeKey has a key name and a cells.Key with all of the key's elements.
	wholeKey
	// patchedKey has a key name, the timestamp of the base version, the timestamps of the new
	// version, the deadlines, and the commands that turn the base version into the new one.
	patchedKey
	// flushedDB means that the body has all remaining keys of this slot and database, each in full.
	flushedDB
	// streamUpdate follows the record of a stream. It has the stream's state (see stream.go), which
	// may be empty, and a list of consumer group names, each with acknowledged IDs.
	streamUpdate
)

// bodyWriter encodes a body.
type bodyWriter struct {
	cells.Writer
	tooLarge bool
	flushed  []int
}

func (w *bodyWriter) begin(kind, db int) {
	w.Number(kind)
	w.Number(db)
}

func (w *bodyWriter) emptied(db int) {
	if !slices.Contains(w.flushed, db) {
		w.flushed = append(w.flushed, db)
		w.begin(flushedDB, db)
	}
}

// key appends the record of a key, with some or, if whole is set, all of its elements. It omits an
// empty key of a flushed database, because the flushedDB record implies its deletion.
func (w *bodyWriter) key(k *key, some *cells.Key, whole bool) {
	kind := someCells
	if whole {
		kind = wholeKey
	}
	if slices.Contains(w.flushed, k.db) && len(some.Times) == 0 && !slices.ContainsFunc(some.Cells, func(c cells.Cell) bool { return !c.Empty() }) {
		return
	}
	w.begin(kind, k.db)
	w.Bytes(k.name)
	if w.Key(some, whole); whole && k.shows(keyspace.KindStream) {
		w.stream(k, true, nil)
	}
}

func (w *bodyWriter) stream(k *key, withState bool, done []acks) {
	if !withState && len(done) == 0 {
		return
	}
	var state []byte
	if withState {
		state = dumpOf(k.value.Stream().Bare())
	}
	w.begin(streamUpdate, k.db)
	w.Bytes(state)
	w.Number(len(done))
	for _, a := range done {
		w.Bytes(a.group)
		w.Number(len(a.ids) * cells.IDBytes)
		for _, id := range a.ids {
			w.Buf = cells.AppendID(w.Buf, id)
		}
	}
}

func (w *bodyWriter) patch(k *key, from stamp.Stamp, commands [][][]byte) {
	w.begin(patchedKey, k.db)
	w.Bytes(k.name)
	w.Stamp(from)
	w.Stamps(k.head.defaults)
	w.Times(k.head.times)
	w.Number(len(commands))
	for _, words := range commands {
		w.Number(len(words))
		for _, word := range words {
			w.Bytes(word)
		}
	}
}

// record is the decoded record of one key, including its streamUpdate.
type record struct {
	kind, db int
	name     []byte
	cells.Key

	from     stamp.Stamp
	stamps   cells.Stamps
	commands [][][]byte

	state *keyspace.Stream // The stream without entries, or nil.
	done  []acks
}

// readStream decodes a streamUpdate. It returns false if the state is invalid.
func (rec *record) readStream(r *cells.Reader) bool {
	if state := r.Bytes(); len(state) > 0 {
		value, err := rdb.ParseDump(state, nil)
		if err != nil || value.Kind() != keyspace.KindStream || value.Stream().Nodes() > 0 {
			return false
		}
		rec.state = value.Stream()
	}
	for n := r.Count(); n > 0 && !r.Bad; n-- {
		a := acks{group: r.Bytes()}
		for ids := r.Bytes(); len(ids) >= cells.IDBytes; ids = ids[cells.IDBytes:] {
			a.ids = append(a.ids, cells.ReadID(ids))
		}
		rec.done = append(rec.done, a)
	}
	return true
}

// Body is a decoded delta or slot copy from another region.
type Body struct {
	records []record
	emptied []int
}

// ParseBody decodes the body of a delta with timestamp at, or of a slot copy if at is 0. It returns
// false if the body is invalid. The result aliases b.
//
// allowed must report whether key belongs to the slot and command, unless nil, changes only that
// key.
func ParseBody(b []byte, at stamp.Stamp, allowed func(db int, key []byte, command [][]byte) bool) (body Body, ok bool) {
	r := cells.NewReader(b)
	for r.Last = at; len(r.Rest) > 0 && !r.Bad; {
		rec := record{kind: int(r.Number()), db: int(r.Number())}
		if rec.kind == flushedDB {
			body.emptied = append(body.emptied, rec.db)
			continue
		}
		if rec.kind == streamUpdate {
			if len(body.records) == 0 || !body.records[len(body.records)-1].readStream(&r) {
				return body, false
			}
			continue
		}
		switch rec.name = r.Bytes(); rec.kind {
		case someCells, wholeKey:
			rec.Key = r.Key()
		case patchedKey:
			rec.from, rec.stamps, rec.Times = r.Stamp(), r.Stamps(), r.Times()
			for n := r.Count(); n > 0 && !r.Bad; n-- {
				words := make([][]byte, r.Count())
				for i := range words {
					words[i] = r.Bytes()
				}
				if rec.commands = append(rec.commands, words); len(words) == 0 || !allowed(rec.db, rec.name, words) {
					return body, false
				}
			}
		default:
			return body, false
		}
		// Of the hidden metadata database (Aside), regions exchange only strings, such as the
		// replies that ONCE keeps for retries.
		if !allowed(rec.db, rec.name, nil) || rec.db == keyspace.Aside && slices.ContainsFunc(rec.Cells, func(c cells.Cell) bool { return c.Kind != keyspace.KindString }) {
			return body, false
		}
		body.records = append(body.records, rec)
	}
	return body, !r.Bad
}

// EachKey calls visit for each key in the body. It returns false if the body contains a flush,
// which also affects other keys.
func (b *Body) EachKey(visit func(db int, key []byte)) bool {
	for i := range b.records {
		visit(b.records[i].db, b.records[i].name)
	}
	return len(b.emptied) == 0
}

// isApplicable reports whether the record's values that are new to this region are valid for the
// commands that will store them. own is the version vector of the writes that the region has seen.
// All records of a body are checked before any is merged, so that an invalid one changes nothing.
func (rec *record) isApplicable(own stamp.Vector, level rules.Level) bool {
	for i := range rec.Cells {
		c := &rec.Cells[i]
		for _, v := range c.Versions {
			switch {
			case own.Has(v.At):
			case c.Kind == keyspace.KindZSet && !cells.IsScore(v.Value):
				return false
			case c.Kind == keyspace.KindObject:
				if t, needed := typeOfDump(v.Value); t == nil || !level.Has(needed) {
					return false
				}
			case c.Kind == keyspace.KindStream:
				if _, entry := cells.EntryOf(c.Name); entry && pairsOf(v.Value) == nil {
					return false
				}
			}
		}
	}
	return true
}

// typeOfDump returns the registered type of the object in a payload, or nil if it is invalid.
// It also returns the feature level that the object needs.
func typeOfDump(dump []byte) (*keyspace.ObjectType, rules.Level) {
	v, err := rdb.ParseDump(dump, nil)
	if err != nil || v.Kind() != keyspace.KindObject {
		return nil, 0
	}
	return keyspace.ObjectTypeByID(v.ObjectType().ID), rules.Level(v.Level())
}
