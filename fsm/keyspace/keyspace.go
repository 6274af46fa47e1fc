package keyspace

import (
	"cmp"
	"math"
	"slices"
	"unsafe"
)

// Keyspace is all the data of one group: its databases and the index of
// expiries. Reads may run beside each other; a change needs the keyspace alone.
type Keyspace struct {
	Limits Limits
	Fresh  uint32 // what is known about the accesses to a key that is new

	dbs         []*DB // as many as there were at the start, and more if there are keys of others
	aside       *DB
	bySlot      bool  // see ExpireBySlot
	expiring    []int // see mayExpire
	parked      bool  // see parked.go
	hooks       []*beforeWrite
	observer    Observer // may be nil
	opened      []opened
	freed       []freed // in the order in which it was
	backlog     []retainedBlocks
	flushed     []*DB
	spareList   *List  // the last one that was packed, for reuse; may be nil
	newHoles    int    // see TakeHoles
	newExpiries int    // see TakeNewExpiries
	tight       bool   // see SetTight
	compacted   int    // how many databases the current pass of Compact has finished
	moves       uint64 // counts what may move entries in memory
}

// beforeWrite is a hook. It is compared by address.
type beforeWrite struct {
	call func(db *DB, slot uint16, w Written)
	dbs  []*DB // Those that existed when it was installed.
}

// Written says what is about to change in a slot. Keys that are added are announced
// with nothing in it.
type Written struct {
	Value *Entry // its value is changed in place or moved to another key
	Entry *Entry // it is changed itself, or gives up its place
	Last  *Entry // comes to lie in Entry's place, if not nil
}

// New returns an empty keyspace that has the given number of databases from the start, and one aside.
func New(databases int, limits Limits) *Keyspace {
	ks := &Keyspace{Limits: limits, aside: newAside()}
	for range databases {
		ks.dbs = append(ks.dbs, newDB())
	}
	return ks
}

// Databases returns the number of databases that are here: whoever looks at all keys looks at these. How many clients may use is a
// matter of the configuration, and there can be keys in others, as it was another one before, or as another node's is.
func (ks *Keyspace) Databases() int { return len(ks.dbs) }

// MostDatabases is how many databases there can be.
const MostDatabases = 1<<16 - 1

// Aside is the number of a database that clients don't see. What the server keeps about keys lies there, in their slots: it moves with
// them, is in snapshots, expires and takes memory like them. It is empty below rules.Once.
const Aside = 1<<31 - 1

// nothing is a database that has no keys yet.
var nothing DB

// DB returns database i, for reading. It may have no keys yet, and not be here.
func (ks *Keyspace) DB(i int) *DB {
	if uint(i) < uint(len(ks.dbs)) {
		return ks.dbs[i]
	}
	return ks.other(i)
}

// all yields the databases with their numbers, in ascending order.
func (ks *Keyspace) all(yield func(int, *DB) bool) {
	for i, d := range ks.dbs {
		if !yield(i, d) {
			return
		}
	}
	yield(Aside, ks.aside)
}

func (ks *Keyspace) other(i int) *DB {
	if i == Aside {
		return ks.aside
	}
	return &nothing
}

// place returns where database i is, which is here from now on.
func (ks *Keyspace) place(i int) **DB {
	if i == Aside {
		return &ks.aside
	}
	for i >= len(ks.dbs) {
		ks.dbs = append(ks.dbs, newDB())
	}
	return &ks.dbs[i]
}

// BeforeWrite installs a function that is called before any key of a slot of a database
// changes. A snapshot uses it to save what it has not written yet. remove must not be called from a
// hook, or while a command reads a database that it has flushed.
//
// Flush and Swap don't call it: they change which databases the keyspace has,
// not what is in one. Who wants to know the databases as they were keeps what
// DB returned.
func (ks *Keyspace) BeforeWrite(hook func(db *DB, slot uint16, w Written)) (remove func()) {
	h := &beforeWrite{hook, append(slices.Clone(ks.dbs), ks.aside)}
	ks.hooks = append(ks.hooks, h)
	return func() {
		ks.hooks = slices.DeleteFunc(ks.hooks, func(other *beforeWrite) bool { return other == h })
		if len(ks.hooks) == 0 {
			ks.closeAllViews()
		}
		if len(ks.opened) == 0 {
			ks.releaseFlushed() // no command may come for long, and it may be all there was
		}
	}
}

// touch calls the hooks, and tells the observer about an existing key.
func (ks *Keyspace) touch(db int, slot uint16, w Written) {
	if ks.observer != nil || len(ks.hooks) > 0 {
		ks.announce(db, slot, w)
	}
}

func (ks *Keyspace) announce(db int, slot uint16, w Written) {
	if e := cmp.Or(w.Value, w.Entry); e != nil && ks.observer != nil {
		ks.observer.Changing(db, e.Key(), e)
	}
	for _, h := range ks.hooks {
		h.call(ks.DB(db), slot, w)
	}
}

// Set gives key a value, which the keyspace takes over; nobody must go on using it. A key that exists
// keeps its expiry if keepTTL is set and loses it otherwise. Settle must follow.
func (ks *Keyspace) Set(db int, slot uint16, key []byte, v Value, keepTTL bool) {
	e := ks.DB(db).Find(slot, key)
	if e == nil {
		ks.Add(db, slot, key, v)
		return
	}
	ks.Modify(db, slot, e)
	e.SetValue(v)
	if !keepTTL {
		ks.Unexpire(db, e)
	}
}

// Expect prepares a database for a number of keys in that many slots, which are about
// to be loaded. Nothing is relied on: room is only made as keys come. With no keys
// nothing is expected any more.
func (ks *Keyspace) Expect(db, keys, slots int) {
	// Half of the slots get more than the mean, few get more than this.
	mean := float64(keys) / float64(max(slots, 1))
	(*ks.place(db)).expect = int(mean + math.Sqrt(mean))
}

// Reserve prepares a slot for n new keys. Like Add, it invalidates pointers to entries.
func (ks *Keyspace) Reserve(db int, slot uint16, n int) {
	if d := ks.DB(db); d.slots != nil {
		d.slots[slot].Reserve(d.slots[slot].Len() + n)
		ks.moves++
	}
}

// Add is Set for a key that doesn't exist, and returns its entry.
func (ks *Keyspace) Add(db int, slot uint16, key []byte, v Value) *Entry {
	d, e := ks.add(db, slot, key)
	e.SetValue(v)
	e.Spare |= openBit
	ks.opened = append(ks.opened, opened{d, slot, 0, ks.moves, e, e.Key(), nil, nil})
	return e
}

// AddString is Add of what NewString(b) returns. It needs no Settle, but may have one.
func (ks *Keyspace) AddString(db int, slot uint16, key, b []byte) {
	d, e := ks.add(db, slot, key)
	ks.setString(d, e, b)
	d.charge(e, e.MemUsage())
}

// AddCopy is Add of a copy of a string, in memory of the keyspace's own. It needs no Settle, but
// may have one.
func (ks *Keyspace) AddCopy(db int, slot uint16, key []byte, v *Value) {
	d, e := ks.add(db, slot, key)
	var p unsafe.Pointer
	if v.isBytes() {
		p = d.mem.Alloc(int(v.len))
	}
	if p != nil {
		e.become(*v)
		e.moveTo(p, v.bytes())
	} else {
		e.become(v.Clone())
		d.noteLabels(e)
		ks.noteTimed(d, slot, e, nil)
	}
	d.charge(e, e.MemUsage())
}

// add adds a key with the empty string.
func (ks *Keyspace) add(db int, slot uint16, key []byte) (*DB, *Entry) {
	d := *ks.place(db)
	ks.touch(db, slot, Written{})
	d.init()
	if d.expect > 0 {
		d.slots[slot].prepare(d.expect)
	}
	name := d.newName(key)
	name.Spare |= ks.Fresh & accessMask
	d.slots[slot].fit()
	i := d.slots[slot].Add(Entry{Name: name})
	d.count(slot, 1)
	ks.moves++
	if ks.observer != nil {
		ks.observer.Changing(db, d.slots[slot].At(i).Key(), nil)
	}
	return d, d.slots[slot].At(i)
}

// Replace does what Delete and Add would do to a key that exists, the order of
// the slot's keys included. Its entry e is what Find returned, and Modify has
// announced it.
func (ks *Keyspace) Replace(db int, slot uint16, e *Entry, v Value) {
	d := ks.DB(db)
	if dict := &d.slots[slot]; e != dict.At(dict.Len()-1) {
		key := []byte(e.Key())
		ks.Delete(db, slot, key)
		ks.Add(db, slot, key, v)
		return
	}
	// The last key would come back to where it was.
	ks.persist(d, e)
	e.SetValue(v)
	e.Spare = ks.Fresh&accessMask | openBit | e.Spare&trailerBit
}

// Unexpire removes the expiry, if there is one, of an entry that Modify has announced.
func (ks *Keyspace) Unexpire(db int, e *Entry) { ks.persist(ks.DB(db), e) }

// Delete removes key and reports whether it was there.
func (ks *Keyspace) Delete(db int, slot uint16, key []byte) bool {
	d := ks.DB(db)
	if d.slots == nil {
		return false
	}
	dict := &d.slots[slot]
	i := dict.Find(key)
	if i < 0 {
		return false
	}
	ks.touch(db, slot, Written{Entry: dict.At(i), Last: dict.At(dict.Len() - 1)})
	e := dict.At(i)
	ks.persist(d, e)
	d.forget(e)
	if e.Spare&openBit == 0 { // else Settle does
		ks.freeOrRetain(d, slot, e, e.piece())
	}
	ks.freeOrRetain(d, slot, e, unsafe.Pointer(e.Name.p))
	ks.moves++
	if from := dict.Delete(i); from != i {
		if moved := dict.At(i); moved.expires() {
			d.due.item(moved.trailer().position()).pos = uint32(i)
		}
	}
	dict.trim()
	d.count(slot, -1)
	return true
}

// SetExpire sets the expiry of a key that exists, in Unix milliseconds. Settle should follow, to free memory.
func (ks *Keyspace) SetExpire(db int, slot uint16, key []byte, at int64) {
	d := ks.DB(db)
	i := d.slots[slot].Find(key)
	e := d.slots[slot].At(i)
	ks.touch(db, slot, Written{Entry: e})
	if e.expires() {
		d.setExpiryTime(e, at)
		d.due.change(e.trailer().position(), at)
		return
	}
	if !e.hasTrailer() {
		ks.freeOrRetain(d, slot, e, e.moveKey(d.mem, len(trailer{})))
		e.Spare |= trailerBit
		*e.trailer() = trailer{}
	}
	if ks.newExpiries++; d.due.n == 0 {
		ks.mayExpire(db)
	}
	d.due.bySlot = ks.bySlot
	d.volatileUsed += e.counted()
	d.setExpiryTime(e, at)
	d.due.push(due{at: at, slot: slot, pos: uint32(i)})
}

// Persist removes the expiry of a key and reports whether it had one.
func (ks *Keyspace) Persist(db int, slot uint16, key []byte) bool {
	d := ks.DB(db)
	e := d.Find(slot, key)
	if e == nil || !e.expires() {
		return false
	}
	ks.touch(db, slot, Written{Entry: e})
	ks.persist(d, e)
	return true
}

func (ks *Keyspace) persist(d *DB, e *Entry) {
	if e.expires() {
		d.volatileUsed -= e.counted()
		d.due.remove(e.trailer().position())
		d.setExpiryTime(e, 0)
		e.trailer().setPosition(-1)
	}
}

// NextExpired returns the key that comes due first, if its expiry is not after
// now: database, slot and key. The key is a copy.
func (ks *Keyspace) NextExpired(now int64) (db int, slot uint16, key []byte, ok bool) {
	db, x := ks.firstDue()
	if x == nil || x.item(0).at > now {
		return 0, 0, nil, false
	}
	top := x.item(0)
	return db, top.slot, []byte(x.entry(top).Key()), true
}

// Expired returns how many keys have expired by now and are still there.
func (ks *Keyspace) Expired(now int64) int {
	n := 0
	for _, d := range ks.all {
		n += d.due.until(0, now)
	}
	return n
}

// EstimateExpired is like Expired, but looks only at a sample if there are many keys.
func (ks *Keyspace) EstimateExpired(now int64) (n int) {
	const sample = 4096
	for _, d := range ks.all {
		stride := d.due.n/sample + 1
		for i := stride - 1; i < d.due.n && d.due.item(0).at <= now; i += stride {
			if d.due.item(i).at <= now {
				n += stride
			}
		}
	}
	return n
}

// NextExpiry returns the earliest expiry of all keys and fields in Unix milliseconds.
func (ks *Keyspace) NextExpiry() (at int64, ok bool) {
	if _, x := ks.firstDue(); x != nil {
		at, ok = x.item(0).at, true
	}
	if _, h := ks.firstTimed(); h != nil && (!ok || h.at < at) {
		return h.at, true
	}
	return at, ok
}

// ExpirySum returns the sum of the expiries of one database's keys, for INFO's
// avg_ttl.
func (ks *Keyspace) ExpirySum(db int) (sum float64) {
	halves := ks.DB(db).expirySum
	return math.Ldexp(float64(halves[0]), 32) + float64(halves[1])
}

// Flush empties a database. The old content is returned: it no longer belongs
// to the keyspace, but can be read until Settle, and while a hook exists that was installed
// when the database was already there.
func (ks *Keyspace) Flush(db int) *DB {
	ks.replacing(db)
	place := ks.place(db)
	old := *place
	if *place = newDB(); db == Aside {
		*place = newAside()
	}
	ks.flushed = append(ks.flushed, old)
	return old
}

// Swap exchanges two databases that clients see.
func (ks *Keyspace) Swap(a, b int) {
	if a == b {
		return
	}
	ks.replacing(a)
	ks.replacing(b)
	ks.mayExpire(a)
	ks.mayExpire(b)
	ks.place(max(a, b))
	ks.dbs[a], ks.dbs[b] = ks.dbs[b], ks.dbs[a]
}

// KeysInSlot returns the number of keys in a slot, of all databases.
func (ks *Keyspace) KeysInSlot(slot uint16) (n int) {
	for _, db := range ks.dbs {
		n += db.inSlot(slot)
	}
	return n
}

// HeldInSlot is KeysInSlot with what lies aside.
func (ks *Keyspace) HeldInSlot(slot uint16) (n int) {
	return ks.KeysInSlot(slot) + ks.aside.inSlot(slot)
}

func (db *DB) inSlot(slot uint16) int {
	if db.Len() == 0 {
		return 0
	}
	return db.Slot(slot).Len()
}
