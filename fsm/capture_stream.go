package fsm

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/quorate/quorate/fsm/capture"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file manages the streams from which clients read captured changes (CHANGES CREATE). The
// catalog lists the definitions of all captures. A stream's position records which changes it has
// received from each shard, so that none is appended twice.
//
// A capture's stream is an ordinary key with two hidden keys in its slot: a mark that holds the
// definition, and its capture.Position. The mark decides whether a key is such a stream, because the
// shard's copy of the catalog may be ahead of its keys or behind them.
//
// Commands must check whether their keys are such streams, so the shard keeps an index of the marks
// in memory (captureState.streams). The keyspace reports each change to a mark, however it comes
// about. Its name is then listed as stale, until reindex runs at the end of the operation.
//
// With several regions, a secondary region only receives the streams. Records is false there.

// positionOwner owns the positions in keyspace.Aside.
const positionOwner = 0x637572736f7273 // "cursors"

// streamMetadata returns the name of a stream's mark (catalogOwner) or position (positionOwner).
func streamMetadata(owner uint64, db int, key []byte) []byte {
	name := append(binary.BigEndian.AppendUint32(nil, uint32(db)), key...)
	return keyspace.AsideKey(hashslot.Tag(hashslot.Of(key)), owner, name)
}

// parseStreamMark returns the stream of a mark, or false for another name.
func parseStreamMark(name []byte) (watchedKey, bool) {
	const owner, db = 8, 4 // Their lengths.
	_, rest, _ := bytes.Cut(name, []byte("}"))
	if len(rest) < owner+db {
		return watchedKey{}, false
	}
	return watchedKey{int(binary.BigEndian.Uint32(rest[owner:])), string(rest[owner+db:])}, true
}

// StreamAt returns the capture whose stream has the given key, or nil. If a cross-shard transaction
// has brought the key here from another shard, the definition has come with it
// (capture_transfer.go). Otherwise, the index has the answer, unless it is stale.
func (c Captures) StreamAt(db int, key []byte) *catalog.Capture {
	switch b := c.m.KeyLoans.step; {
	case b.has(db, key):
		return b.keys[watchedKey{db, string(key)}].stream
	case len(c.stale) > 0:
		return captureStreams{c}.mark(db, key)
	}
	return c.streams[watchedKey{db, string(key)}]
}

// captureStreams creates, fills and deletes the streams of a shard.
type captureStreams struct{ Captures }

// observe makes the keyspace list each mark that is added, changed or deleted as stale.
func (s captureStreams) observe() {
	s.m.ks.ObserveOwner(catalogOwner, func(name []byte) { s.stale = append(s.stale, string(name)) })
}

// mark reads a stream's definition from its mark, bypassing the index. It returns nil if there is
// no valid one.
func (s captureStreams) mark(db int, key []byte) *catalog.Capture {
	r := wire.Reader{Rest: hiddenKeys{s.m}.get(streamMetadata(catalogOwner, db, key))}
	if len(r.Rest) == 0 {
		return nil
	}
	if def := catalog.ReadCapture(&r); r.Done() && def.DB == db && def.Name == string(key) {
		return &def
	}
	return nil
}

// reindex brings captureState.streams up to date.
func (s captureStreams) reindex() {
	if len(s.stale) == 0 {
		return
	}
	if s.m.ks.Settle(); s.streams == nil {
		s.streams = map[watchedKey]*catalog.Capture{}
	}
	for _, name := range s.stale {
		k, ok := parseStreamMark([]byte(name))
		if !ok {
			continue
		}
		old := s.streams[k]
		if s.streams[k] = s.mark(k.db, []byte(k.key)); s.streams[k] == nil {
			delete(s.streams, k)
		} else if old == nil && !s.Records() {
			// The stream may have arrived before its mark, and been passed on as an ordinary key to
			// Redis replicas, which must not have it (feed_withheld.go).
			exports{s.m}.markChanged(k, false)
		}
	}
	s.listNames()
	// s.streams stays non-nil even if it is empty. That keeps inUse true, so that endEntry still
	// runs and reviews the catalog.
	s.stale = nil
}

// listNames rebuilds the list of stream names, with which a command's arguments are compared before
// its keys are looked up (capture_guard.go).
func (s captureStreams) listNames() {
	s.streamNames = nil
	for k := range s.streams {
		s.streamNames = append(s.streamNames, k.key)
	}
}

// release drops the index if it is empty, so that inUse can become false. The shard then skips all
// work for captures.
func (s captureStreams) release() {
	if len(s.streams) == 0 {
		s.streams = nil
	}
}

// where returns the streams that satisfy a condition, in a deterministic order.
func (s captureStreams) where(match func(*catalog.Capture) bool) (found []*catalog.Capture) {
	for _, def := range s.streams {
		if match(def) {
			found = append(found, def)
		}
	}
	slices.SortFunc(found, func(a, b *catalog.Capture) int { return cmp.Or(a.DB-b.DB, cmp.Compare(a.Name, b.Name)) })
	return found
}

// writable reports whether the shard may change a stream. It may not while a cross-shard
// transaction has locked the stream, because the transaction's result would overwrite the change.
func (s captureStreams) writable(def *catalog.Capture, slot uint16) bool {
	return s.m.serves(int(slot)) && s.Records() && !s.m.KeyLoans.lentEntry(def.DB, def.Name)
}

// entry returns the stream of a capture, or nil if the shard does not have it.
func (s captureStreams) entry(sc *shardCapture) *keyspace.Entry {
	e, mark := s.m.ks.DB(sc.DB).Find(sc.slot, sc.key), s.StreamAt(sc.DB, sc.key)
	if e == nil || e.Kind() != keyspace.KindStream || mark == nil || mark.ID != sc.ID {
		return nil
	}
	return e
}

func (s captureStreams) position(sc *shardCapture) capture.Position {
	return capture.ReadPosition(&wire.Reader{Rest: hiddenKeys{s.m}.get(sc.positionKey)})
}

// create adds an empty stream unless its key exists.
func (s captureStreams) create(sc *shardCapture) {
	m := s.m
	if m.ks.DB(sc.DB).Find(sc.slot, sc.key) != nil {
		return
	}
	hiddenKeys{m}.set(streamMetadata(catalogOwner, sc.DB, sc.key), sc.Append(nil))
	hiddenKeys{m}.set(sc.positionKey, nil)
	m.ks.Add(sc.DB, sc.slot, sc.key, keyspace.NewStreamValue(&keyspace.Stream{}))
	s.announce('n', "new", sc.DB, sc.key)
	Region{m}.noteWhole(sc.DB, sc.key)
}

// deleteDropped deletes the streams of captures that no longer exist.
func (s captureStreams) deleteDropped() {
	s.delete(func(def *catalog.Capture) bool { return s.byID(def.ID) == nil && s.writable(def, def.Slot()) })
}

func (s captureStreams) delete(match func(*catalog.Capture) bool) {
	for _, def := range s.where(match) {
		m, key := s.m, []byte(def.Name)
		s.retireIDs(def)
		m.ks.Delete(def.DB, def.Slot(), key)
		s.announce('g', "del", def.DB, key)
		Region{m}.note(def.DB, key, wordDel, key)
		hiddenKeys{m}.set(streamMetadata(catalogOwner, def.DB, key), nil)
		hiddenKeys{m}.set(streamMetadata(positionOwner, def.DB, key), nil)
	}
}

// retireIDs keeps later streams from using the entry IDs of one that is about to be deleted. IDs
// begin with a time, but the log's time cannot ensure that: it stands still after a clock has
// jumped back, and differs between shards. The slot's last fencing token can, because it only rises
// and follows the slot everywhere. It is the counter from which leases get their tokens
// (cmd_lease.go), and also stands for a time. retireIDs raises it past the stream's last ID.
func (s captureStreams) retireIDs(def *catalog.Capture) {
	e := s.m.ks.DB(def.DB).Find(def.Slot(), []byte(def.Name))
	if e != nil && e.Kind() == keyspace.KindStream && s.Records() {
		s.m.Leases().takeToken(def.Slot(), int64(e.Stream().LastID().MS)+1)
	}
}

// unusedTime returns a time above those in the retired IDs of a slot. A stream's IDs start no lower
// than that when it begins a new epoch (capture_deliver.go).
func (s captureStreams) unusedTime(slot uint16) uint64 {
	return uint64(s.m.Leases().lastToken(slot) / tokensPerMillisecond)
}

// announce reports a change that no client has made to a stream. The stream must have its mark.
func (s captureStreams) announce(class byte, event string, db int, key []byte) {
	m, client := s.m, s.m.client
	m.ks.Settle()
	m.client = 0
	m.modified(db, key)
	m.client = client
	m.changed-- // RDB files omit the stream, so this is not an unsaved change.
	m.notify(class, event, db, key)
}

// survive keeps the streams of a database while flush empties it. The captures still exist after
// FLUSHDB, and record the flush for their readers.
func (s captureStreams) survive(db int, flush func()) {
	ks, streams := s.m.ks, s.where(func(def *catalog.Capture) bool { return def.DB == db })
	values := make([]*keyspace.Value, len(streams))
	for i, def := range streams {
		if e := ks.DB(db).Find(def.Slot(), []byte(def.Name)); e != nil {
			v := e.Clone()
			values[i] = &v
		}
	}
	flush()
	for i, def := range streams {
		if key := []byte(def.Name); values[i] != nil && ks.DB(db).Find(def.Slot(), key) == nil {
			ks.Add(db, def.Slot(), key, *values[i])
			ks.Settle()
		}
	}
	s.replaced(db)
}

// copyTo copies the streams and their hidden keys to an empty machine. That machine is to replace
// this one with other data, but keeps the captures (Machine.Successor).
func (s captureStreams) copyTo(next *Machine) {
	for _, def := range s.where(func(*catalog.Capture) bool { return true }) {
		clone := func(db int, key []byte) {
			if e := s.m.ks.DB(db).Find(def.Slot(), key); e != nil {
				next.ks.Add(db, def.Slot(), key, e.Clone())
				next.ks.Settle()
			}
		}
		key := []byte(def.Name)
		clone(def.DB, key)
		clone(keyspace.Aside, streamMetadata(catalogOwner, def.DB, key))
		clone(keyspace.Aside, streamMetadata(positionOwner, def.DB, key))
	}
}

// swapping deletes the streams of a database before SWAPDB. SWAPDB is refused while there are
// captures, so this affects only one that was created after that check. Its stream is created again
// at the end of the entry.
func (s captureStreams) swapping(db int) {
	s.delete(func(def *catalog.Capture) bool { return def.DB == db })
	s.replaced(db)
}
