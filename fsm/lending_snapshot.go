package fsm

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/slots/hashslot"
)

// What a snapshot says about lent keys is one field in binary, as keys and values are bytes. Numbers are uvarints, and bytes have their
// length in front:
//
//	ticks
//	number of transactions that home remembers: ID, tick
//	number of loans: transaction, number, parts of the new values, keys: database, key, 1 if it may be changed, expiry
//	number of debts: transaction, lender, number of the loan, entry, keys: database, key, expiry, 1 if it exists, value
//	perhaps values that lie apart: see appendApart
//
// A transaction is ID, node, home, tick.

// format returns the field, "" if there is nothing to say.
func (l *KeyLoans) format() string {
	if l.ticks == 0 && len(l.words)+len(l.loans)+len(l.debts)+len(l.apart) == 0 {
		return ""
	}
	b := binary.AppendUvarint(nil, l.ticks)
	number := func(n uint64) { b = binary.AppendUvarint(b, n) }
	number(uint64(len(l.words)))
	for _, w := range l.words {
		b = wire.AppendBytes(b, w.id)
		number(w.tick)
	}
	number(uint64(len(l.loans)))
	for _, lo := range l.loans {
		b = lo.tx.Append(b)
		number(lo.number)
		b = wire.AppendBytes(b, lo.parts)
		number(uint64(len(lo.keys)))
		for _, k := range lo.keys {
			number(uint64(k.db))
			b = append(wire.AppendBytes(b, k.key), bitIf(k.writes, 1))
			number(uint64(k.expireAt))
		}
	}
	number(uint64(len(l.debts)))
	for _, d := range l.debts {
		b = d.tx.Append(b)
		number(uint64(d.lender))
		number(d.number)
		number(d.at)
		changed := slices.Clone(d.changed)
		for i := range changed {
			if changed[i].Aside != nil {
				changed[i] = changed[i].Apart()
			}
		}
		b = AppendHeldKeys(b, changed)
	}
	if len(l.apart) > 0 {
		b = l.appendApart(b)
	}
	return string(b)
}

// parse reads what format wrote, when all keys are there.
func (l *KeyLoans) parse(text string) error {
	if text == "" {
		return nil
	}
	r := forwardReader{Reader: wire.Reader{Rest: []byte(text)}}
	l.ticks = r.Number()
	for range r.Count() {
		tx := Across{ID: string(r.Bytes()), Tick: r.Number()}
		l.remember(&tx)
	}
	l.lent = map[watchedKey]*lentKey{}
	for range r.Count() {
		lo := &loan{tx: r.across(), number: r.Number(), parts: r.Bytes()}
		for range r.Count() {
			k := &lentKey{watchedKey: watchedKey{int(r.Number()), string(r.Bytes())}, writes: r.Byte() == 1, expireAt: int64(r.Number())}
			if !IsDatabase(k.db) || l.lent[k.watchedKey] != nil {
				r.Fail()
				break
			}
			if k.there = l.m.ks.DB(k.db).Find(hashslot.Of([]byte(k.key)), []byte(k.key)) != nil; k.counts() {
				l.there++
			}
			lo.hides = lo.hides || k.hidden()
			l.enter(lo, k)
		}
		l.loans = append(l.loans, lo)
	}
	for range r.Count() {
		d := &debt{tx: r.across(), lender: uint32(r.Number()), number: r.Number(), at: r.Number()}
		d.changed = r.heldKeys()
		l.debts = append(l.debts, d)
	}
	l.parseApart(&r)
	if r.Bad || len(r.Rest) > 0 {
		return fmt.Errorf("%w: field %s is %.80q", ErrSnapshot, auxLending, text)
	}
	l.made = len(l.loans)+len(l.debts)+len(l.words) > 0
	return nil
}

// AppendHeldKeys appends keys on their way between groups: database, key, expiry, 1 if it exists, value.
func AppendHeldKeys(dst []byte, keys []HeldKey) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(keys)))
	for i := range keys {
		k := &keys[i]
		dst = wire.AppendBytes(binary.AppendUvarint(dst, uint64(k.DB)), k.Key)
		dst = append(binary.AppendUvarint(dst, uint64(k.ExpireAt)), bitIf(k.Value != nil, 1))
		dst = wire.AppendBytes(dst, k.Value)
	}
	return dst
}

// ParseHeldKeys reads what AppendHeldKeys has written, and returns what follows. The keys refer to b.
func ParseHeldKeys(b []byte) (keys []HeldKey, rest []byte, err error) {
	r := forwardReader{Reader: wire.Reader{Rest: b}}
	if keys = r.heldKeys(); r.Bad {
		return nil, nil, fmt.Errorf("%w: keys of another group", ErrForward)
	}
	return keys, r.Rest, nil
}

func (r *forwardReader) heldKeys() (keys []HeldKey) {
	for range r.Count() {
		k := HeldKey{DB: int(r.Number()), Key: r.Bytes(), ExpireAt: int64(r.Number())}
		there, value := r.Byte() == 1, r.Bytes()
		if there {
			k.Value = value
		}
		keys = append(keys, k)
	}
	return keys
}
