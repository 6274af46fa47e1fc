package converge

import (
	"slices"

	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/rules"
)

// The body of a piece or a copy is records in the forms of package cells, each with its kind and a database in front. The stamp before the first one is that of
// the piece, or 0.
const (
	someCells  = iota // bytes key, key: these cells of it
	wholeKey          // likewise: it has no others
	patchedKey        // bytes key, the stamp of its one version before, the stamps of the new one, times, commands: words
	emptiedDB         // the database has no keys but those that are named, and these are whole
	streamNews        // behind a record of a stream: bytes state, which may be empty, groups: bytes name, bytes IDs that it is done with
)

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
		w.begin(emptiedDB, db)
	}
}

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
	w.begin(streamNews, k.db)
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
	w.Stamps(k.head.rest)
	w.Times(k.head.times)
	w.Number(len(commands))
	for _, words := range commands {
		w.Number(len(words))
		for _, word := range words {
			w.Bytes(word)
		}
	}
}

// record is one about a key.
type record struct {
	kind, db int
	name     []byte
	cells.Key

	from     stamp.Stamp
	stamps   cells.Stamps
	commands [][][]byte

	state *keyspace.Stream // without entries; nil: there is none
	done  []acks
}

// readStream reads the news of a stream, and reports whether they are such.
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

// Body is what another region says about a slot.
type Body struct {
	records []record
	emptied []int
}

// ParseBody reads that of a piece with a stamp, or with 0 of a copy. It refers to b. allowed says whether a key is one of the slot, and a command, if there is
// one, changes nothing else. False: it is none that a region writes.
func ParseBody(b []byte, at stamp.Stamp, allowed func(db int, key []byte, command [][]byte) bool) (body Body, ok bool) {
	r := cells.NewReader(b)
	for r.Last = at; len(r.Rest) > 0 && !r.Bad; {
		rec := record{kind: int(r.Number()), db: int(r.Number())}
		if rec.kind == emptiedDB {
			body.emptied = append(body.emptied, rec.db)
			continue
		}
		if rec.kind == streamNews {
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
		if !allowed(rec.db, rec.name, nil) || rec.db == keyspace.Aside && slices.ContainsFunc(rec.Cells, func(c cells.Cell) bool { return c.Kind != keyspace.KindString }) {
			return body, false
		}
		body.records = append(body.records, rec)
	}
	return body, !r.Bad
}

// EachKey calls visit for the keys that it names, and reports whether it is about no others.
func (b *Body) EachKey(visit func(db int, key []byte)) bool {
	for i := range b.records {
		visit(b.records[i].db, b.records[i].name)
	}
	return len(b.emptied) == 0
}

// canShow reports whether the values of a record that are new to this region are such as commands take.
func (rec *record) canShow(own stamp.Vector, level rules.Level) bool {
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
