package converge

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/listpack"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file stores the metadata with which an active-active database resolves concurrent writes of
// several regions: timestamps, and values that clients do not see. A key has a header (head), and a
// record (mark) for each element that the header does not describe. Both are kept in ordinary
// hashes and lists, in the key's slot of a database that is hidden from clients. Snapshots and slot
// migration therefore carry them like any other key.

// Owner is the owner ID of region metadata in the hidden metadata database (see keyspace.AsideKey).
// That database also holds the replies of ONCE, whose owner IDs are digests of user names.
const Owner = 0x726567696f6e73

// Name prefixes of the metadata keys. In per-key metadata, the prefix is followed by the database
// number as a uvarint and the key (see fieldOf).
const (
	headsName     = 'H' // per slot: a hash from key to header
	cellsName     = 'C' // per key: a hash from element type and name to mark
	positionsName = 'L' // per key: a list of positions and marks, see list.go
	parkedName    = 'P' // per key: the dump of its expired value
	queueName     = 'Q' // per slot: a hash from key or hash field to queued deletion
)

// IsMarks reports whether a metadata key belongs to this package. name is the part after Owner.
func IsMarks(name string) bool {
	return name != "" && slices.Contains([]byte{headsName, cellsName, positionsName, parkedName, queueName}, name[0])
}

// Host is this package's interface to the state machine.
type Host interface {
	// Changed is called after each change to a metadata key.
	Changed(name []byte)
	// Run runs a command without creating mutation records, and reports whether it succeeded.
	Run(db int, args [][]byte) bool
	// Insert is keyspace.Stream.Insert for a key that is a stream.
	Insert(db int, key []byte, entries []keyspace.StreamItem)
	// ExpireAt returns the deadline of an existing key, even if a cross-shard transaction has
	// locked it.
	ExpireAt(db int, e *keyspace.Entry) int64
	// EachKey calls visit for each key of a slot, including hidden keys that are stored on behalf
	// of clients. visit may keep the key.
	EachKey(slot uint16, visit func(db int, key []byte))
}

// Slot gives access to the CRDT state of one hash slot for the duration of one operation.
//
// Each timestamp names an incarnation (stamp.Life) of the region that made the write. An
// incarnation ends when its region is restored or removed, and a successor then cleans up after its
// writes.
type Slot struct {
	Host
	Keyspace *keyspace.Keyspace
	Number   uint16
	Origin   stamp.Stamp  // The timestamp of data that predates active-active replication.
	Life     stamp.Life   // This region's incarnation.
	Inherits []stamp.Life // Ended incarnations whose successor is this region.
	Now      int64        // Unix ms
	Level    rules.Level  // The feature level of the running entry.

	DefersExpiry bool // see expiry.go
	SignsZeros   bool // see key.showZeroSigns
}

// isResponsibleFor reports whether this region cleans up after the write with timestamp at, as its
// writer or the writer's successor.
func (s *Slot) isResponsibleFor(at stamp.Stamp) bool {
	return at.Life() == s.Life || slices.Contains(s.Inherits, at.Life())
}

// deletes reports whether this region is the one that deletes a key when these deadlines pass.
func (s *Slot) deletes(ts cells.Times) bool {
	return s.isResponsibleFor(ts.Longest().At)
}

// Deletes reports whether this region is the one that deletes the key once it has expired. The
// other regions only hide it.
func (s *Slot) Deletes(db int, name []byte) bool { return s.deletes(s.open(db, name).head.times) }

func (s *Slot) metaKey(kind byte, key []byte) []byte {
	tag := hashslot.Tag(s.Number)
	name := append(append(append(make([]byte, 0, len(tag)+11+len(key)), '{'), tag...), '}')
	return append(append(binary.BigEndian.AppendUint64(name, Owner), kind), key...)
}

func (s *Slot) find(name []byte) *keyspace.Entry {
	return s.Keyspace.DB(keyspace.Aside).Find(s.Number, name)
}

// edit modifies a metadata hash or list, creating it if needed. do returns the new length, and the
// key is deleted if that is 0.
func (s *Slot) edit(name []byte, empty func() keyspace.Value, do func(*keyspace.Entry) int) {
	ks, e := s.Keyspace, s.find(name)
	if e == nil {
		e = ks.Add(keyspace.Aside, s.Number, name, empty())
	} else {
		ks.Modify(keyspace.Aside, s.Number, e)
	}
	if do(e) == 0 {
		ks.Delete(keyspace.Aside, s.Number, name)
	}
	ks.Settle()
	s.Changed(name)
}

func (s *Slot) editHash(name []byte, do func(*keyspace.Hash)) {
	s.edit(name, func() keyspace.Value { return keyspace.NewHashValue(&keyspace.Hash{}) }, func(e *keyspace.Entry) int {
		do(e.Hash())
		return e.Hash().Len()
	})
}

func (s *Slot) editList(name []byte, do func(*keyspace.List)) {
	s.edit(name, func() keyspace.Value { return keyspace.NewListValue(&keyspace.List{}) }, func(e *keyspace.Entry) int {
		do(e.List())
		return e.List().Len()
	})
}

func (s *Slot) drop(name []byte) {
	if s.Keyspace.Delete(keyspace.Aside, s.Number, name) {
		s.Keyspace.Settle()
		s.Changed(name)
	}
}

// lookUp returns a copy of a field's value in a metadata hash, or nil.
func (s *Slot) lookUp(name, field []byte) []byte {
	e := s.find(name)
	if e == nil {
		return nil
	}
	var scratch listpack.Scratch
	value, _ := e.Hash().Get(field, &scratch)
	return bytes.Clone(value)
}

// head is the metadata header of a key.
type head struct {
	flags      int
	defaults   cells.Stamps // The timestamps of visible elements that have no mark.
	times      cells.Times
	stringMark []byte // The mark of the key's string element, if any.
}

// The flags of a header.
const (
	hidden     = 1 << iota // The key or all its fields have expired, and await deletion.
	mixed                  // The key also has hidden values of another type.
	marked                 // The key has a hash of marks.
	positioned             // The key has a position list.
	parked                 // The key is hidden, and its value is in a dump instead of the marks.
)

func (h *head) is(flag int) bool { return h.flags&flag != 0 }

func (h *head) set(flag int, on bool) {
	if h.flags &^= flag; on {
		h.flags |= flag
	}
}

// encode returns the stored form of a header: its flags, default timestamps and deadlines in the
// encoding of cells.Writer, followed by stringMark.
func (h *head) encode() []byte {
	w := cells.Writer{Buf: make([]byte, 0, 32+len(h.stringMark))}
	w.Number(h.flags)
	w.Stamps(h.defaults)
	w.Times(h.times)
	return append(w.Buf, h.stringMark...)
}

func parseHead(b []byte) head {
	r := cells.NewReader(b)
	h := head{flags: int(r.Number()), defaults: r.Stamps(), times: r.Times()}
	h.stringMark = r.Rest
	return h
}

// A mark is the metadata record of one element. Its first byte selects the format.
const (
	plainMark = iota // The timestamps of the visible value, and of a field's deadline if different.
	fullMark         // The element's complete state, including values.
)

// isPlain reports whether the keyspace can represent everything about c except its timestamps.
func isPlain(c *cells.Cell) bool {
	return len(c.Versions) == 1 && len(c.Shares) == 0 && (len(c.Times) == 0 || len(c.Times) == 1 && c.Times.Until() != 0)
}

// hasSeparateDeadline reports whether different writes set a plain element's deadline and value.
func hasSeparateDeadline(c *cells.Cell) bool {
	return len(c.Times) > 0 && c.Times[0].At != c.Versions[0].At
}

func appendMark(dst []byte, c *cells.Cell, plain bool) []byte {
	w := cells.Writer{Buf: dst}
	if plain {
		w.Number(plainMark)
		if w.Stamps(c.Versions[0].Stamps); hasSeparateDeadline(c) {
			w.Stamp(c.Times[0].At)
		}
	} else {
		w.Number(fullMark)
		w.State(c)
	}
	return w.Buf
}

func isFull(mark []byte) bool { return len(mark) > 0 && mark[0] == fullMark }

// markName returns an element's field name in the hash of marks.
func markName(kind keyspace.Kind, name []byte) []byte { return append([]byte{byte(kind)}, name...) }

// key is a handle for reading and updating one key and its metadata.
type key struct {
	*Slot
	db      int
	name    []byte
	field   []byte // The key's field in the hash of headers.
	head    head
	hasHead bool // Whether a header is stored.

	value *keyspace.Value // The visible value, or nil. Valid until a command runs.
	until int64
}

func fieldOf(db int, name []byte) []byte {
	return append(binary.AppendUvarint(make([]byte, 0, len(name)+1), uint64(db)), name...)
}

func (s *Slot) open(db int, name []byte) *key {
	k := &key{Slot: s, db: db, name: name, field: fieldOf(db, name)}
	k.reload()
	if text := s.lookUp(s.metaKey(headsName, nil), k.field); text != nil {
		k.head, k.hasHead = parseHead(text), true
	} else {
		k.fromOrigin()
	}
	return k
}

// reload reads the key's value and deadline from the keyspace.
func (k *key) reload() {
	k.value, k.until = nil, 0
	if e := k.Keyspace.DB(k.db).Find(k.Number, k.name); e != nil {
		// Copy the value, because entries move when their slot gains or loses keys. For a key in
		// the hidden metadata database, storing its marks can cause that.
		value := e.Value
		k.value, k.until = &value, k.ExpireAt(k.db, e)
	}
}

// fromOrigin sets the implicit header of a key that has no stored one.
func (k *key) fromOrigin() {
	if k.head = (head{defaults: cells.Stamps{At: k.Origin, Made: k.Origin}}); k.until != 0 {
		k.head.times = cells.Times{{At: k.Origin, Until: k.until}}
	}
}

// eachHead calls visit for each key with a header. visit must not modify the metadata, and must
// copy what it keeps.
func (s *Slot) eachHead(visit func(db int, name []byte, h *head)) {
	if e := s.find(s.metaKey(headsName, nil)); e != nil {
		e.Hash().Each(func(field, text []byte) bool {
			db, n := binary.Uvarint(field)
			h := parseHead(text)
			visit(int(db), field[max(n, 0):], &h)
			return true
		})
	}
}
