package call

import (
	"math"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// WriteCall is one run of a write command. It can do all that a ReadCall can, and change the data.
//
// The methods that change keys do not announce the change. The handler must call Changed or Shrunk
// for each key, or WATCH, blocked clients, slot migration and other regions will miss it.
type WriteCall struct {
	ReadCall
}

// Rules returns the feature level of the running entry. A write's behavior may depend on it.
func (c *WriteCall) Rules() rules.Level { return c.env.EntryLevel }

// Keyspace returns all databases, for commands that move values between keys. Such a command must
// first look up each key with Modify or ModifyIn.
func (c *WriteCall) Keyspace() *keyspace.Keyspace { return c.env.Data }

// Reserve reports whether the primary's memory limits allow the values that the command has created
// or looked up with Modify to take this many bytes in total. All replicas get the same answer. The
// command must set Command.Reserves, and must leave what was refused out of its effects, because
// effects are replayed without a limit.
func (c *WriteCall) Reserve(bytes int64) bool {
	return c.Shard().Replaying || c.env.Host.Reserve(bytes)
}

// Visit returns the entry of a key that will not be changed, or nil. Like all lookups of a write, it
// first deletes the key or its fields if they have expired.
func (c *WriteCall) Visit(db int, slot uint16, key []byte) *keyspace.Entry {
	e := c.env.Data.DB(db).Find(slot, key)
	if e == nil {
		return nil
	}
	if at, field := e.ExpireAt(), e.NextFieldExpiry(); at != 0 && c.Passed(at) || field != 0 && c.Passed(field) {
		if e = c.env.Host.Expire(db, slot, key, e); e == nil {
			return nil
		}
	}
	c.env.Touch(e)
	return e
}

// Modify returns the entry of key, ready to be changed in place, or nil. As in Redis, it does not
// count as a hit or a miss.
func (c *WriteCall) Modify(key []byte) *keyspace.Entry { return c.ModifyIn(c.DB, c.SlotOf(key), key) }

// ModifyIn is like Modify, for any database.
func (c *WriteCall) ModifyIn(db int, slot uint16, key []byte) *keyspace.Entry {
	e := c.Visit(db, slot, key)
	if e != nil {
		c.env.Data.Modify(db, slot, e)
	}
	return e
}

// Relink calls Family.Relink for a value of type t.
func (c *WriteCall) Relink(t *keyspace.ObjectType, from, to []byte) bool {
	return c.env.Host.(ExtendedHost).Relink(t, from, to)
}

// AcquireLinked must precede the lookup of a key that a value names, in a command with WritesLinks. If
// it returns false, the key is locked or in another shard, and the handler must reply with an error.
// Where it can, the machine then discards this run and repeats it with the key.
func (c *WriteCall) AcquireLinked(key []byte) bool { return c.env.Host.AcquireLinked(key) }

// AcquireNewest is like AcquireLinked, but requests only the elements from a time on. If the key holds
// an excerpt that lacks some, the handler must call AcquireLinked before it changes anything.
func (c *WriteCall) AcquireNewest(key []byte, from int64) (whole, ok bool) {
	return c.env.Host.(ExtendedHost).AcquireNewest(key, from)
}

// RepeatAtOwner must follow each change to a transferred key from AcquireNewest. If the key holds an
// excerpt, its shard runs the command on the whole value.
func (c *WriteCall) RepeatAtOwner(key []byte, args [][]byte) {
	c.env.Host.(ExtendedHost).RepeatAtOwner(key, args)
}

// ModifyKind is like Modify, with the type check of FindKind.
func (c *WriteCall) ModifyKind(key []byte, kind keyspace.Kind) (*keyspace.Entry, bool) {
	return c.checkKind(c.Modify(key), kind)
}

// Take is like ModifyKind, but counts as a hit or a miss. It is for writes that reply with the value.
func (c *WriteCall) Take(key []byte, kind keyspace.Kind) (*keyspace.Entry, bool) {
	return c.checkKind(c.TakeAny(key), kind)
}

// TakeAny is like Take, for a value of any type.
func (c *WriteCall) TakeAny(key []byte) *keyspace.Entry { return c.Counted(key, c.Modify(key)) }

// Counted counts the lookup that has found e as a hit, or as a miss if e is nil. It returns e.
func (c *WriteCall) Counted(key []byte, e *keyspace.Entry) *keyspace.Entry {
	if c.CountLookup(e); e == nil {
		c.Notify('m', "keymiss", key)
	}
	return e
}

// Put sets key to v, removes its expiry, and returns its entry. The keyspace takes ownership of v.
func (c *WriteCall) Put(key []byte, v keyspace.Value) *keyspace.Entry {
	return c.Store(c.DB, key, v, false)
}

// Store is like Put, for any database, and can keep the expiry. For a missing key it raises the event
// "new", which in Redis precedes the command's own event.
func (c *WriteCall) Store(db int, key []byte, v keyspace.Value, keepTTL bool) *keyspace.Entry {
	slot := c.SlotOf(key)
	e := c.ModifyIn(db, slot, key)
	if e == nil {
		e = c.env.Data.Add(db, slot, key, v)
		c.NotifyIn('n', "new", db, key)
		return e
	}
	e.SetValue(v)
	if !keepTTL {
		c.env.Data.Unexpire(db, e)
	}
	return e
}

// Create stores a value under a missing key, with an expiry unless at is zero.
func (c *WriteCall) Create(db int, key []byte, v keyspace.Value, at int64) {
	c.Store(db, key, v, false)
	if at != 0 {
		c.env.Data.SetExpire(db, hashslot.Of(key), key, c.replicable(at))
	}
}

// PutString sets key to a copy of b. It removes the expiry unless keepTTL is set.
func (c *WriteCall) PutString(key, b []byte, keepTTL bool) {
	slot, data := c.SlotOf(key), c.env.Data
	e := c.Visit(c.DB, slot, key)
	if e == nil {
		data.AddString(c.DB, slot, key, b)
		c.Notify('n', "new", key)
		return
	}
	data.Overwrite(c.DB, slot, e, b)
	if !keepTTL {
		data.Unexpire(c.DB, e)
	}
}

// Remove deletes key, and reports whether it existed and had not expired.
func (c *WriteCall) Remove(key []byte) bool {
	slot := c.SlotOf(key)
	return c.ModifyIn(c.DB, slot, key) != nil && c.env.Data.Delete(c.DB, slot, key)
}

// ExpireAt sets the expiry of an existing key, in Unix milliseconds.
func (c *WriteCall) ExpireAt(key []byte, at int64) {
	c.env.Data.SetExpire(c.DB, c.SlotOf(key), key, c.replicable(at))
}

// replicable lowers the highest expiry by a millisecond where other regions would read it as none.
func (c *WriteCall) replicable(at int64) int64 {
	if at == math.MaxInt64 && c.Rules().Has(rules.LatestExpiry) && c.Regions().ActiveActive() {
		return at - 1
	}
	return at
}

// FieldExpiry returns the expiry to store for a hash field that is to expire at the given time. As
// for keys, it lowers the highest expiry where other regions would read it as none.
func (c *WriteCall) FieldExpiry(at int64) int64 {
	if c.Rules().Has(rules.LatestFieldExpiry) {
		return c.replicable(at)
	}
	return at
}

// Persist removes the expiry of key, and reports whether it had one.
func (c *WriteCall) Persist(key []byte) bool { return c.env.Data.Persist(c.DB, c.SlotOf(key), key) }

// Changed announces that key was created, changed or deleted, and raises a keyspace event. class and
// event are those of Redis's keyspace notifications, such as '$' and "set".
func (c *WriteCall) Changed(class byte, event string, key []byte) {
	c.Modified(key)
	c.Notify(class, event, key)
}

// Shrunk is Changed for a collection that has lost elements. It deletes the key if none are left.
func (c *WriteCall) Shrunk(class byte, event string, key []byte, left int) {
	c.Changed(class, event, key)
	if left == 0 {
		c.Remove(key)
		c.Notify('g', "del", key)
	}
}

// Modified is Changed without the keyspace event.
func (c *WriteCall) Modified(key []byte) { c.env.Host.Changed(c.DB, key, ValueChange) }

// ModifiedIn is like Modified, for any database and any kind of change.
func (c *WriteCall) ModifiedIn(db int, key []byte, change Change) {
	c.env.Host.Changed(db, key, change)
}

// AddChanges corrects rdb_changes_since_last_save, in which each announced key counts as one change
// but Redis counts elements. It returns the number of changes of the running entry so far.
func (c *WriteCall) AddChanges(n int) int64 { return c.env.Host.AddChanges(n) }

// Notify raises a keyspace event.
func (c *WriteCall) Notify(class byte, event string, key []byte) {
	c.env.Host.Notify(class, event, c.DB, key)
}

// NotifyIn is like Notify, for any database.
func (c *WriteCall) NotifyIn(class byte, event string, db int, key []byte) {
	c.env.Host.Notify(class, event, db, key)
}
