package keycmd

import (
	"bytes"
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// rename implements RENAME key newkey. The expiry goes with the value.
//
// Source: Redis 7.0 docs for RENAME. Reply: OK, or an error if key is missing.
func rename(c *call.WriteCall) {
	if renameKey(c, false) {
		c.OK()
	}
}

// renamenx implements RENAMENX key newkey. Reply: 1 if it was renamed, 0 if
// newkey exists, or an error if key is missing.
func renamenx(c *call.WriteCall) {
	if renameKey(c, true) {
		c.Int(1)
	}
}

// renameKey renames a key and returns true, or writes the reply and returns false. If keep is set,
// it does not overwrite the destination. Otherwise, renaming a key to itself succeeds.
func renameKey(c *call.WriteCall, keep bool) bool {
	from, to := c.Args[1], c.Args[2]
	e := c.Modify(from)
	switch {
	case e == nil:
		c.Error(call.ErrNoSuchKey)
		return false
	case bytes.Equal(from, to) && keep:
		c.Int(0)
		return false
	case bytes.Equal(from, to):
		return true
	case !c.Rules().Has(rules.StandaloneSeries) && pinned(c, from, e):
		return false
	}
	linked := e.RefuseMove(from) != ""
	if linked {
		t := e.ObjectType()
		if keep && c.Modify(to) != nil {
			c.Int(0)
			return false
		}
		if !c.Relink(t, from, to) {
			return false
		}
		e = c.Modify(from) // Deleting an expired key may have moved the entry.
	}
	v, at := e.Value, e.ExpireAt()
	if old := c.Modify(to); old != nil {
		if keep {
			c.Int(0)
			return false
		}
		c.Keyspace().Delete(c.DB, hashslot.Of(to), to)
	}
	c.Create(c.DB, to, v, at)
	c.Keyspace().Delete(c.DB, hashslot.Of(from), from)
	c.Modified(from)
	c.Modified(to)
	c.AddChanges(-1)
	if linked {
		c.PropagateAlways()
	}
	c.Notify('g', "rename_from", from)
	c.Notify('g', "rename_to", to)
	return true
}

// pinned reports whether a value must stay at its key. If so, it writes the error.
func pinned(c *call.WriteCall, key []byte, e *keyspace.Entry) bool {
	refusal := e.RefuseMove(key)
	if refusal != "" {
		c.Error(refusal)
	}
	return refusal != ""
}

// copyKey implements COPY source destination [DB destination-db] [REPLACE].
//
// Source: Redis 7.0 docs for COPY. Reply: 1 if it was copied, 0 if source is
// missing or destination exists.
func copyKey(c *call.WriteCall) {
	from, to := c.Args[1], c.Args[2]
	db, replace := c.DB, false
	for i := 3; i < len(c.Args); i++ {
		switch a := c.Args[i]; {
		case call.IsWord(a, "REPLACE"):
			replace = true
		case call.IsWord(a, "DB") && i+1 < len(c.Args):
			i++
			var ok bool
			if db, ok = c.DBArg(i); !ok {
				return
			}
		default:
			c.Error(call.ErrSyntax)
			return
		}
	}
	if db == c.DB && bytes.Equal(from, to) {
		c.Error(errSameObject)
		return
	}
	e := c.Counted(from, c.Visit(c.DB, hashslot.Of(from), from))
	if e == nil {
		c.Int(0)
		return
	}
	slot := hashslot.Of(to)
	old := c.ModifyIn(db, slot, to)
	if old != nil && !replace {
		c.Int(0)
		return
	}
	// Look up the source again, because deleting an expired destination may have moved its entry.
	e = c.Keyspace().DB(c.DB).Find(hashslot.Of(from), from)
	v, at := e.Clone(), e.ExpireAt()
	if old != nil {
		c.Keyspace().Replace(db, slot, old, v)
	} else {
		c.Keyspace().Add(db, slot, to, v)
	}
	c.NotifyIn('n', "new", db, to)
	if at != 0 {
		c.Keyspace().SetExpire(db, slot, to, at)
	}
	c.ModifiedIn(db, to, call.ValueChange)
	c.NotifyIn('g', "copy_to", db, to)
	c.Int(1)
}

// move implements MOVE key db. Reply: 1 if the key was moved, or 0 if it is missing or already
// exists in db.
func move(c *call.WriteCall) {
	key := c.Args[1]
	if c.Clustered() {
		c.Error(errMoveCluster)
		return
	}
	db, ok := c.DBArg(2)
	if !ok {
		return
	}
	if db == c.DB {
		c.Error(errSameObject)
		return
	}
	slot := hashslot.Of(key)
	e := c.Modify(key)
	if e == nil {
		c.Int(0)
		return
	}
	if pinned(c, key, e) {
		return
	}
	v, at := e.Value, e.ExpireAt()
	if c.ModifyIn(db, slot, key) != nil {
		c.Int(0)
		return
	}
	c.Create(db, key, v, at)
	c.Keyspace().Delete(c.DB, slot, key)
	c.Modified(key)
	c.ModifiedIn(db, key, call.ValueChange)
	c.AddChanges(-1)
	c.Notify('g', "move_from", key)
	c.NotifyIn('g', "move_to", db, key)
	c.Int(1)
}

// moveTargetDB returns the destination database of MOVE, or -1.
func moveTargetDB(args [][]byte) int {
	if len(args) != 3 {
		return -1
	}
	db, _ := strconv.Atoi(string(args[2])) // The handler rejects an invalid number.
	return db
}

// copyTargetDB returns the database that the DB option of COPY names, or -1.
func copyTargetDB(args [][]byte) int {
	db := -1
	for i := 3; i+1 < len(args); i++ {
		if call.IsWord(args[i], "DB") {
			db, _ = strconv.Atoi(string(args[i+1])) // The handler rejects an invalid number.
		}
	}
	return db
}
