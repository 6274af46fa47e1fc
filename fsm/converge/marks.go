package converge

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/listpack"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// Owner is for whom things about regions lie aside. The owners of others are digests of users' names.
const Owner = 0x726567696f6e73

// What lies aside begins with one of these. A key is named by its database, a uvarint, and itself.
const (
	headsName  = 'H' // a hash of the slot: key -> head
	cellsName  = 'C' // and a key: a hash, type and name of a cell -> mark
	placesName = 'L' // and a key: a list beside the one that is shown, bytes place and mark
	parkedName = 'P' // and a key: the dump of its expired value
	queueName  = 'Q' // a hash of the slot: key or hash field -> queued deletion
)

// IsMarks reports whether a name behind Owner is of this package.
func IsMarks(name string) bool {
	return name != "" && slices.Contains([]byte{headsName, cellsName, placesName, parkedName, queueName}, name[0])
}

// Host is the state machine.
type Host interface {
	// Changed hears of each change of what lies aside.
	Changed(name []byte)
	// Run runs a command that leaves no deeds, and reports whether it has succeeded.
	Run(db int, args [][]byte) bool
	// Insert is keyspace.Stream.Insert for a key that is a stream.
	Insert(db int, key []byte, entries []keyspace.StreamItem)
	// ExpireAt returns that of a key that exists, also while it is lent.
	ExpireAt(db int, e *keyspace.Entry) int64
	// EachKey calls visit for the keys of a slot, and for what lies aside for clients. visit may keep the key.
	EachKey(slot uint16, visit func(db int, key []byte))
}

// Slot is a hash slot of a group, for one step.
type Slot struct {
	Host
	Keyspace *keyspace.Keyspace
	Number   uint16
	Origin   stamp.Stamp  // of what was there before several regions wrote
	Life     stamp.Life   // this region's
	Inherits []stamp.Life // those that are over, if this region looks after what they have left
	Now      int64        // Unix ms
	Level    rules.Level  // The feature level of the running entry.

	DefersExpiry bool // see expiry.go
	SignsZeros   bool // see key.showZeroSigns
}

// looksAfter reports whether this region ends what a stamp's life has begun.
func (s *Slot) looksAfter(at stamp.Stamp) bool {
	return at.Life() == s.Life || slices.Contains(s.Inherits, at.Life())
}

// deletes reports whether this region deletes a key with such times when they are over.
func (s *Slot) deletes(ts cells.Times) bool {
	return s.looksAfter(ts.Longest().At) || planted.On(planted.EverybodyExpires)
}

// Deletes reports whether this region deletes a key whose time is over, and doesn't hide it.
func (s *Slot) Deletes(db int, name []byte) bool { return s.deletes(s.open(db, name).head.times) }

func (s *Slot) aside(kind byte, key []byte) []byte {
	tag := hashslot.Tag(s.Number)
	name := append(append(append(make([]byte, 0, len(tag)+11+len(key)), '{'), tag...), '}')
	return append(append(binary.BigEndian.AppendUint64(name, Owner), kind), key...)
}

func (s *Slot) find(name []byte) *keyspace.Entry {
	return s.Keyspace.DB(keyspace.Aside).Find(s.Number, name)
}

// edit changes a hash or list that lies aside, and is there only while it isn't empty. do returns its length.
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

// lookUp returns a copy of a field of a hash that lies aside, or nil.
func (s *Slot) lookUp(name, field []byte) []byte {
	e := s.find(name)
	if e == nil {
		return nil
	}
	var scratch listpack.Scratch
	value, _ := e.Hash().Get(field, &scratch)
	return bytes.Clone(value)
}

// head is what is known of a key as a whole.
type head struct {
	flags int
	rest  cells.Stamps // of the cells that are shown and have no mark
	times cells.Times
	text  []byte // the mark of its string; empty: it has none
}

const (
	hidden = 1 << iota // it has expired, or all its fields have, and it is not deleted yet
	mixed              // it has values of a type that isn't shown
	marked             // there is a hash of marks
	placed             // there is a list of places
	parked             // it is hidden, and its value is in a dump instead of the marks
)

func (h *head) is(flag int) bool { return h.flags&flag != 0 }

func (h *head) set(flag int, on bool) {
	if h.flags &^= flag; on {
		h.flags |= flag
	}
}

func (h *head) form() []byte {
	w := cells.Writer{Buf: make([]byte, 0, 32+len(h.text))}
	w.Number(h.flags)
	w.Stamps(h.rest)
	w.Times(h.times)
	return append(w.Buf, h.text...)
}

func parseHead(b []byte) head {
	r := cells.NewReader(b)
	h := head{flags: int(r.Number()), rest: r.Stamps(), times: r.Times()}
	h.text = r.Rest
	return h
}

// A mark begins with one of these.
const (
	plainMark = iota // the stamps of the one value, which is shown, and the stamp of a field's deadline if that differs
	fullMark         // the state of the cell
)

// isPlain reports whether the keyspace has all of a cell but its stamps, if the cell is shown.
func isPlain(c *cells.Cell) bool {
	return len(c.Versions) == 1 && len(c.Shares) == 0 && (len(c.Times) == 0 || len(c.Times) == 1 && c.Times.Until() != 0)
}

// timedApart reports whether a plain cell got its deadline from another write than its value.
func timedApart(c *cells.Cell) bool { return len(c.Times) > 0 && c.Times[0].At != c.Versions[0].At }

func appendMark(dst []byte, c *cells.Cell, plain bool) []byte {
	w := cells.Writer{Buf: dst}
	if plain {
		w.Number(plainMark)
		if w.Stamps(c.Versions[0].Stamps); timedApart(c) {
			w.Stamp(c.Times[0].At)
		}
	} else {
		w.Number(fullMark)
		w.State(c)
	}
	return w.Buf
}

func isFull(mark []byte) bool { return len(mark) > 0 && mark[0] == fullMark }

// markName returns under which a cell's mark lies.
func markName(kind keyspace.Kind, name []byte) []byte { return append([]byte{byte(kind)}, name...) }

// key is a key of the slot while it is worked on.
type key struct {
	*Slot
	db    int
	name  []byte
	field []byte // of its head
	head  head
	known bool // it has one

	value *keyspace.Value // that is shown, or nil; valid until a command runs
	until int64
}

func fieldOf(db int, name []byte) []byte {
	return append(binary.AppendUvarint(make([]byte, 0, len(name)+1), uint64(db)), name...)
}

func (s *Slot) open(db int, name []byte) *key {
	k := &key{Slot: s, db: db, name: name, field: fieldOf(db, name)}
	k.look()
	if text := s.lookUp(s.aside(headsName, nil), k.field); text != nil {
		k.head, k.known = parseHead(text), true
	} else {
		k.fromOrigin()
	}
	return k
}

// look looks what is shown.
func (k *key) look() {
	k.value, k.until = nil, 0
	if e := k.Keyspace.DB(k.db).Find(k.Number, k.name); e != nil {
		value := e.Value // entries move when others come and go in their slot, as marks do beside what lies aside for clients
		k.value, k.until = &value, k.ExpireAt(k.db, e)
	}
}

// fromOrigin gives a key that has no head the one that it would have.
func (k *key) fromOrigin() {
	if k.head = (head{rest: cells.Stamps{At: k.Origin, Made: k.Origin}}); k.until != 0 {
		k.head.times = cells.Times{{At: k.Origin, Until: k.until}}
	}
}

// eachHead calls visit for the keys that have a head. It changes nothing meanwhile, and copies what it keeps.
func (s *Slot) eachHead(visit func(db int, name []byte, h *head)) {
	if e := s.find(s.aside(headsName, nil)); e != nil {
		e.Hash().Each(func(field, text []byte) bool {
			db, n := binary.Uvarint(field)
			h := parseHead(text)
			visit(int(db), field[max(n, 0):], &h)
			return true
		})
	}
}
