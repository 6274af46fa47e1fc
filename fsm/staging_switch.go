package fsm

import (
	"slices"
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/capture"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/staging"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// An atomic restore replaces the data of all shards with a backup, or changes nothing. Each shard
// first stages its part in a temporary file, the "spool" (staging.go). This file has the last two
// steps: one cross-shard transaction deletes the old data (the "switch"), and each shard then loads
// its spool. The decision is
//
//	#switch <id> <shards> <trim>    trim is 1 to empty the streams of change captures
//
// Each participating shard reports its staged restore when it locks its keys, so the coordinating
// shard knows whether all of them can switch. No reader sees a shard between its switch and the end
// of its load. For watches, tracking, captures, regions and the feed, all keys therefore change at
// the switch, and loading has no effects.

var switchCommand = &Command{Write: onWrite(switchData), Level: rules.StagedRestore, Reach: ChangesAll, Forwardable: true,
	// The decision reaches the other shards in the transaction's results (write-backs). Those
	// include the command's database, so all replicas must see the same one. The log records it
	// only if the command is Binary.
	Binary: true,
	Spec:   command.Spec{Name: "#SWITCH", Arity: 4}}

// SwitchStage returns the operation that commits a restore, which the given number of shards have staged.
func SwitchStage(id uint64, shards int, trim bool) Op {
	return lendingOp(switchCommand, strconv.FormatUint(id, 10), strconv.Itoa(shards), strconv.Itoa(int(bitIf(trim, 1))))
}

// Switches reports whether the batch is the result of SwitchStage. It must be the last in its entry.
func (u *Unit) Switches() bool { return len(u.Ops) > 0 && u.Ops[0].Cmd == switchCommand }

// ready returns the ID of the restore to which the shard can switch, or zero. The spool must be
// complete, the shard must serve the same slots as when staging began, and it must not share its
// data with another server or region in a way that forbids a restore (see refusal).
func (s Staging) ready() uint64 {
	if s.phase != staging.Staged || s.slots != s.served() || s.refusal() != "" {
		return 0
	}
	return s.id
}

// switchData implements #switch. It runs first in the coordinating shard, which refuses unless the
// expected number of shards are all ready for this restore. Each participating shard then runs it
// as part of its write-back.
func switchData(c *frame) {
	s := c.m.Staging()
	id, _ := strconv.ParseUint(string(c.Args[1]), 10, 64)
	ready := []uint64{s.ready()}
	if b := c.m.KeyLoans.step; b != nil {
		for i := range b.loans {
			_, refusals := b.loans[i].Prepared()
			ready = append(ready, refusals.staged)
		}
	}
	unanimous := strconv.Itoa(len(ready)) == string(c.Args[2]) && slices.Min(ready) == id && slices.Max(ready) == id
	switch {
	case id != s.id || s.phase != staging.Staged:
		c.Error(ErrStageGone)
	case !unanimous && !c.m.committed(): // A participant only follows the decision.
		c.Error(ErrStageMoved)
	default:
		s.phase, s.switched, s.counts = staging.Loading, id, staging.Counts{}
		s.deleteOld(c)
		s.resetCaptures(string(c.Args[3]) == "1")
		// The first record has the definitions (see define). It is loaded at once, because other
		// regions read them without waiting for key locks.
		s.loadRecord()
		c.OK()
	}
}

// deleteOld deletes the data, including the replies that ONCE has stored for retries, and tells all
// who observe it that every key has changed. Slot migrations must restart their copies, watches
// break, client-side caches are invalidated, and other regions copy every slot again. The command
// feed reports a change that no command expresses.
func (s Staging) deleteOld(c *frame) {
	m := s.m
	for db := range m.ks.Databases() {
		c.flush(db)
	}
	m.changed++
	m.Transfer.callOff()
	hiddenKeys{m}.deleteReplies()
	m.Waiting.BreakWatches()
	m.notifyReplaced()
	Region{m}.noteAllSlots()
	if m.feed != nil {
		m.feed.moved = true
	}
}

// resetCaptures tells the consumers of change captures (CHANGES) that all data has been replaced,
// by starting a new epoch of each capture. All shards derive the same epoch from the time of the
// commit, so a capture's stream gets only one reset entry.
func (s Staging) resetCaptures(trim bool) {
	m, c := s.m, captureStreams{s.m.Captures()}
	c.step.flushed, c.news = 0, true
	for _, sc := range c.all {
		sc.outbox = capture.NewOutbox(sc.outbox.Epoch.Next(m.now, capture.Load), m.chain)
		if e := c.entry(sc); e != nil && trim {
			m.ks.Modify(sc.DB, sc.slot, e)
			e.Stream().TrimToSize(0)
			m.ks.Settle()
		}
	}
}

// loadBytes is how much of the spool one entry loads.
const loadBytes = 1 << 20

// load loads the next records of the spool. The primary proposes one log entry for each call
// (LoadStage) until the spool is used up, so that no entry takes long to apply.
func (s Staging) load() {
	for end := s.loaded + int64(knob.ValuePart.Of(loadBytes)); s.Loading() && s.loaded < end && s.m.failure == nil; {
		s.loadRecord()
	}
}

// loadRecord loads the next record. The record was checked when it was staged, so an error means
// that this replica's spool is damaged.
func (s Staging) loadRecord() {
	kind, body, err := s.record(s.loaded)
	switch s.loaded += staging.HeadSize + int64(len(body)); {
	case err != nil:
	case kind == staging.KindDefinitions:
		err = s.define(body)
	case kind == staging.KindKeys:
		err = s.eachIn(body, func(rec *rdb.Record) error { s.add(rec); return nil })
	case kind == staging.KindPart:
		err = s.grow(body)
	case kind == staging.KindEnd:
		s.discard()
	default:
		err = staging.ErrMalformed
	}
	if err != nil {
		s.m.failure = err
	}
}

// define installs the function libraries. If this shard has the authoritative copy of the catalog,
// it also installs the definitions of search indexes and change captures.
func (s Staging) define(body []byte) error {
	m, k := s.m, catalogKeeper{s.m}
	d, libs, err := s.definitions(body)
	if m.libraries = libs; err != nil || !m.serves(CatalogSlot) || m.catalog.Empty() && d.Add.Empty() {
		return err
	}
	for i := range d.Add.Indexes {
		d.Add.Indexes[i].ID = s.id + uint64(i) // Cursors and saved graphs of the old data must not match.
	}
	dropped := func(def catalog.Capture) bool { return d.Drop.ByName(def.DB, def.Name) != nil }
	k.commitAll(slices.DeleteFunc(slices.Clone(m.catalog.Captures), dropped), d.Add.Indexes)
	for _, def := range d.Add.Captures {
		// A refusal is not an error here: the restore tool checks afterwards which captures exist.
		k.add(def)
	}
	return nil
}

// add loads a key, or a hidden value: a stored reply of ONCE or the last fencing token of a slot.
func (s Staging) add(rec *rdb.Record) {
	m := s.m
	if rec.Kind != rdb.KeyValue {
		if h, ok := staging.HiddenIn(rec); ok {
			hiddenKeys{m}.restore(h)
		}
		return
	}
	if s.expired(s.expiryOf(rec)) {
		s.counts.Expired++
		return
	}
	if streams := (captureStreams{m.Captures()}); streams.inUse() && streams.StreamAt(rec.DB, rec.Key) != nil {
		// This shard has not heard yet that the capture was dropped.
		streams.delete(func(def *catalog.Capture) bool { return def.DB == rec.DB && def.Name == string(rec.Key) })
	}
	if m.restoreKey(rec) != nil {
		s.counts.Rejected++
		return
	}
	m.mix(rec.Key)
	m.changed++
	s.counts.Keys++
}

// grow loads a part of a large value. The value grows in the hidden metadata database, as it does in a
// slot migration (migration_large_values.go).
func (s Staging) grow(body []byte) error {
	p, err := staging.ParsePart(body)
	if err != nil {
		return err
	}
	ks, slot := s.m.ks, hashslot.Of(p.Key)
	if p.Memory > 0 && !s.expired(p.ExpireAt) { // Only the first part has Memory set.
		s.m.Transfer.forgetParts(slot)
		ks.Add(keyspace.Aside, slot, partialValueKey(slot), rdb.Seed(p.Payload, p.Length))
		ks.Settle()
	}
	e := ks.DB(keyspace.Aside).Find(slot, partialValueKey(slot))
	if e != nil {
		ks.Modify(keyspace.Aside, slot, e)
		err = rdb.Grow(&e.Value, p.Payload)
		ks.Settle()
	}
	switch {
	case !p.Last:
	case s.expired(p.ExpireAt):
		s.counts.Expired++
	case e == nil || err != nil || !rdb.Complete(&e.Value):
		s.counts.Rejected++
	default:
		s.add(&rdb.Record{Kind: rdb.KeyValue, DB: p.DB, Key: p.Key, ExpireAt: p.ExpireAt, Value: e.Value,
			Idle: p.Usage.Idle, Freq: p.Usage.Frequency})
	}
	if p.Last || err != nil {
		s.m.Transfer.forgetParts(slot)
	}
	ks.Settle()
	return nil
}

// loadingLock is the transaction ID of the lock on all keys that a shard holds while it loads. It
// is the same kind of lock as a cross-shard transaction takes, and keeps commands from seeing
// partly loaded data.
const loadingLock = "restore"

// endEntry runs at the end of every log entry. It takes loadingLock if the shard has begun to load.
// A participant's lock for the switch ends in the same entry, so there is no gap between the two.
// When the load is complete, it releases the lock and makes blocked clients check their keys again.
func (s Staging) endEntry() {
	m, l := s.m, &s.m.KeyLoans
	switch {
	case s.Loading() && l.all == nil:
		l.lend(Lend(&Across{ID: loadingLock}, []NeededKey{AllKeys(s.firstSlot())}, nil).Tx)
	case !s.Loading() && l.all != nil && l.all.tx.ID == loadingLock:
		l.applyWriteBack(TakeBack(loadingLock, 0, nil).Tx, nil, nil)
		for db := range m.ks.Databases() {
			m.Waiting.touchDB(db, m.ks.DB(db))
		}
	}
}

func (s Staging) firstSlot() (slot uint16) {
	for slot < hashslot.Count-1 && !s.m.serves(int(slot)) {
		slot++
	}
	return slot
}
