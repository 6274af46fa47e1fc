package fsm

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/slots/hashslot"
)

// A replica that starts from a snapshot must be able to finish the cross-shard transactions in
// progress. It needs the locks on its keys, the new values that it still owes other shards
// ("write-backs"), and the IDs of decided transactions, which expire by a logical clock ("ticks").
//
// A snapshot stores the state of cross-shard transactions in one binary auxiliary field. Numbers
// are uvarints, byte strings start with their length, and lists with their count:
//
//	ticks
//	decisions:            ID, tick
//	lock sets:            transaction, lock number, received parts of the write-back,
//	                      keys (database, key, 1 for a write lock, expiry)
//	pending write-backs:  transaction, participant, lock number, log index, keys (AppendHeldKeys)
//	staged values:        only if there are any; see appendStaged
//
// Across.Append encodes a transaction. A lock number is the log index of the entry that took the
// locks. Staged values are large values that arrive in several entries, and wait outside the
// keyspace for their transaction (lending_large.go).

// format returns the field, or "" if there is no state.
func (l *KeyLoans) format() string {
	if l.ticks == 0 && len(l.decisions)+len(l.locks)+len(l.writeBacks)+len(l.staged) == 0 {
		return ""
	}
	b := binary.AppendUvarint(nil, l.ticks)
	number := func(n uint64) { b = binary.AppendUvarint(b, n) }
	number(uint64(len(l.decisions)))
	for _, w := range l.decisions {
		b = wire.AppendBytes(b, w.id)
		number(w.tick)
	}
	number(uint64(len(l.locks)))
	for _, lo := range l.locks {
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
	number(uint64(len(l.writeBacks)))
	for _, d := range l.writeBacks {
		b = d.tx.Append(b)
		number(uint64(d.participant))
		number(d.number)
		number(d.at)
		// A large value (Aside) gets only a placeholder here. The snapshot stores it after the
		// keys, which avoids copying it in memory.
		changed := slices.Clone(d.changed)
		for i := range changed {
			if changed[i].Aside != nil {
				changed[i] = changed[i].Apart()
			}
		}
		b = AppendHeldKeys(b, changed)
	}
	if len(l.staged) > 0 {
		b = l.appendStaged(b)
	}
	return string(b)
}

// parse is the inverse of format. All keys of the snapshot must already be loaded.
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
	l.locked = map[watchedKey]*lockedKey{}
	for range r.Count() {
		lo := &lockSet{tx: r.across(), number: r.Number(), parts: r.Bytes()}
		for range r.Count() {
			k := &lockedKey{watchedKey: watchedKey{int(r.Number()), string(r.Bytes())}, writes: r.Byte() == 1, expireAt: int64(r.Number())}
			if !IsDatabase(k.db) || l.locked[k.watchedKey] != nil {
				r.Fail()
				break
			}
			if k.exists = l.m.ks.DB(k.db).Find(hashslot.Of([]byte(k.key)), []byte(k.key)) != nil; k.counts() {
				l.there++
			}
			lo.hides = lo.hides || k.hidden()
			l.enter(lo, k)
		}
		l.locks = append(l.locks, lo)
	}
	for range r.Count() {
		d := &pendingWriteBack{tx: r.across(), participant: uint32(r.Number()), number: r.Number(), at: r.Number()}
		d.changed = r.heldKeys()
		l.writeBacks = append(l.writeBacks, d)
	}
	l.parseStaged(&r)
	if r.Bad || len(r.Rest) > 0 {
		return fmt.Errorf("%w: field %s is %.80q", ErrSnapshot, auxLending, text)
	}
	l.newWork = len(l.locks)+len(l.writeBacks)+len(l.decisions)+len(l.staged) > 0
	return nil
}

// AppendHeldKeys encodes the number of keys, and for each its database, name, expiry, a byte that
// is 1 if it exists, and its value.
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

// ParseHeldKeys is the inverse of AppendHeldKeys, and also returns the remaining bytes. The keys
// refer to b.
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
