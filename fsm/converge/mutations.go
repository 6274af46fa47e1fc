package converge

import (
	"encoding/binary"

	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/wire"
)

// In an active-active database, commands change the ordinary keyspace and leave mutation records. A
// record names the changed elements: the parts of a key that regions merge separately, such as hash
// fields or set members. At the end of a log entry, these elements get timestamps, and are encoded
// for the other regions. This file defines the records, and summarizes them by key.
//
// Expiry has its own records, because another region may have renewed a deadline (the time of
// expiry) just before it passed. An expired key or hash field is therefore usually only hidden at
// first: it leaves the keyspace, but its value is kept in the metadata. One region queues the
// deletion, and carries it out with didDeleteExpired once no renewal can arrive. See expiry.go.

// mutationKind is the type of a mutation record. A record names what a command changed, and holds
// only what cannot be read from the keyspace at the end of the log entry. A rollback can therefore
// simply discard records, and a cross-shard transaction sends them with the key's write-back.
//
// A record is encoded as its kind, database, key, two uvarints (a and b), and a list of byte
// strings (words). The comments below give their meaning for each kind.
type mutationKind uint8

const (
	didReplace          mutationKind = iota // the whole key was replaced or deleted
	didPut                                  // a: type; words: elements written or removed
	didCount                                // a: type; words: element, old value if any
	didSetDeadline                          // the key's deadline was set or removed
	didSetFieldDeadline                     // words: hash fields with a changed deadline
	didExpireKey                            // a: deadline; words: dump, if it is to be hidden
	didFlush                                // the database was flushed
	didObserveLength                        // a: list length before a command
	didSplice                               // words replace b list elements from index a
	didRemove                               // words: indexes of removed list elements
	didPatch                                // words: a command that other regions can replay
	didAck                                  // words: consumer group, entries; empty for Recount
	didTidy                                 // no change, but metadata may be obsolete
	didExpireField                          // a: deadline; words: hash field, value
	didDeleteExpired                        // a: queued deadline; words: hash field, if any
	mutationKinds
)

// End is the index that makes Splice work on the tail of the list.
const End = -1

type mutation struct {
	kind  mutationKind
	db    int
	key   []byte
	a, b  int64
	words [][]byte
}

// Deed is a mutation record: it describes a command's change to a key. It aliases the arguments of
// its constructor.
type Deed struct{ mutation }

// Replace records that a key was deleted or overwritten as a whole.
func Replace() Deed { return Deed{mutation{kind: didReplace}} }

// Put records that the named elements were written or removed. A string's element has an empty
// name.
func Put(kind keyspace.Kind, names ...[]byte) Deed {
	return Deed{mutation{kind: didPut, a: int64(kind), words: names}}
}

// Count records an increment of an element. If there is true, before is its previous value.
func Count(kind keyspace.Kind, name, before []byte, there bool) Deed {
	d := mutation{kind: didCount, a: int64(kind), words: [][]byte{name, before}}
	if !there {
		d.words = d.words[:1]
	}
	return Deed{d}
}

// Time records that the key's deadline was set or removed.
func Time() Deed { return Deed{mutation{kind: didSetDeadline}} }

// TimeOf records that the deadlines of hash fields were set or removed.
func TimeOf(fields ...[]byte) Deed { return Deed{mutation{kind: didSetFieldDeadline, words: fields}} }

// Lapse records that a key has expired and left the keyspace. With a dump of its value, the key is
// only hidden. Without one, it is deleted in all regions.
func Lapse(until int64, dump []byte) Deed {
	return Deed{mutation{kind: didExpireKey, a: until, words: [][]byte{dump}}}
}

// FieldLapse records that a hash field has expired and left the keyspace. It is hidden, not removed.
func FieldLapse(until int64, field, value []byte) Deed {
	return Deed{mutation{kind: didExpireField, a: until, words: [][]byte{field, value}}}
}

// Flush records that all keys of a slot were deleted from a database.
func Flush() Deed { return Deed{mutation{kind: didFlush}} }

// See records the length of a list before a command that may change it. The indexes of the edits
// that follow refer to that list, whereas the keyspace has only the final one.
func See(length int) Deed { return Deed{mutation{kind: didObserveLength, a: int64(length)}} }

// Splice records that values replaced up to n list elements, starting at index at. If one value
// replaces one element, it keeps that element's position identifier.
func Splice(at, n int, values ...[]byte) Deed {
	return Deed{mutation{kind: didSplice, a: int64(at), b: int64(n), words: values}}
}

// Remove records the removal of the list elements at indexes, which must be ascending.
func Remove(indexes []int) Deed {
	if len(indexes) == 1 {
		return Splice(indexes[0], 1)
	}
	d := mutation{kind: didRemove, words: make([][]byte, len(indexes))}
	for i, index := range indexes {
		d.words[i] = binary.AppendUvarint(nil, uint64(index))
	}
	return Deed{d}
}

func indexOf(word []byte) int {
	n, _ := binary.Uvarint(word)
	return int(n)
}

// Patch records a command that changed a string, stream or object, and that another region can
// replay on the same value with the same result.
func Patch(args [][]byte) Deed { return Deed{mutation{kind: didPatch, words: args}} }

// Done records that a consumer group has finished with a stream entry, as after XACK, so that other
// regions do not deliver it again. See groups.go.
func Done(group []byte, id keyspace.StreamID) Deed {
	return Deed{mutation{kind: didAck, words: [][]byte{group, cells.EntryName(id)}}}
}

// Recount records that the last ID or the counters of a stream were set.
func Recount() Deed { return Deed{mutation{kind: didAck}} }

// Tidy requests garbage collection of the key's metadata that this region is responsible for. If
// names are given, only those elements are examined.
func Tidy(kind keyspace.Kind, names ...[]byte) Deed {
	return Deed{mutation{kind: didTidy, a: int64(kind), words: names}}
}

// Append appends the encoded record for a key to dst.
func (d Deed) Append(dst []byte, db int, key []byte) []byte {
	dst = wire.AppendBytes(binary.AppendUvarint(append(dst, byte(d.kind)), uint64(db)), key)
	dst = binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(dst, uint64(d.a)), uint64(d.b)), uint64(len(d.words)))
	for _, w := range d.words {
		dst = wire.AppendBytes(dst, w)
	}
	return dst
}

// Writes reports whether the record is a write by a command, as opposed to expiry or bookkeeping.
func (d Deed) Writes() bool {
	return d.kind != didExpireKey && d.kind != didObserveLength && d.kind != didTidy && d.kind != didExpireField && d.kind != didDeleteExpired
}

// EachDeed calls visit for each record that Append wrote to text. It stops at a malformed record.
func EachDeed(text []byte, visit func(db int, key []byte, d Deed)) {
	for r := (wire.Reader{Rest: text}); len(r.Rest) > 0; {
		d := mutation{kind: mutationKind(r.Byte()), db: int(r.Number()), key: r.Bytes(), a: int64(r.Number()), b: int64(r.Number())}
		d.words = make([][]byte, r.Count())
		for i := range d.words {
			d.words[i] = r.Bytes()
		}
		if r.Bad || d.kind >= mutationKinds || len(d.words) == 0 && (d.kind == didCount || d.kind == didExpireKey) || d.kind == didExpireField && len(d.words) != 2 {
			return
		}
		visit(d.db, d.key, Deed{d})
	}
}

// cellChange summarizes a log entry's mutations of one element.
type cellChange struct {
	kind                   keyspace.Kind
	name                   []byte
	put, counted, newTimes bool
	before                 shown // The value before the first increment since the last put.
}

// keyChanges summarizes a log entry's mutations of one key.
type keyChanges struct {
	db     int
	name   []byte
	writes uint64 // The number of records for which Deed.Writes is true.

	// replaced means that the old value is gone as a whole, by a command or by expiry. forever
	// means that a command did it, which explicitly removes the deadline. timed means that the
	// key's deadline was set or removed.
	replaced, forever bool
	timed             bool
	touched           map[string]*cellChange // Keyed by markName.
	length            int                    // The list's length before the first edit.
	edits             []mutation
	patches           [][][]byte
	acked             []mutation
	state             bool // The stream's state must be replicated.

	expiry *mutation
	tidy   []mutation

	expiredFields, deletions []mutation // see expiry.go
}

// onlyDeadlines reports whether nothing has changed but the deadlines of the key or its fields.
func (d *keyChanges) onlyDeadlines() bool {
	for _, t := range d.touched {
		if t.put || t.counted {
			return false
		}
	}
	return (d.timed || len(d.touched) > 0) && !d.replaced && len(d.edits)+len(d.patches)+len(d.acked) == 0
}

// touch returns the summary of an element, which it creates on first use.
func (d *keyChanges) touch(kind keyspace.Kind, name []byte) *cellChange {
	if d.touched == nil {
		d.touched = map[string]*cellChange{}
	}
	t := d.touched[string(markName(kind, name))]
	if t == nil {
		t = &cellChange{kind: kind, name: name}
		d.touched[string(markName(kind, name))] = t
	}
	return t
}

// replace discards the earlier changes, because the whole key was replaced.
func (d *keyChanges) replace(forever bool) {
	*d = keyChanges{db: d.db, name: d.name, writes: d.writes, replaced: true, forever: forever, expiredFields: d.expiredFields}
}

// add merges the key's next record into the summary.
func (d *keyChanges) add(one mutation) {
	if (Deed{one}).Writes() {
		d.writes++
	}
	switch kind := keyspace.Kind(one.a); one.kind {
	case didReplace:
		d.replace(true)
	case didExpireKey:
		d.replace(false)
		d.expiry = &one
	case didPut:
		for _, name := range one.words {
			*d.touch(kind, name) = cellChange{kind: kind, name: name, put: true}
			if _, group := cells.GroupOf(name); group && kind == keyspace.KindStream {
				d.state = true
			}
		}
	case didCount:
		if t := d.touch(kind, one.words[0]); !t.counted {
			t.counted, t.before = true, shown{value: one.words[len(one.words)-1], exists: len(one.words) > 1}
		}
	case didSetDeadline:
		d.timed = true
	case didSetFieldDeadline:
		for _, name := range one.words {
			d.touch(keyspace.KindHash, name).newTimes = true
		}
	case didObserveLength:
		if len(d.edits) == 0 {
			d.length = int(one.a)
		}
	case didSplice, didRemove:
		d.edits = append(d.edits, one)
	case didPatch:
		d.patches = append(d.patches, one.words)
	case didAck:
		d.acked, d.state = append(d.acked, one), d.state || len(one.words) == 0
	case didTidy:
		d.tidy = append(d.tidy, one)
	case didExpireField:
		d.expiredFields = append(d.expiredFields, one)
	case didDeleteExpired:
		d.deletions = append(d.deletions, one)
	}
}

// slotChanges holds the changes to a slot's keys, in the order of each key's first record.
type slotChanges struct {
	all     []*keyChanges
	byField map[string]*keyChanges // An index by fieldOf, built once there are many keys.
}

// of returns the summary of a key, which it creates on first use.
func (ds *slotChanges) of(db int, name []byte) *keyChanges {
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
	d := &keyChanges{db: db, name: name}
	if ds.all = append(ds.all, d); len(ds.all) > few {
		if ds.byField == nil {
			ds.byField = map[string]*keyChanges{}
		}
		for _, other := range ds.all[len(ds.byField):] {
			ds.byField[string(fieldOf(other.db, other.name))] = other
		}
	}
	return d
}
