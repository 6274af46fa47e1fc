package converge

import (
	"encoding/binary"

	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/wire"
)

// deedKind is how a deed begins. A deed says what a command has touched, and only what can't be seen afterwards: values are looked up at the end of the entry. So
// deeds can be undone by forgetting them, and those of a key that was lent go back with it. Each is
//
//	kind, database, bytes key, two varints, words: bytes
type deedKind uint8

const (
	didReplace deedKind = iota // all of the key
	didPut                     // a: a type; words: cells that were written or removed
	didCount                   // a: a type; words: a cell and, if it was there, its value before
	didTime                    // the key has another time, or none
	didTimeOf                  // words: fields that have
	didLapse                   // its time, a, is over; words: its dump, if it may have to be hidden
	didFlush                   // the database was emptied
	didSee                     // a: the length of a list before a command, which may do nothing
	didSplice                  // a, b: words stand in the place of b elements from index a on
	didThin                    // words: the indexes of elements that were removed
	didPatch                   // words: a command that has changed a string, stream or object
	didRead                    // words: a group of a stream, and the cells of entries that it is done with; none: the stream's counters were set
	didTidy                    // nothing has happened, but there may be something to end
	didExpire                  // a: a deadline that has passed; words: a hash field and its value
	didSettle                  // a: the deadline of a queued deletion; words: its hash field, if any
	deedKinds
)

// End is the index for Splice of the last elements, or behind them.
const End = -1

type deed struct {
	kind  deedKind
	db    int
	key   []byte
	a, b  int64
	words [][]byte
}

// Deed is what a command has done to a key. It refers to what it was made of.
type Deed struct{ deed }

// Replace says that a key is gone, or has a value that has nothing to do with the one before.
func Replace() Deed { return Deed{deed{kind: didReplace}} }

// Put says that cells of a type were written or removed. A string's has no name.
func Put(kind keyspace.Kind, names ...[]byte) Deed {
	return Deed{deed{kind: didPut, a: int64(kind), words: names}}
}

// Count says that a number was added to a cell, which had a value before if there is set.
func Count(kind keyspace.Kind, name, before []byte, there bool) Deed {
	d := deed{kind: didCount, a: int64(kind), words: [][]byte{name, before}}
	if !there {
		d.words = d.words[:1]
	}
	return Deed{d}
}

// Time says that the key expires at another time, or not any more.
func Time() Deed { return Deed{deed{kind: didTime}} }

// TimeOf says so of fields.
func TimeOf(fields ...[]byte) Deed { return Deed{deed{kind: didTimeOf, words: fields}} }

// Lapse says that the time of a key is over, and it is gone. Without its dump it is deleted for all regions.
func Lapse(until int64, dump []byte) Deed {
	return Deed{deed{kind: didLapse, a: until, words: [][]byte{dump}}}
}

// FieldLapse records that a hash field has expired and left the keyspace. It is hidden, not removed.
func FieldLapse(until int64, field, value []byte) Deed {
	return Deed{deed{kind: didExpire, a: until, words: [][]byte{field, value}}}
}

// Flush says that a slot has no keys any more in a database.
func Flush() Deed { return Deed{deed{kind: didFlush}} }

// See says how long a list is before a command.
func See(length int) Deed { return Deed{deed{kind: didSee, a: int64(length)}} }

// Splice says that values stand in the place of up to n elements of a list, from an index on. One in the place of one keeps that place.
func Splice(at, n int, values ...[]byte) Deed {
	return Deed{deed{kind: didSplice, a: int64(at), b: int64(n), words: values}}
}

// Remove says that the elements at some indexes were removed from a list. These are in order.
func Remove(indexes []int) Deed {
	if len(indexes) == 1 {
		return Splice(indexes[0], 1)
	}
	d := deed{kind: didThin, words: make([][]byte, len(indexes))}
	for i, index := range indexes {
		d.words[i] = binary.AppendUvarint(nil, uint64(index))
	}
	return Deed{d}
}

func indexOf(word []byte) int {
	n, _ := binary.Uvarint(word)
	return int(n)
}

// Patch says that a command has changed a string, stream or object, and would do the same to the same value elsewhere.
func Patch(args [][]byte) Deed { return Deed{deed{kind: didPatch, words: args}} }

// Done says that a group of a stream is done with an entry.
func Done(group []byte, id keyspace.StreamID) Deed {
	return Deed{deed{kind: didRead, words: [][]byte{group, cells.EntryName(id)}}}
}

// Recount says that the last ID or the counters of a stream were set.
func Recount() Deed { return Deed{deed{kind: didRead}} }

// Tidy has what is left of a key ended, as far as this region looks after it. With cells of a type only these are looked at.
func Tidy(kind keyspace.Kind, names ...[]byte) Deed {
	return Deed{deed{kind: didTidy, a: int64(kind), words: names}}
}

// Append appends the deed for a key.
func (d Deed) Append(dst []byte, db int, key []byte) []byte {
	dst = wire.AppendBytes(binary.AppendUvarint(append(dst, byte(d.kind)), uint64(db)), key)
	dst = binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(dst, uint64(d.a)), uint64(d.b)), uint64(len(d.words)))
	for _, w := range d.words {
		dst = wire.AppendBytes(dst, w)
	}
	return dst
}

// Writes reports whether a command has changed the key, and not its time alone.
func (d Deed) Writes() bool {
	return d.kind != didLapse && d.kind != didSee && d.kind != didTidy && d.kind != didExpire && d.kind != didSettle
}

// EachDeed calls visit for what Append has written, as far as it is that.
func EachDeed(text []byte, visit func(db int, key []byte, d Deed)) {
	for r := (wire.Reader{Rest: text}); len(r.Rest) > 0; {
		d := deed{kind: deedKind(r.Byte()), db: int(r.Number()), key: r.Bytes(), a: int64(r.Number()), b: int64(r.Number())}
		d.words = make([][]byte, r.Count())
		for i := range d.words {
			d.words[i] = r.Bytes()
		}
		if r.Bad || d.kind >= deedKinds || len(d.words) == 0 && (d.kind == didCount || d.kind == didLapse) || d.kind == didExpire && len(d.words) != 2 {
			return
		}
		visit(d.db, d.key, Deed{d})
	}
}

// touch is what the deeds of an entry have done to a cell.
type touch struct {
	kind                   keyspace.Kind
	name                   []byte
	put, counted, newTimes bool
	before                 shown // the first count since the last put
}

// draft is what they have done to a key.
type draft struct {
	db     int
	name   []byte
	writes uint64

	replaced, forever bool // all that is shown is new; it has said that there is no time
	timed             bool
	touched           map[string]*touch // by markName
	length            int               // of a list, before the first edit
	edits             []deed
	patches           [][][]byte
	reads             []deed
	state             bool // of a stream has to travel

	lapse *deed
	tidy  []deed

	expiredFields, settled []deed // see expiry.go
}

// onlyDeadlines reports whether nothing has changed but the deadlines of the key or its fields.
func (d *draft) onlyDeadlines() bool {
	for _, t := range d.touched {
		if t.put || t.counted {
			return false
		}
	}
	return (d.timed || len(d.touched) > 0) && !d.replaced && len(d.edits)+len(d.patches)+len(d.reads) == 0
}

func (d *draft) touch(kind keyspace.Kind, name []byte) *touch {
	if d.touched == nil {
		d.touched = map[string]*touch{}
	}
	t := d.touched[string(markName(kind, name))]
	if t == nil {
		t = &touch{kind: kind, name: name}
		d.touched[string(markName(kind, name))] = t
	}
	return t
}

// replace forgets what was done before.
func (d *draft) replace(forever bool) {
	*d = draft{db: d.db, name: d.name, writes: d.writes, replaced: true, forever: forever, expiredFields: d.expiredFields}
}

func (d *draft) add(one deed) {
	if (Deed{one}).Writes() {
		d.writes++
	}
	switch kind := keyspace.Kind(one.a); one.kind {
	case didReplace:
		d.replace(true)
	case didLapse:
		d.replace(false)
		d.lapse = &one
	case didPut:
		for _, name := range one.words {
			*d.touch(kind, name) = touch{kind: kind, name: name, put: true}
			if _, group := cells.GroupOf(name); group && kind == keyspace.KindStream {
				d.state = true
			}
		}
	case didCount:
		if t := d.touch(kind, one.words[0]); !t.counted {
			t.counted, t.before = true, shown{value: one.words[len(one.words)-1], there: len(one.words) > 1}
		}
	case didTime:
		d.timed = true
	case didTimeOf:
		for _, name := range one.words {
			d.touch(keyspace.KindHash, name).newTimes = true
		}
	case didSee:
		if len(d.edits) == 0 {
			d.length = int(one.a)
		}
	case didSplice, didThin:
		d.edits = append(d.edits, one)
	case didPatch:
		d.patches = append(d.patches, one.words)
	case didRead:
		d.reads, d.state = append(d.reads, one), d.state || len(one.words) == 0
	case didTidy:
		d.tidy = append(d.tidy, one)
	case didExpire:
		d.expiredFields = append(d.expiredFields, one)
	case didSettle:
		d.settled = append(d.settled, one)
	}
}

// drafts are those of a slot, in the order in which their keys were first named.
type drafts struct {
	all     []*draft
	byField map[string]*draft // once there are many
}

func (ds *drafts) of(db int, name []byte) *draft {
	const few = 4
	if ds.byField == nil {
		for _, d := range ds.all {
			if d.db == db && string(d.name) == string(name) {
				return d
			}
		}
	} else if d := ds.byField[string(fieldOf(db, name))]; d != nil {
		return d
	}
	d := &draft{db: db, name: name}
	if ds.all = append(ds.all, d); len(ds.all) > few {
		if ds.byField == nil {
			ds.byField = map[string]*draft{}
		}
		for _, other := range ds.all[len(ds.byField):] {
			ds.byField[string(fieldOf(other.db, other.name))] = other
		}
	}
	return d
}
