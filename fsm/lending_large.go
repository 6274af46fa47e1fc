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

// Large values between a lender and the home of a transaction have log entries of their own, in parts like those of keys that move to another group
// (moved_parts.go). So an entry needn't hold them, and each group has them once: the parts grow together, apart from all tables, until the entry comes that
// runs the transaction, or gives its keys back. It has an empty payload in the place of each. What can't run any more takes its values along.
//
//	#grow <id> <tick> <group> <number> <part> <room>     RESTORE has a part of a value. At home group is the lender; at that it is 0
//
// Parts are counted, as two may bring the same value back at a time. Snapshots have the values behind all keys, as keys of a database that nobody has: in
// the field for lent keys they would be in memory once more, while the group waits.

var growCommand = &Command{Write: replyOK, Level: rules.LendsInParts, Spec: command.Spec{Name: "#GROW", Arity: 7}}

// grown is a value of a transaction that grows, or waits for it.
type grown struct {
	id    string
	tick  uint64 // of the transaction, at its home
	group uint32 // that has lent the key; 0: this one, which gets it back
	db    int
	key   string
	parts uint64 // that have come
	value *keyspace.Value
}

// inParts is how a payload begins that has a value in parts: each with its length in front. No type of RDB has this number.
const inParts = 0xff

// appendInParts appends such a payload.
func appendInParts(dst []byte, v *keyspace.Value) []byte {
	dst = binary.AppendUvarint(append(dst, inParts), uint64(roomFor(v)))
	_ = eachPart(v, func(part []byte) error {
		dst = wire.AppendBytes(dst, part)
		return nil
	})
	return dst
}

// roomFor returns what rdb.Seed needs to begin with a value.
func roomFor(v *keyspace.Value) int {
	if v.Kind() == keyspace.KindString {
		return v.StrLen()
	}
	return 1
}

// eachPart calls visit with each part of a large value that nobody changes. A part is valid until visit returns, unless that is an error.
func eachPart(v *keyspace.Value, visit func(part []byte) error) error {
	freezing.Lock()
	p := rdb.NewParts(v.View())
	freezing.Unlock()
	defer func() {
		freezing.Lock()
		defer freezing.Unlock()
		p.Release()
	}()
	var part []byte
	for more := true; more; {
		part, more = p.Next(part[:0], knob.ValuePart.Of(partBytes))
		if err := visit(part); err != nil {
			return err
		}
	}
	return nil
}

// splits reports whether a value goes between groups in parts.
func splits(v *keyspace.Value) bool {
	return v.MemUsage() >= knob.PartsFrom.Of(partsFrom) && v.Large()
}

// payloadOf returns a value on its way to another group.
func (l *KeyLoans) payloadOf(v *keyspace.Value) []byte {
	if l.m.level.Has(rules.LendsInParts) && splits(v) {
		return appendInParts(make([]byte, 0, v.MemUsage()+partBytes), v)
	}
	return rdb.AppendWholeDump(nil, v)
}

// give puts the value of an entry, if there is one, into a key that goes back to its lender. The entry is about to be deleted.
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

// InParts reports whether the key has a value that goes through logs in parts.
func (h *HeldKey) InParts() bool { return h.Aside != nil || len(h.Value) > 0 && h.Value[0] == inParts }

// Apart returns the key as it is in the entry that needs it, when all of its parts have gone ahead.
func (h *HeldKey) Apart() HeldKey {
	return HeldKey{DB: h.DB, Key: h.Key, Value: []byte{}, ExpireAt: h.ExpireAt, mode: h.mode}
}

// isApart reports whether a key is one that Apart has returned.
func (h *HeldKey) isApart() bool { return h.Value != nil && len(h.Value) == 0 && h.Aside == nil }

var errParts = errors.New("malformed value on its way between groups")

// Grow calls propose with the steps that bring the value's parts to a group: see #grow. After an error there may be more of the last step to come.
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
		room = roomFor(h.Aside)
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

// joined returns the value of a payload in parts.
func joined(payload []byte) (v keyspace.Value, err error) {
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

// Payload returns the key's value as it is sent to another process, nil if there is no such key.
func (h *HeldKey) Payload() []byte {
	if h.Aside != nil {
		return appendInParts(make([]byte, 0, h.Aside.MemUsage()+partBytes), h.Aside)
	}
	return h.Value
}

// Travels reports whether a key's value goes through logs in parts, so that it doesn't count where many are together.
func (l *KeyLoans) Travels(e *keyspace.Entry) bool {
	return l.m.level.Has(rules.LendsInParts) && splits(&e.Value)
}

// grow implements a transaction that #grow begins. It reports false if the transaction can't run any more, or a part is missing.
func (l *KeyLoans) grow(tx []Op) bool {
	if len(tx) != 2 || len(tx[1].Args) != 4 {
		return false
	}
	var n [5]uint64
	for i := range n {
		n[i], _ = strconv.ParseUint(string(tx[0].Args[2+i]), 10, 64)
	}
	a := &grown{tick: n[0], group: uint32(n[1]), db: tx[1].DB, key: string(tx[1].Args[1])}
	a.id, _ = unescapeAs(string(tx[0].Args[1]))
	if a.group == 0 {
		if lo := l.loanOf(a.id); lo == nil || lo.number != n[2] {
			return true // it is over, or ends without this value
		}
	} else if l.Over(&Across{ID: a.id, Tick: a.tick}) {
		return false
	}
	part, number, room := tx[1].Args[3], n[3], int(n[4])
	known := l.apartOf(a.id, a.group, a.db, a.key)
	switch {
	case known == nil && number > 0 || known != nil && number > known.parts:
		return false
	case known != nil && number < known.parts:
		return true // it has come before
	case known == nil:
		v := rdb.Seed(part, room)
		a.value, known = &v, a
		l.apart, l.made = append(l.apart, a), true
	}
	if err := rdb.Grow(known.value, part); err != nil {
		l.forgetApart(func(other *grown) bool { return other == known })
		return false
	}
	known.parts++
	l.m.mix(part[len(part)-8:])
	return true
}

func (l *KeyLoans) apartOf(id string, group uint32, db int, key string) *grown {
	for _, a := range l.apart {
		if a.id == id && a.group == group && a.db == db && a.key == key {
			return a
		}
	}
	return nil
}

// takeApart returns the value that has come for a key, which is the caller's from then on; nil: there is none.
func (l *KeyLoans) takeApart(id string, group uint32, db int, key []byte) *keyspace.Value {
	a := l.apartOf(id, group, db, string(key))
	if a == nil {
		return nil
	}
	l.forgetApart(func(other *grown) bool { return other == a })
	return a.value
}

// fetch puts the values that have grown for keys into the keys. False: one is missing, and nothing has changed.
func (l *KeyLoans) fetch(id string, keys []HeldKey) bool {
	for i := range keys {
		if h := &keys[i]; h.isApart() && l.apartOf(id, 0, h.DB, string(h.Key)) == nil {
			return false
		}
	}
	for i := range keys {
		if h := &keys[i]; h.isApart() {
			h.Value, h.Aside = nil, l.takeApart(id, 0, h.DB, h.Key)
		}
	}
	return true
}

func (l *KeyLoans) forgetApart(which func(*grown) bool) { l.apart = slices.DeleteFunc(l.apart, which) }

// loansDB is the database in which snapshots have the values that lie apart from all tables.
const loansDB = keyspace.Aside - 1

// kept returns these values in an order that replicas agree on.
func (l *KeyLoans) kept() (all []*keyspace.Value) {
	for _, a := range l.apart {
		all = append(all, a.value)
	}
	for _, d := range l.debts {
		for i := range d.changed {
			if v := d.changed[i].Aside; v != nil {
				all = append(all, v)
			}
		}
	}
	return all
}

// freeze returns them as they are now, for a snapshot. It needs the machine alone.
func (l *KeyLoans) freeze() (all []*keyspace.Frozen) {
	freezing.Lock()
	defer freezing.Unlock()
	for _, v := range l.kept() {
		all = append(all, v.Freeze())
	}
	return all
}

// encodeLoan begins with the next of these values.
func (s *Snapshot) encodeLoan() {
	s.walker.SelectDB(loansDB)
	s.large = &largeKey{pieces: s.walker.BeginKey("", 0, rdb.Unknown, s.loans[0])}
	s.loans = s.loans[1:]
}

// appendApart appends what a snapshot says of values that lie apart, but for debts: number of them; ID, tick, group, database, key, parts.
func (l *KeyLoans) appendApart(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(l.apart)))
	for _, a := range l.apart {
		b = binary.AppendUvarint(wire.AppendBytes(b, a.id), a.tick)
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(a.group)), uint64(a.db))
		b = binary.AppendUvarint(wire.AppendBytes(b, a.key), a.parts)
	}
	return b
}

// parseApart reads what appendApart wrote, and gives the values that have been loaded their places.
func (l *KeyLoans) parseApart(r *forwardReader) {
	if len(r.Rest) > 0 { // else nothing lay apart
		for range r.Count() {
			a := &grown{id: string(r.Bytes()), tick: r.Number(), group: uint32(r.Number()), db: int(r.Number()), key: string(r.Bytes()), parts: r.Number()}
			l.apart = append(l.apart, a)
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
	for _, a := range l.apart {
		a.value = next()
	}
	for _, d := range l.debts {
		for i := range d.changed {
			if h := &d.changed[i]; h.isApart() {
				h.Value, h.Aside = nil, next()
			}
		}
	}
	if len(l.loaded) > 0 {
		r.Fail()
	}
	l.loaded = nil
}
