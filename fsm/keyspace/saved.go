package keyspace

import (
	"slices"

	"github.com/quorate/quorate/internal/pin"
)

// Savepoint holds the earlier state of keys for a rollback. The caller must end it with Undo or
// Forget. The zero value is empty.
//
// Saving a large collection is cheap: lists and streams are copy-on-write, and large dictionaries
// record only their changes (journal.go).
type Savepoint struct {
	keys  []savedKey
	saved map[savedName]int // The position in keys.

	patches []savedPatch
	patched map[savedName]int // The memory of each key's patches.
}

type savedName struct {
	db  int
	key string
}

type savedKey struct {
	savedName
	slot               uint16
	existed, journaled bool
	pinned             bool // The value is a long string, which is copied only if it is changed.
	released           bool // Patches have taken its place.
	value              Value
	at                 int64 // expiry, Unix ms; 0: none
	access             uint32
}

// Save records the state or absence of a key that the caller is about to change. It does nothing if
// the key is already saved.
func (p *Savepoint) Save(ks *Keyspace, db int, slot uint16, key []byte) {
	if _, saved := p.saved[savedName{db, string(key)}]; saved {
		return
	}
	k := savedKey{savedName: savedName{db, string(key)}, slot: slot}
	if e := ks.DB(db).Find(slot, key); e != nil {
		k.existed, k.at, k.access = true, e.ExpireAt(), e.Access()
		k.save(e)
	}
	if p.saved == nil {
		p.saved = map[savedName]int{}
	}
	p.saved[k.savedName] = len(p.keys)
	p.keys = append(p.keys, k)
}

func (k *savedKey) save(e *Entry) {
	switch table, set, zset := e.journaled(); {
	case table != nil:
		table.beginJournal()
	case set != nil:
		set.dict.beginJournal()
	case zset != nil:
		zset.dict.beginJournal()
	case e.kind == KindList && !e.isPackedList():
		k.value = NewListValue(e.List().share())
		return
	case e.kind == KindString && e.enc != encInt && pin.Possible(e.bytes()):
		k.value.become(e.Value)
		k.pinned = true
		pin.Add(e.bytes())
		return
	default:
		k.value = e.Clone()
		return
	}
	k.value.become(e.Value)
	k.journaled = true
}

// Forget releases the savepoint and keeps the changes.
func (p *Savepoint) Forget() {
	for i := range p.keys {
		p.keys[i].end(false)
	}
}

// end ends the journal or the pin, if there is one.
func (k *savedKey) end(undo bool) {
	if k.pinned {
		pin.Remove(k.value.bytes())
	}
	if !k.journaled {
		return
	}
	switch table, set, zset := k.value.journaled(); {
	case table != nil && undo:
		table.undo()
	case table != nil:
		table.endJournal()
	case set != nil && undo:
		set.undo()
	case set != nil:
		set.dict.endJournal()
	case zset != nil && undo:
		zset.undo()
	case zset != nil:
		zset.dict.endJournal()
	}
}

// Undo restores the saved keys. The caller must call Keyspace.Settle afterwards.
func (p *Savepoint) Undo(ks *Keyspace) {
	p.keys = slices.DeleteFunc(p.keys, func(k savedKey) bool { return k.released })
	// Announce all modifications before undoing any journal, because a value may have moved to
	// another key.
	for i := range p.keys {
		k := &p.keys[i]
		if e := ks.DB(k.db).Find(k.slot, []byte(k.key)); e != nil {
			ks.Modify(k.db, k.slot, e)
		}
	}
	for i := range p.keys {
		p.keys[i].end(true)
	}
	for i := range p.keys {
		k := &p.keys[i]
		key := []byte(k.key)
		if !k.existed {
			ks.Delete(k.db, k.slot, key)
			continue
		}
		if e := ks.DB(k.db).Find(k.slot, key); k.pinned && len(ks.hooks) > 0 && (e == nil || e.body != k.value.body) {
			k.value = k.value.Clone() // A snapshot may have taken over the bytes.
		}
		ks.Set(k.db, k.slot, key, k.value, false)
		if k.at != 0 {
			ks.SetExpire(k.db, k.slot, key, k.at)
		}
		ks.DB(k.db).Find(k.slot, key).SetAccess(k.access)
	}
	p.undoPatches(ks)
}
