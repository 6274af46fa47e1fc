package fsm

import (
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// Snapshot is the state of a machine at one moment, on its way to an RDB file
// while the machine goes on.
//
// Nothing is copied when it begins. WriteTo walks the hash slots; of a slot that
// is about to change before the walk has reached it the entries are copied first, by the
// goroutine that applies, and each value before it is changed in place. The copies are
// kept until the walk gets there. So the file holds
// the slots in order whatever was written meanwhile, and replicas at the same
// index write the same bytes. A database that is flushed or swapped meanwhile
// is walked where it is: the snapshot has its own list of them.
//
// Of a slot only the entries are copied, a few at a time, and the values are shared (keyspace.SlotView): with
// copies of whole slots, writes spread over all keys would have all data copied by those who write. Units
// smaller than slots would need another structure of the keyspace, and versions of entries a field in each.
//
// The walk can stop after any key, because a hash tag may put all keys into one slot. Large values are frozen
// (keyspace.Frozen) when the walk gets to them, or when they are changed before, and written in
// pieces. In the worst case, when
// every value is changed before the walk gets to it, the state is in memory twice.
//
// Everything here is guarded by the group's lock. WriteTo changes the fields
// while it holds the lock for reading, which is enough: it is the only one who
// changes them then, and nobody else looks.
type Snapshot struct {
	head    []byte
	staging stagingState
	snapshotMemory

	functions []string // code of the libraries

	dbs      []*keyspace.DB // the last one is aside, if that is to be written
	aside    *keyspace.DB   // see keyspace.Aside
	filled   []int          // the positions in dbs of those that had keys; there may be thousands of others
	walker   rdb.Encoder
	warmer   keyspace.Warmer
	still    bool                 // see Still
	next     int                  // slots below it are written
	db, pos  int                  // the next entry of that slot; db is a position in filled
	pending  map[uint16]*slotCopy // slots the applier has saved
	finished []*slotCopy          // taken from pending; closing their views needs the lock for writing
	ks       *keyspace.Keyspace
	large    *largeKey          // the value that is being written, if any
	selected int                // database at the end of what the walker has written; -1: none
	loans    []*keyspace.Frozen // see KeyLoans.kept; nil: written, or there are none
	usage    func(*keyspace.Entry) rdb.Usage
	remove   func()

	// For a file for others.
	file   File
	origin Origin
	used   int64                // bytes of memory
	sizes  []dbSize             // of what is in the file
	slots  *SlotSet             // whose keys are; nil: of all
	epoch  uint64               // of the decision about them
	timed  bool                 // hashes have fields that expire
	first  string               // the key whose field expires first
	lent   map[watchedKey]int64 // expiries of lent keys, which the keyspace doesn't have; nil: there are none

	earlierHash bool // see earlier_hash.go

	omitted map[watchedKey]bool // see feed_withheld.go
	indexes []catalog.Index     // written only if the file has CatalogSlot
}

// BeginSnapshot opens a snapshot of the state as it is now. It needs the
// machine alone and takes a moment that doesn't depend on the amount of data.
// Release must follow. Several snapshots can be open.
func (m *Machine) BeginSnapshot() *Snapshot {
	s := m.openSnapshot()
	s.head, s.loans, s.staging = m.snapshotHead(), m.KeyLoans.freeze(), m.staging.share()
	return s
}

// BeginUsedSnapshot is BeginSnapshot for a snapshot that says how keys were used,
// too. Replicas don't agree on that: it may not become the snapshot of one of several.
func (m *Machine) BeginUsedSnapshot() *Snapshot {
	s := m.BeginSnapshot()
	s.usage = m.usageAt(m.now, true)
	return s
}

func (m *Machine) openSnapshot() *Snapshot {
	s := &Snapshot{functions: m.libraries.codes(), pending: map[uint16]*slotCopy{}, selected: -1, aside: m.ks.DB(keyspace.Aside)}
	for i := range m.ks.Databases() {
		s.dbs = append(s.dbs, m.ks.DB(i))
	}
	s.dbs = append(s.dbs, s.aside)
	for n, db := range s.dbs {
		if db.Len() > 0 {
			s.filled = append(s.filled, n)
		}
	}
	unhook := m.ks.BeforeWrite(s.save)
	s.ks, s.guard, s.remove = m.ks, &m.snapshots, func() {
		s.closeViews()
		unhook()
		clear(s.dbs) // They may have been flushed.
		s.aside = nil
		m.snapshots.open = slices.DeleteFunc(m.snapshots.open, func(o yielder) bool { return o == s })
	}
	m.snapshots.open = append(m.snapshots.open, s)
	return s
}

// Plain has WriteTo compress nothing: the file is larger and sooner written.
func (s *Snapshot) Plain() *Snapshot {
	s.walker.Uncompressed = true
	return s
}

// Still says that nobody changes the machine until the snapshot is released: large strings, which
// are copied otherwise, are written from where they are.
func (s *Snapshot) Still() *Snapshot {
	s.still = true
	return s
}

// Release closes the snapshot, whether WriteTo has succeeded, failed or was
// never called; WriteTo must not be running. It needs the machine alone, like
// BeginSnapshot.
func (s *Snapshot) Release() {
	s.staging.spool.Release()
	s.drop()
	s.remove()
	s.guard = nil
}

// drop forgets what is still to be written.
func (s *Snapshot) drop() {
	freezing.Lock()
	defer freezing.Unlock()
	for slot, c := range s.pending {
		c.thaw()
		s.taken(slot)
	}
	if s.large != nil {
		s.large.pieces.Release()
	}
	for _, f := range s.loans {
		f.Thaw()
	}
	s.large, s.loans, s.pending, s.next = nil, nil, nil, hashslot.Count
}

// batch is how many bytes are collected under one hold of the lock, and
// batchSlots how many slots are looked at.
const (
	batch      = 16 << 10
	batchSlots = 256
)

// slotCopy is a slot as it was: a view of each database. What hasn't changed yet they share
// with the keyspace, so that the lock is needed to look at it.
type slotCopy struct {
	views []*keyspace.SlotView // of the databases in Snapshot.filled
	bytes int
}

// thaw gives up the large values of a slot that won't be written. The caller holds freezing.
func (c *slotCopy) thaw() {
	for _, v := range c.views {
		v.Each(func(e *keyspace.Entry) {
			if f := e.Frozen(); f != nil {
				f.Thaw()
			}
		})
	}
}

// freezing keeps the walks of several snapshots from freezing and thawing values at the
// same time, while they all have the group's lock for reading only.
var freezing sync.Mutex

// whileFreezing calls f under that lock. All shards share it, so it must be released even if the
// apply loop recovers from a panic in f.
func whileFreezing(f func()) {
	freezing.Lock()
	defer freezing.Unlock()
	f()
}

// largeKey is a key whose value is written in pieces.
type largeKey struct {
	pieces *rdb.Pieces
	copied int // bytes that Progress knows of
	// borrowed is set for a string that the walk could not afford to copy and compress. It is
	// written uncompressed, under the lock.
	borrowed *keyspace.Frozen
}

// isCopy reports whether the value can be written without the lock.
func (l *largeKey) isCopy() bool { return l.pieces.IsString() && l.borrowed == nil }

// WriteTo writes the snapshot as an RDB file and returns its size. It runs
// beside the machine, holding rlock, which must keep Apply out, for one batch
// at a time and never while it writes. It can be called once.
func (s *Snapshot) WriteTo(w io.Writer, rlock sync.Locker) (int64, error) {
	out := rdb.NewWriter(w)
	_, err := out.Write(s.head)
	if err == nil {
		err = s.writeSlots(out, rlock)
	}
	if err == nil {
		err = s.staging.writeTo(out)
	}
	if err == nil {
		err = out.Finish()
	}
	if err != nil {
		// Nobody will read it: the applier need not save any more.
		rlock.Lock()
		s.drop()
		rlock.Unlock()
	}
	return out.Written(), err
}

// SnapshotPart is the snapshot of one of several groups, and the lock that
// keeps the group's Apply out.
type SnapshotPart struct {
	*Snapshot
	Lock sync.Locker

	Group uint32 // if the file is to say where it comes from
	Term  uint64 // that of the leader who writes the file; 0: somebody else does
}

// writeSlots writes the keys.
func (s *Snapshot) writeSlots(out *rdb.Writer, rlock sync.Locker) (err error) {
	for more := true; more && err == nil; {
		var copied *largeKey
		rlock.Lock()
		more, err = s.collect(), s.checkMemory()
		if s.large != nil && s.large.isCopy() {
			copied, s.large = s.large, nil
		}
		rlock.Unlock()
		// Nobody needs to wait while a copy is compressed.
		for copied != nil && err == nil && s.writePiece(copied) {
			_, err = out.Write(s.walker.Bytes())
			s.walker.Reset()
		}
		if err == nil {
			_, err = out.Write(s.walker.Bytes())
		}
	}
	return err
}

// collect serialises the next keys for the walker, as the applier has saved them if it
// has, and reports whether there are more.
func (s *Snapshot) collect() (more bool) {
	s.walker.Reset()
	defer s.notePassed()
	for end := s.next + batchSlots; s.next < end && !s.batchFull(); {
		switch {
		case s.large != nil && s.large.isCopy():
			return true
		case s.large != nil:
			s.writeLarge()
		case s.next < hashslot.Count:
			s.walkSlot()
		case len(s.loans) > 0:
			s.encodeLoan()
		default:
			return false
		}
	}
	return true
}

func (s *Snapshot) batchFull() bool { return s.walker.Len() >= knob.SnapshotBatch.Of(batch) }

// walkSlot continues the current slot up to its end, a large value or a full batch. It writes the
// entries in their order in memory, which loading them restores.
func (s *Snapshot) walkSlot() {
	slot := uint16(s.next)
	for ; s.db < len(s.filled) && s.has(slot); s.db, s.pos = s.db+1, 0 {
		for count, at := s.entries(s.db, slot); s.pos < count; {
			s.warmer.Walk(at, s.pos, count)
			s.encode(s.filled[s.db], at(s.pos))
			if s.pos++; s.large != nil || s.batchFull() {
				return
			}
		}
	}
	s.taken(slot)
	s.next, s.db = s.next+1, 0
}

// writeLarge writes a piece of s.large.
func (s *Snapshot) writeLarge() {
	uncompressed := s.walker.Uncompressed
	s.walker.Uncompressed = uncompressed || s.large.borrowed != nil
	if !s.writePiece(s.large) {
		s.large = nil
	}
	s.walker.Uncompressed = uncompressed
}

// writePiece writes a piece of a large value.
func (s *Snapshot) writePiece(l *largeKey) (more bool) {
	more = l.pieces.Write(&s.walker, knob.SnapshotBatch.Of(batch))
	now := l.pieces.Copied()
	s.file.Progress.copied(now - l.copied)
	if l.copied = now; more {
		return true
	}
	freezing.Lock()
	l.pieces.Release()
	freezing.Unlock()
	s.file.Progress.copied(-l.copied)
	return false
}

// entries returns how many entries a slot of database filled[n] has in the snapshot, and where each is.
func (s *Snapshot) entries(n int, slot uint16) (count int, at func(int) *keyspace.Entry) {
	if c, saved := s.pending[slot]; saved {
		return c.views[n].Len(), c.views[n].At
	}
	// After an abort, the database may have been freed. Most slots are empty, and at would allocate.
	if s.err != nil || s.dbs[s.filled[n]].Slot(slot).Len() == 0 {
		return 0, nil
	}
	dict := s.dbs[s.filled[n]].Slot(slot)
	return dict.Len(), dict.At
}

// taken drops what the applier has saved of a slot.
func (s *Snapshot) taken(slot uint16) {
	if c, saved := s.pending[slot]; saved {
		delete(s.pending, slot)
		s.finished = append(s.finished, c)
		s.file.Progress.copied(-c.bytes)
	}
}

// closeViews frees what the finished slots have retained. It needs the machine alone.
func (s *Snapshot) closeViews() {
	for _, c := range s.finished {
		for i, v := range c.views {
			s.ks.CloseView(s.dbs[s.filled[i]], v)
		}
	}
	s.finished = nil
}

// save saves what is about to change in a slot of a database. The applier calls it.
func (s *Snapshot) save(db *keyspace.DB, slot uint16, w keyspace.Written) {
	if s.closeViews(); s.err != nil {
		return
	}
	v, more := s.view(db, slot), 0
	if !s.prepareWrite(v, w) || v == nil {
		return
	}
	if w.Value != nil {
		more += v.Part(w.Value)
	}
	if w.Entry != nil {
		more += v.Keep(w.Entry)
	}
	if w.Last != nil {
		more += v.Keep(w.Last)
		v.Moved()
	}
	if more > 0 {
		s.pending[slot].bytes += more
		s.file.Progress.copied(more)
	}
}

// view returns the saved state of a slot that is about to change, or nil if it is not needed.
func (s *Snapshot) view(db *keyspace.DB, slot uint16) *keyspace.SlotView {
	n := slices.IndexFunc(s.filled, func(n int) bool { return s.dbs[n] == db })
	if int(slot) < s.next || n < 0 || !s.has(slot) {
		return nil
	}
	c := s.pending[slot]
	if c == nil {
		c = &slotCopy{views: make([]*keyspace.SlotView, len(s.filled))}
		for i, other := range s.filled {
			v, bytes := s.dbs[other].ViewSlot(slot)
			c.views[i] = v
			c.bytes += bytes
		}
		s.pending[slot] = c
		s.notePassed()
		s.file.Progress.copied(c.bytes)
	}
	return c.views[n]
}

// notePassed tells the views of the current slot how far the walk has come.
func (s *Snapshot) notePassed() {
	if c := s.pending[uint16(s.next)]; c != nil {
		for _, v := range c.views[:s.db] {
			v.Pass(v.Len())
		}
		c.views[s.db].Pass(s.pos)
	}
}

// encode serialises an entry of database n. For a large value, it writes only the key, and sets
// s.large.
func (s *Snapshot) encode(n int, k *keyspace.Entry) {
	e, db, f := &s.walker, n, k.Frozen()
	if s.dbs[n] == s.aside {
		if db = keyspace.Aside; s.file.Hidden {
			s.encodeHidden(e, k)
			return
		}
	}
	if n != s.selected {
		s.selected = n
		e.SelectDB(db)
	}
	if s.omitted != nil && s.omitted[watchedKey{db, k.Key()}] {
		if f != nil {
			whileFreezing(f.Thaw)
		}
		return
	}
	u, expireAt := rdb.Unknown, k.ExpireAt()
	if s.usage != nil {
		u = s.usage(k)
	}
	if s.file.Progress != nil {
		s.file.Progress.Keys.Add(1)
	}
	if s.lent != nil && expireAt == 0 {
		expireAt = s.lent[watchedKey{db, k.Key()}]
	}
	if f == nil && !k.Large() {
		e.UsedKey(k.Key(), expireAt, u, &k.Value)
		return
	}
	if s.large = new(largeKey); f == nil {
		f = s.freeze(k)
	}
	s.large.pieces = e.BeginKey(k.Key(), expireAt, u, f)
}

// freeze returns the value of s.large, whose entry is k.
func (s *Snapshot) freeze(k *keyspace.Entry) *keyspace.Frozen {
	if !s.still && k.Kind() == keyspace.KindString && !s.affordsString(k.StrLen()) {
		s.large.borrowed = k.View()
		return s.large.borrowed
	}
	freezing.Lock()
	defer freezing.Unlock()
	if s.still {
		return k.View()
	}
	return k.Freeze()
}

// Names of the auxiliary fields that carry the machine's own state. Redis
// ignores them.
const (
	auxFormat = "quorate-format" // of these fields
	auxIndex  = "quorate-index"  // of the last applied entry
	auxTime   = "quorate-time"   // of the machine, Unix ms
	auxChain  = "quorate-chain"  // the rolling digest, hexadecimal
	auxOwned  = "quorate-owned"  // slot ranges, or "all" outside cluster mode
	auxEpoch  = "quorate-epoch"  // of the decision about them
	auxLimits = "quorate-limits" // directive and value, and so on

	// Only if it isn't the first: the feature level.
	auxLevel = "quorate-level"

	// Only if there are any: the cached scripts, see scriptCache.format.
	auxScripts = "quorate-scripts"

	// Only while the state follows another server: which, and where in its stream.
	auxFollowing = "quorate-following"

	// Only if there are regions, or were: see region.go.
	auxRegion = "quorate-region"

	// Only while slots change their group: see sealed.go.
	auxSealed = "quorate-sealed"
	auxTaking = "quorate-taking"

	// Only if keys were ever lent: see lending_snapshot.go.
	auxLending = "quorate-lending"
	// Only if a leader has said how many databases there are: see databases.go.
	auxDatabases = "quorate-databases"
	// Only after a SWAPDB of several groups: its number.
	auxSwapped = "quorate-swapped"
	// The latest time given to a script, in Unix microseconds: see script_time.go.
	auxScriptTime = "quorate-script-time"
	// Only if there have been leases: see lease_clock.go.
	auxLeaseClock = "quorate-lease-clock"
	// Only if there have been captures: see capture.go.
	auxCaptures = "quorate-captures"

	snapshotFormat = "1"
	ownsAll        = "all"
)

var auxOwn = []string{auxFormat, auxIndex, auxTime, auxChain, auxOwned, auxEpoch, auxLimits}

// snapshotHead returns what stands in front of the keys.
func (m *Machine) snapshotHead() []byte {
	var e rdb.Encoder
	m.appendState(&e)
	for _, code := range m.libraries.codes() {
		e.Function(code)
	}
	for i := range m.ks.Databases() { // what lies aside is little
		if db := m.ks.DB(i); db.Len() > 0 {
			e.SelectDB(i)
			e.ResizeDB(db.Len(), db.Expires())
		}
	}
	return e.Bytes()
}

// stateHead returns the beginning of a file with the state but for functions and keys.
func (m *Machine) stateHead() []byte {
	var e rdb.Encoder
	m.appendState(&e)
	return e.Bytes()
}

func (m *Machine) appendState(e *rdb.Encoder) {
	e.Header()
	e.Aux("redis-ver", "7.0.15")
	e.Aux("redis-bits", strconv.Itoa(strconv.IntSize))
	e.Aux("ctime", strconv.FormatInt(m.now/1000, 10))
	e.Aux(auxFormat, snapshotFormat)
	e.Aux(auxIndex, strconv.FormatUint(m.index, 10))
	e.Aux(auxTime, strconv.FormatInt(m.now, 10))
	e.Aux(auxChain, strconv.FormatUint(m.chain, 16))
	e.Aux(auxOwned, formatOwned(m.owned))
	e.Aux(auxEpoch, strconv.FormatUint(m.epoch, 10))
	e.Aux(auxLimits, m.formatLimits())
	if m.level > rules.First {
		e.Aux(auxLevel, strconv.Itoa(int(m.level))) // a build that knows no levels refuses the field
	}
	if len(m.Scripting.scripts.order) > 0 {
		e.Aux(auxScripts, m.Scripting.scripts.format())
	}
	if m.following != nil {
		e.Aux(auxFollowing, m.following.format())
	}
	if m.region.state != nil {
		e.Aux(auxRegion, m.region.state.format())
	}
	if m.Transfer.sealed != nil {
		e.Aux(auxSealed, m.Transfer.formatSealed())
	}
	if len(m.Transfer.taking) > 0 {
		e.Aux(auxTaking, formatTaking(m.Transfer.taking))
	}
	if text := m.KeyLoans.format(); text != "" {
		e.Aux(auxLending, text)
	}
	if m.Databases.said > 0 {
		e.Aux(auxDatabases, strconv.Itoa(m.Databases.said))
	}
	if m.swapped > 0 {
		e.Aux(auxSwapped, strconv.FormatUint(m.swapped, 10))
	}
	if m.leases.clock != (leaseClock{}) {
		e.Aux(auxLeaseClock, m.leases.clock.format())
	}
	if m.catalog.Version > 0 {
		e.Aux(auxCaptures, m.Captures().format())
	}
	if m.Scripting.lastMicros > 0 {
		e.Aux(auxScriptTime, strconv.FormatInt(m.Scripting.lastMicros, 10))
	}
}

func formatOwned(owned *SlotSet) string {
	if owned == nil {
		return ownsAll
	}
	var ranges []string
	owned.Ranges(func(first, last uint16) {
		ranges = append(ranges, strconv.Itoa(int(first))+"-"+strconv.Itoa(int(last)))
	})
	return strings.Join(ranges, " ")
}

// limitNames are the directives of keyspace.Limits, and PackedThreshold.
var limitNames = []string{
	"hash-max-listpack-entries", "hash-max-listpack-value", "list-max-listpack-size", "list-compress-depth",
	"set-max-intset-entries", "zset-max-listpack-entries", "zset-max-listpack-value",
	"stream-node-max-bytes", "stream-node-max-entries",
	"hll-sparse-max-bytes", PackedThreshold,
	"proto-max-bulk-len",
}

func (m *Machine) formatLimits() string {
	var words []string
	for _, name := range limitNames {
		words = append(words, name, strconv.Itoa(*m.Transfer.LimitNamed(name)))
	}
	return strings.Join(words, " ")
}
