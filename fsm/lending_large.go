package fsm

import (
	"encoding/binary"
	"errors"
	"slices"
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/rules"
)

// In a cross-shard transaction, participants send their values to the coordinating shard, and get
// the new ones in a write-back. Applying a large value in one log entry would stall the receiver.
//
// This file transfers large values between a participant and the coordinating shard in parts, as
// slot migration does (migration_large_values.go). Each part has its own log entry. It holds the
// following operation, and then a RESTORE that carries the key and the part:
//
//	#grow <id> <tick> <group> <number> <part> <room>
//
// <id> and <tick> identify the transaction (see Across). At the coordinating shard, <group> is the
// participant. In a write-back, it is 0. <number> identifies the participant's locks (Loan.Number),
// and <room> is the result of seedSize. Parts are numbered, because two senders may deliver the
// same write-back concurrently.
//
// The receiver assembles the parts into a staged value outside the keyspace, so it holds the value
// only once. The entry that commits the transaction or applies the write-back has an empty payload
// as a placeholder. Staged values are dropped if their transaction can no longer run.
//
// Snapshots store these values after all keys, in the pseudo-database loansDB. Putting them into
// the auxiliary field that has the other transaction state (lending_snapshot.go) would copy them in
// memory while the shard is blocked.

var growCommand = &Command{Write: replyOK, Level: rules.LendsInParts, Spec: command.Spec{Name: "#GROW", Arity: 7}}

// stagedValue is a large value that is being assembled, or is waiting for its transaction.
type stagedValue struct {
	id    string
	tick  uint64 // Across.Tick
	group uint32 // The participant that sent it, or 0 in a write-back.
	db    int
	key   string
	parts uint64 // The number of parts received.
	value *keyspace.Value
}

// inParts is the first byte of a payload in parts. No RDB type has this number. The result of
// seedSize follows, and then each part with its length.
const inParts = 0xff

// appendInParts encodes a value as a payload in parts.
func appendInParts(dst []byte, v *keyspace.Value) []byte {
	dst = binary.AppendUvarint(append(dst, inParts), uint64(seedSize(v)))
	_ = eachPart(v, func(part []byte) error {
		dst = wire.AppendBytes(dst, part)
		return nil
	})
	return dst
}

// seedSize returns the capacity that rdb.Seed needs for a value. It is 1 for all but strings.
func seedSize(v *keyspace.Value) int {
	if v.Kind() == keyspace.KindString {
		return v.StrLen()
	}
	return 1
}

// eachPart calls visit with each part of a large value, which must not change meanwhile. The buffer
// is reused after visit returns nil.
func eachPart(v *keyspace.Value, visit func(part []byte) error) error {
	var p *rdb.Parts
	whileFreezing(func() { p = rdb.NewParts(v.View()) })
	defer whileFreezing(p.Release)
	var part []byte
	for more := true; more; {
		part, more = p.Next(part[:0], knob.ValuePart.Of(partBytes))
		if err := visit(part); err != nil {
			return err
		}
	}
	return nil
}

// splits reports whether a value is large enough to be transferred in parts.
func splits(v *keyspace.Value) bool {
	return v.MemUsage() >= knob.PartsFrom.Of(partsFrom) && v.Large()
}

// payloadOf serializes a value for another shard.
func (l *KeyLoans) payloadOf(v *keyspace.Value) []byte {
	if l.m.level.Has(rules.LendsInParts) && splits(v) {
		return appendInParts(make([]byte, 0, v.MemUsage()+partBytes), v)
	}
	return rdb.AppendWholeDump(nil, v)
}

// give stores the new value of a transferred key in h, for the write-back. e is nil if the key is
// missing. A large value is moved instead of serialized, so the caller must delete the entry.
func (l *KeyLoans) give(h *HeldKey, slot uint16, e *keyspace.Entry) {
	switch {
	case e == nil:
	case l.m.runs.Has(rules.LendsInParts) && splits(&e.Value):
		l.m.ks.Modify(h.DB, slot, e)
		v := e.Value
		h.Aside = &v
	default:
		h.Value = rdb.AppendWholeDump(nil, &e.Value)
	}
}

// InParts reports whether the value must be logged in parts.
func (h *HeldKey) InParts() bool { return h.Aside != nil || len(h.Value) > 0 && h.Value[0] == inParts }

// Apart returns the placeholder that stands for the key in an entry, once all parts are logged.
func (h *HeldKey) Apart() HeldKey {
	return HeldKey{DB: h.DB, Key: h.Key, Value: []byte{}, ExpireAt: h.ExpireAt, mode: h.mode}
}

// isPlaceholder reports whether h is a result of Apart.
func (h *HeldKey) isPlaceholder() bool { return h.Value != nil && len(h.Value) == 0 && h.Aside == nil }

var errParts = errors.New("malformed value on its way between groups")

// Grow calls propose with a #grow operation for each part of the value. After an error, the last
// operation may still be applied.
func (h *HeldKey) Grow(tx *Across, lender uint32, number uint64, propose func(Op) error) error {
	n, room := 0, 0
	send := func(part []byte) error {
		line := lendingOp(growCommand, escapeAs(tx.ID), strconv.FormatUint(tx.Tick, 10), strconv.FormatUint(uint64(lender), 10),
			strconv.FormatUint(number, 10), strconv.Itoa(n), strconv.Itoa(room))
		n++
		restore := Op{Cmd: writeNamed("RESTORE"), DB: h.DB, Slot: -1, Args: [][]byte{[]byte("RESTORE"), h.Key, []byte("0"), part}}
		return propose(Op{Tx: []Op{line, restore}, Slot: -1})
	}
	if h.Aside != nil {
		room = seedSize(h.Aside)
		return eachPart(h.Aside, send)
	}
	r := wire.Reader{Rest: h.Value[1:]}
	room = int(r.Number())
	for len(r.Rest) > 0 && !r.Bad {
		part := r.Bytes()
		if r.Bad {
			break
		}
		if err := send(part); err != nil {
			return err
		}
	}
	if r.Bad {
		return errParts
	}
	return nil
}

// joinParts decodes a payload in parts.
func joinParts(payload []byte) (v keyspace.Value, err error) {
	r := wire.Reader{Rest: payload[1:]}
	room := int(r.Number())
	for first := true; len(r.Rest) > 0; first = false {
		part := r.Bytes()
		if first {
			v = rdb.Seed(part, room)
		}
		if err := rdb.Grow(&v, part); err != nil {
			return v, err
		}
	}
	if r.Bad {
		return v, errParts
	}
	return v, nil
}

// Payload returns the serialized value for another process, or nil if the key is missing.
func (h *HeldKey) Payload() []byte {
	if h.Aside != nil {
		return appendInParts(make([]byte, 0, h.Aside.MemUsage()+partBytes), h.Aside)
	}
	return h.Value
}

// Travels reports whether a value is logged in parts, and so does not add to the size of its
// transaction's entry.
func (l *KeyLoans) Travels(e *keyspace.Entry) bool {
	return l.m.level.Has(rules.LendsInParts) && splits(&e.Value)
}

// grow implements a transaction that begins with #grow. It returns false if the cross-shard
// transaction can no longer run, or a part is missing or invalid.
func (l *KeyLoans) grow(tx []Op) bool {
	if len(tx) != 2 || len(tx[1].Args) != 4 {
		return false
	}
	var n [5]uint64
	for i := range n {
		n[i], _ = strconv.ParseUint(string(tx[0].Args[2+i]), 10, 64)
	}
	a := &stagedValue{tick: n[0], group: uint32(n[1]), db: tx[1].DB, key: string(tx[1].Args[1])}
	a.id, _ = unescapeAs(string(tx[0].Args[1]))
	if a.group == 0 {
		if lo := l.lockSetOf(a.id); lo == nil || lo.number != n[2] {
			return true // The locks are released, or will be without this value.
		}
	} else if l.Over(&Across{ID: a.id, Tick: a.tick}) {
		return false
	}
	part, number, room := tx[1].Args[3], n[3], int(n[4])
	known := l.findStaged(a.id, a.group, a.db, a.key)
	switch {
	case known == nil && number > 0 || known != nil && number > known.parts:
		return false
	case known != nil && number < known.parts:
		return true // A duplicate.
	case known == nil:
		v := rdb.Seed(part, room)
		a.value, known = &v, a
		l.staged, l.newWork = append(l.staged, a), true
	}
	if err := rdb.Grow(known.value, part); err != nil {
		l.dropStaged(func(other *stagedValue) bool { return other == known })
		return false
	}
	known.parts++
	// Add the part's checksum to the digest by which replicas are compared.
	l.m.mix(part[len(part)-8:])
	return true
}

func (l *KeyLoans) findStaged(id string, group uint32, db int, key string) *stagedValue {
	for _, a := range l.staged {
		if a.id == id && a.group == group && a.db == db && a.key == key {
			return a
		}
	}
	return nil
}

// takeStaged removes and returns the staged value of a key, or nil if there is none.
func (l *KeyLoans) takeStaged(id string, group uint32, db int, key []byte) *keyspace.Value {
	a := l.findStaged(id, group, db, string(key))
	if a == nil {
		return nil
	}
	l.dropStaged(func(other *stagedValue) bool { return other == a })
	return a.value
}

// fillPlaceholders moves staged values into the keys of a write-back. If one is missing, it changes
// nothing and returns false.
func (l *KeyLoans) fillPlaceholders(id string, keys []HeldKey) bool {
	for i := range keys {
		if h := &keys[i]; h.isPlaceholder() && l.findStaged(id, 0, h.DB, string(h.Key)) == nil {
			return false
		}
	}
	for i := range keys {
		if h := &keys[i]; h.isPlaceholder() {
			h.Value, h.Aside = nil, l.takeStaged(id, 0, h.DB, h.Key)
		}
	}
	return true
}

func (l *KeyLoans) dropStaged(which func(*stagedValue) bool) {
	l.staged = slices.DeleteFunc(l.staged, which)
}

// loansDB is the pseudo-database in which snapshots store the result of KeyLoans.kept.
const loansDB = keyspace.Aside - 1

// kept returns the staged values and the large values of pending write-backs, in the same
// order on all replicas.
func (l *KeyLoans) kept() (all []*keyspace.Value) {
	for _, a := range l.staged {
		all = append(all, a.value)
	}
	for _, d := range l.writeBacks {
		for i := range d.changed {
			if v := d.changed[i].Aside; v != nil {
				all = append(all, v)
			}
		}
	}
	return all
}

// freeze returns frozen views of KeyLoans.kept for a snapshot. It needs exclusive access.
func (l *KeyLoans) freeze() (all []*keyspace.Frozen) {
	freezing.Lock()
	defer freezing.Unlock()
	for _, v := range l.kept() {
		all = append(all, v.Freeze())
	}
	return all
}

// encodeLoan starts to write the next value from KeyLoans.freeze.
func (s *Snapshot) encodeLoan() {
	s.walker.SelectDB(loansDB)
	s.large = &largeKey{pieces: s.walker.BeginKey("", 0, rdb.Unknown, s.loans[0])}
	s.loans = s.loans[1:]
}

// appendStaged describes the staged values for a snapshot: their number, and for each the
// transaction ID, tick, participant, database, key and number of parts.
func (l *KeyLoans) appendStaged(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(l.staged)))
	for _, a := range l.staged {
		b = binary.AppendUvarint(wire.AppendBytes(b, a.id), a.tick)
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(a.group)), uint64(a.db))
		b = binary.AppendUvarint(wire.AppendBytes(b, a.key), a.parts)
	}
	return b
}

// parseStaged is the inverse of appendStaged. It then assigns the values loaded from loansDB, in
// the order of KeyLoans.kept.
func (l *KeyLoans) parseStaged(r *forwardReader) {
	if len(r.Rest) > 0 { // The list is omitted if it is empty.
		for range r.Count() {
			a := &stagedValue{id: string(r.Bytes()), tick: r.Number(), group: uint32(r.Number()), db: int(r.Number()), key: string(r.Bytes()), parts: r.Number()}
			l.staged = append(l.staged, a)
		}
	}
	next := func() *keyspace.Value {
		if len(l.loaded) == 0 {
			r.Fail()
			return &keyspace.Value{}
		}
		v := l.loaded[0]
		l.loaded = l.loaded[1:]
		return v
	}
	for _, a := range l.staged {
		a.value = next()
	}
	for _, d := range l.writeBacks {
		for i := range d.changed {
			if h := &d.changed[i]; h.isPlaceholder() {
				h.Value, h.Aside = nil, next()
			}
		}
	}
	if len(l.loaded) > 0 {
		r.Fail()
	}
	l.loaded = nil
}
