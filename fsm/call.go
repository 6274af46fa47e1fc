package fsm

import (
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// Looking keys up. All return nil for a key that is missing or has expired.
//
//	            for                                  type     hit or miss  access  snapshot
//	peek        a look that nobody is to notice      any      no           no      shares
//	look        questions about the key: TTL, TYPE   any      yes          no      shares
//	find        reads of a value                     any      yes          yes     shares
//	findKind    reads of a value of one type         checked  yes          yes     shares
//	visit       writes that leave the entry alone    any      no           yes     shares
//	modify      writes that change it                any      no           yes     keeps
//	modifyKind  writes that change one type          checked  no           yes     keeps
//	take        the same that also reply it: GETDEL  checked  yes          yes     keeps
//
// Type: where it is checked, the error WRONGTYPE is written for a value of another one and the second result is false;
// the handler returns. Hit or miss: it counts in keyspace_hits and keyspace_misses, and a miss is announced as keymiss.
// Access: it counts for LRU and LFU, unless the client has sent CLIENT NO-TOUCH. Snapshot: one that is being written
// shares the entry; "keeps" means that it gets the old value first, and only then may a handler change the entry. The
// lookups of writes delete a key that has expired; those of reads leave that to a later entry.
//
// Changing keys, each for a key that may exist or not:
//
//	put          sets any value and removes the expiry
//	putString    sets a string, of which it makes a copy; the expiry as the argument says
//	remove       deletes
//	expireAt     sets the expiry; persist removes it
//
// None of these announces the change to WATCH and others: call changed, or shrunk for a collection that lost elements,
// which deletes it with the last one.

// Request is what a command has to do with its client: the arguments, with the readers of options, and the reply. It knows no data.
type Request struct {
	*resp.Writer
	Args [][]byte // Args[0] is the command's name (a subcommand's name is Args[1])
}

// ReadCall is one run of a read command: arguments, the state as it is now, and
// the reply. Handlers look up, check the type and answer; a lookup helper that
// meets a value of the wrong type has written the error already.
//
// Arguments and everything looked up are valid until the handler returns.
type ReadCall struct {
	Request
	DB int

	now  int64 // Unix ms; a key whose expiry is not after now is gone
	m    *Machine
	rand Rand

	nested *Nested // see Op
	as     *RunAs  // see Op

	hits, misses int64
	seen         seen // left behind at the keys that are accessed
	// aged is set when a key counted as gone by now but not yet by the time
	// the group has committed: the answer must not be given before that time
	// is committed, or a later leader with a slower clock could revive it.
	aged bool
	// sweep is Unit.Sweep.
	sweep bool
	// stores is set by a read that would store something: see logged.go.
	stores bool

	scripted bool        // a script runs the command
	patient  bool        // the read isn't stale: no script is looked for among those that clients brought to a replica
	attempt  *attempt    // of a script that is tried as a read; else nil
	held     *attempt    // holds back the events of a read until it is known not to be repeated
	wanted   *wantedKeys // of a script on the read path; nil: none yet
	readonly bool        // Unit.ReadOnly

	slotted *byte    // where the key begins whose slot is known, or nil
	slot    uint16   // that slot
	across  []uint16 // Op.Across

	later *Unit // whose Finish may do what is left, see inSteps; nil: nobody calls it

	waiter *Waiter // of a blocking command that may wait
	wants  *Wait   // what it waits for, once the handler has said so
}

// Now returns the time of the call in Unix milliseconds.
func (c *ReadCall) Now() int64 { return c.now }

// Rand returns the call's random numbers: of the entry's seed in a write.
func (c *ReadCall) Rand() *Rand { return &c.rand }

// Limits returns the thresholds of the compact encodings.
func (c *ReadCall) Limits() *keyspace.Limits { return &c.m.ks.Limits }

// db returns the call's database.
func (c *ReadCall) db() *keyspace.DB { return c.m.ks.DB(c.DB) }

// begin makes a step the one that the call is for.
func (c *ReadCall) begin(op *Op) {
	c.Args, c.DB, c.nested, c.as, c.seen.no = op.Args, op.DB, op.Nested, op.RunAs, op.NoTouch
	c.slotted, c.across, c.wanted = nil, op.Across, nil
	// Outside cluster mode the keys of a step need not share its slot; 0 may mean that
	// it isn't known.
	if c.m.owned != nil && op.Slot > 0 && op.Across == nil && len(op.Args) > 1 && len(op.Args[1]) > 0 {
		c.slotted, c.slot = &op.Args[1][0], uint16(op.Slot)
	}
}

// slotOf returns the hash slot of a key. That of a step's first argument, if it is a key, is
// mostly known: whoever sent or looked ahead has worked it out.
func (c *ReadCall) slotOf(key []byte) uint16 {
	if c.slotted != nil && len(key) > 0 && &key[0] == c.slotted {
		return c.slot
	}
	return hashslot.Of(key)
}

// peek returns the entry of key or nil if it is missing or expired. It doesn't
// count as a hit or a miss.
func (c *ReadCall) peek(key []byte) *keyspace.Entry {
	return c.alive(c.db().Find(c.slotOf(key), key))
}

// alive returns e, or nil if it has expired.
func (c *ReadCall) alive(e *keyspace.Entry) *keyspace.Entry {
	if e == nil {
		return nil
	}
	if c.gone(e.ExpireAt()) {
		return nil
	}
	if at := e.NextFieldExpiry(); at != 0 && c.passed(at) {
		if l := c.living(e.Hash()); l.noneLeft() {
			return nil
		}
	}
	return e
}

// find is peek, counted in keyspace_hits and keyspace_misses, and an access to
// the key.
func (c *ReadCall) find(key []byte) *keyspace.Entry {
	e := c.peek(key)
	if e == nil {
		c.misses++
		c.miss(key)
		return nil
	}
	c.hits++
	switch { // touch, which the compiler doesn't inline
	case c.seen.no:
	case c.seen.counts:
		c.count(e)
	default:
		e.SetAccess(c.seen.clock)
	}
	return e
}

// look is find for a command that asks about the key, not for its value, and
// leaves the time of its last access alone.
func (c *ReadCall) look(key []byte) *keyspace.Entry {
	e := c.peek(key)
	if e == nil {
		c.misses++
		c.miss(key)
	} else {
		c.hits++
	}
	return e
}

// miss announces that a key isn't there.
func (c *ReadCall) miss(key []byte) {
	// An aged call is repeated, and so is one that wants keys of other groups.
	if !c.aged && !c.wanted.any() && listened(c.m) && (c.m.scratch == nil || c.attempt != nil) {
		outletOf(c.m).event(holderOf(c), 'm', "keymiss", c.DB, key)
	}
}

// holderOf returns what holds back what others are to hear; nil: they hear it at once.
func holderOf(c *ReadCall) *attempt {
	switch {
	case c.attempt != nil:
		return c.attempt
	case c.m.savepoint != nil:
		return &c.m.savepoint.held
	}
	return c.held
}

// findKind is find for a value of one type. It returns nil, true for a missing
// key, and nil, false after it has written WRONGTYPE.
func (c *ReadCall) findKind(key []byte, kind keyspace.Kind) (*keyspace.Entry, bool) {
	e := c.find(key)
	if e != nil && e.Kind() != kind {
		c.Error(errWrongType)
		return nil, false
	}
	return e, true
}

// WriteCall is one run of a write command. It can do all that a ReadCall can,
// and change the state. Whatever it changes it announces: dirty for INFO and
// the digest, modified for WATCH, notify for keyspace notifications.
type WriteCall struct {
	ReadCall
	fed bool // the handler has said what its effects are: see feed.go
}

// Rules returns the feature level by which the running entry is applied: what a command does may
// depend on it.
func (c *WriteCall) Rules() rules.Level { return c.m.runs }

// modify returns the entry of key, ready to be changed in place, or nil if it is
// missing. An expired key is deleted first. As in Redis it doesn't count as a
// hit or a miss; a write that replies what it found uses take instead.
func (c *WriteCall) modify(key []byte) *keyspace.Entry {
	return c.modifyIn(c.DB, c.slotOf(key), key)
}

func (c *WriteCall) modifyIn(db int, slot uint16, key []byte) *keyspace.Entry {
	e := c.visit(db, slot, key)
	if e != nil {
		c.m.ks.Modify(db, slot, e)
	}
	return e
}

// visit is modifyIn for an entry that will not be changed.
func (c *WriteCall) visit(db int, slot uint16, key []byte) *keyspace.Entry {
	e := c.m.ks.DB(db).Find(slot, key)
	if e == nil {
		return nil
	}
	if at := e.ExpireAt(); at != 0 && c.passed(at) {
		c.m.expire(db, slot, key)
		return nil
	}
	if at := e.NextFieldExpiry(); at != 0 && c.passed(at) {
		c.m.expireFields(db, slot, e, e.Hash().Len())
		if e = c.m.ks.DB(db).Find(slot, key); e == nil {
			return nil
		}
	}
	c.touch(e)
	return e
}

// modifyKind is modify for a value of one type; see findKind.
func (c *WriteCall) modifyKind(key []byte, kind keyspace.Kind) (*keyspace.Entry, bool) {
	e := c.modify(key)
	if e != nil && e.Kind() != kind {
		c.Error(errWrongType)
		return nil, false
	}
	return e, true
}

// take is modifyKind, counted in keyspace_hits and keyspace_misses: for writes
// that also read (GETSET, GETDEL).
func (c *WriteCall) take(key []byte, kind keyspace.Kind) (*keyspace.Entry, bool) {
	e := c.takeAny(key)
	if e != nil && e.Kind() != kind {
		c.Error(errWrongType)
		return nil, false
	}
	return e, true
}

// takeAny is take for values of any type.
func (c *WriteCall) takeAny(key []byte) *keyspace.Entry { return c.counted(key, c.modify(key)) }

// counted counts a lookup that has found e, or nil, as a hit or a miss.
func (c *WriteCall) counted(key []byte, e *keyspace.Entry) *keyspace.Entry {
	if e != nil {
		c.hits++
		return e
	}
	c.misses++
	c.notify('m', "keymiss", key)
	return nil
}

// put sets key to v, which the keyspace takes over, removes its expiry, and returns its entry.
func (c *WriteCall) put(key []byte, v keyspace.Value) *keyspace.Entry {
	return c.store(c.DB, key, v, false)
}

// store sets key of a database to v. It announces a key that wasn't there as
// "new", which Redis does before the event of the command.
func (c *WriteCall) store(db int, key []byte, v keyspace.Value, keepTTL bool) *keyspace.Entry {
	slot := c.slotOf(key)
	e := c.modifyIn(db, slot, key)
	if e == nil {
		e = c.m.ks.Add(db, slot, key, v)
		c.m.notify('n', "new", db, key)
		return e
	}
	e.SetValue(v)
	if !keepTTL {
		c.m.ks.Unexpire(db, e)
	}
	return e
}

// putString sets key to the string b, of which a copy is made, as put does;
// keepTTL leaves the expiry alone.
func (c *WriteCall) putString(key, b []byte, keepTTL bool) {
	slot := c.slotOf(key)
	e := c.visit(c.DB, slot, key)
	if e == nil {
		c.m.ks.AddString(c.DB, slot, key, b)
		c.notify('n', "new", key)
		return
	}
	c.m.ks.Overwrite(c.DB, slot, e, b)
	if !keepTTL {
		c.m.ks.Unexpire(c.DB, e)
	}
}

// remove deletes key and reports whether it was there and not expired.
func (c *WriteCall) remove(key []byte) bool {
	slot := c.slotOf(key)
	if c.modifyIn(c.DB, slot, key) == nil {
		return false
	}
	return c.m.ks.Delete(c.DB, slot, key)
}

// expireAt sets the expiry of an existing key in Unix milliseconds.
func (c *WriteCall) expireAt(key []byte, at int64) {
	c.m.ks.SetExpire(c.DB, c.slotOf(key), key, at)
}

// persist removes the expiry of key and reports whether it had one.
func (c *WriteCall) persist(key []byte) bool {
	return c.m.ks.Persist(c.DB, c.slotOf(key), key)
}

// changed announces that key was created, changed or deleted: class and event
// are those of Redis's keyspace notifications ('$' "set", 'g' "del", ...).
func (c *WriteCall) changed(class byte, event string, key []byte) {
	c.modified(key)
	c.notify(class, event, key)
}

// modified announces a change for WATCH, INFO's changes counter and the digest.
func (c *WriteCall) modified(key []byte) { c.m.modified(c.DB, key) }

// also counts n changes more for what was announced as one: Redis counts elements.
func (c *WriteCall) also(n int) { c.m.changed += int64(n) }

// notify announces a keyspace event.
func (c *WriteCall) notify(class byte, event string, key []byte) {
	c.m.notify(class, event, c.DB, key)
}

// shrunk announces that elements were taken out of the collection at key, of
// which left are left, and deletes it with the last one.
func (c *WriteCall) shrunk(class byte, event string, key []byte, left int) {
	c.changed(class, event, key)
	if left == 0 {
		c.remove(key)
		c.notify('g', "del", key)
	}
}
