package keyspace

import (
	"slices"

	"github.com/quorate/quorate/internal/pin"
)

// Savepoint is keys as they were, for somebody who may want that back: Undo or Forget must follow, and end it. Of lists and streams, whose versions can share
// what neither changes, next to nothing is copied, and of large dictionaries only what is changed (journal.go). The zero value is empty.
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
	slot             uint16
	there, journaled bool
	pinned           bool // The value is a long string, which is copied only if it is changed.
	released         bool // Patches have taken its place.
	value            Value
	at               int64 // expiry, Unix ms; 0: none
	access           uint32
}

// Save saves a key, whether it is there or not, unless it was saved before. The next to change it is the caller.
func (p *Savepoint) Save(ks *Keyspace, db int, slot uint16, key []byte) {
	if _, saved := p.saved[savedName{db, string(key)}]; saved {
		return
	}
	k := savedKey{savedName: savedName{db, string(key)}, slot: slot}
	if e := ks.DB(db).Find(slot, key); e != nil {
		k.there, k.at, k.access = true, e.ExpireAt(), e.Access()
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

// Forget says that nobody will want the keys back.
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

// Undo makes the keys what they were. Settle must follow.
func (p *Savepoint) Undo(ks *Keyspace) {
	p.keys = slices.DeleteFunc(p.keys, func(k savedKey) bool { return k.released })
	for i := range p.keys { // before their values change: a value may be another key's by now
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
		if !k.there {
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
