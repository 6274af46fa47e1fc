package keyspace

import (
	"bytes"
	"slices"

	"github.com/quorate/quorate/internal/pin"
)

// This file lets a script or transaction roll back small writes to a long string without a copy of
// the whole string.
//
// A Savepoint shares a long string until it is changed, and the change then copies all of it. For
// SETBIT and the like, it instead records the bytes that they overwrite.

// savedPatch is a part of a long string before a write.
type savedPatch struct {
	savedName
	slot           uint16
	at             int64
	offset, length int // length is the old length of the whole string.
	old            []byte
}

// SaveRange is Save for a write that changes at most n bytes at offset, and may extend the string. The
// key must not have expired.
func (p *Savepoint) SaveRange(ks *Keyspace, db int, slot uint16, key []byte, offset, n int) {
	e := ks.DB(db).Find(slot, key)
	if e == nil || e.kind != KindString || e.StrLen() < pin.MinBytes {
		p.Save(ks, db, slot, key)
		return
	}
	s := e.bytes()
	patch := savedPatch{savedName{db, string(key)}, slot, e.ExpireAt(), min(offset, len(s)), len(s), nil}
	if p.patched == nil {
		p.patched = map[savedName]int{}
	}
	const patchBytes = 128
	if p.patched[patch.savedName] += n + patchBytes; p.patched[patch.savedName] > len(s) {
		p.Save(ks, db, slot, key) // One copy is now cheaper than more patches.
		return
	}
	if i, saved := p.saved[patch.savedName]; saved {
		k := &p.keys[i]
		if !k.pinned || k.value.body != e.body || k.value.StrLen() != len(s) {
			return
		}
		patch.at = k.at // Only the expiry can have changed.
		p.release(i)
	}
	patch.old = bytes.Clone(s[patch.offset:min(patch.offset+n, len(s))])
	p.patches = append(p.patches, patch)
}

// release forgets the saved key at position i.
func (p *Savepoint) release(i int) {
	k := &p.keys[i]
	k.end(false)
	k.pinned, k.released = false, true
	delete(p.saved, k.savedName)
}

// undoPatches must follow the restoration of the saved keys, which were saved after their patches.
func (p *Savepoint) undoPatches(ks *Keyspace) {
	for _, patch := range slices.Backward(p.patches) {
		ks.Settle()
		key := []byte(patch.key)
		e := ks.DB(patch.db).Find(patch.slot, key)
		ks.Modify(patch.db, patch.slot, e)
		e.SetRange(patch.offset, patch.old)
		s := e.bytes()[:patch.length]
		if cap(s) > 2*len(s) { // MemUsage would not count the rest.
			s = bytes.Clone(s)
		}
		if e.become(ownString(s)); patch.at != 0 {
			ks.SetExpire(patch.db, patch.slot, key, patch.at)
		} else if e.ExpireAt() != 0 {
			ks.Persist(patch.db, patch.slot, key)
		}
	}
}
