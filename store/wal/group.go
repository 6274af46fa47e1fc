package wal

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/store/fault"
)

// Log is one group's log, a raft.LogStore.
type Log struct {
	w     *WAL
	group uint32
}

// Group returns the log of a group.
func (w *WAL) Group(id uint32) *Log { return &Log{w, id} }

// FirstIndex implements raft.LogStore.
func (l *Log) FirstIndex() (uint64, error) {
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	return l.w.indexLocked(l.group).first, nil
}

// LastIndex implements raft.LogStore.
func (l *Log) LastIndex() (uint64, error) {
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	return l.w.indexLocked(l.group).last(), nil
}

// GetLog implements raft.LogStore.
func (l *Log) GetLog(i uint64, out *raft.Log) error {
	return l.GetInto(i, out, func(size int) []byte { return make([]byte, size) })
}

// GetHeader is like GetLog, but omits the entry's data and extensions. The result is not verified,
// so read the whole entry before you act on it.
func (l *Log) GetHeader(i uint64, out *raft.Log) error {
	return l.GetInto(i, out, func(int) []byte { return make([]byte, recordHead+entryHead) })
}

// GetInto is like GetLog, with memory from buffer. The entry may be moved or deleted while it is read, and
// its file reused, so the result counts only if it is still in the same place afterwards.
func (l *Log) GetInto(i uint64, out *raft.Log, buffer func(size int) []byte) error {
	p, ok := l.locate(i)
	for ok {
		err := l.w.read(p, l.group, i, out, buffer(int(p.size)))
		again, still := l.locate(i)
		if still && again == p {
			l.w.noteDamage(l.group, i, p, err)
			return err
		}
		p, ok = again, still
	}
	return raft.ErrLogNotFound
}

func (l *Log) locate(i uint64) (entryLocation, bool) {
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	return l.w.indexLocked(l.group).get(i)
}

// Bytes returns the size of the records of entries first to last.
func (l *Log) Bytes(first, last uint64) (sum int64) {
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	return l.w.indexLocked(l.group).bytes(first, last)
}

// Footprint returns the disk space that entries first to last keep in use. Segments are deleted
// oldest first, so that includes what other groups have written between them.
func (l *Log) Footprint(first, last uint64) int64 { return l.w.footprint(l.group, first, last) }

func (w *WAL) footprint(group uint32, first, last uint64) int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	x := w.indexLocked(group)
	from, hasFirst := x.get(max(first, x.first))
	to, hasLast := x.get(last)
	var span int64
	for _, s := range w.segments {
		if hasFirst && hasLast && from.seg.first <= s.first && s.first < to.seg.first {
			span += s.size
		}
	}
	return max(span, x.bytes(first, last)) // Compaction may have moved the first entry to the end.
}

// StoreLog implements raft.LogStore.
func (l *Log) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

// StoreLogs implements raft.LogStore: it returns when the entries are durable.
func (l *Log) StoreLogs(logs []*raft.Log) error {
	return l.w.append(func(b *batch) {
		// A log that begins anew, as after an installed snapshot, says so: a gap
		// alone could also be entries whose copies come later.
		if x := l.w.indexLocked(l.group); len(logs) > 0 && x.count > 0 && logs[0].Index > x.last()+1 {
			b.mark(l.group, kindDrop, 0)
		}
		for _, e := range logs {
			b.clients = b.clients || e.Type == raft.LogCommand
			b.add(l.group, kindEntry, e)
		}
	})
}

func (b *batch) add(group uint32, k kind, e *raft.Log) {
	off := len(b.buf)
	// Leave space for the padding of segment.write, which would otherwise copy the whole batch.
	b.buf = appendEntry(withRoom(b.buf, entrySize(e)+pageBytes), group, k, e)
	b.changes = append(b.changes, change{group, k, e.Index, int64(off), int32(len(b.buf) - off), recordSum(b.buf[off:])})
}

func (b *batch) mark(group uint32, k kind, index uint64) {
	b.changes = append(b.changes, change{group: group, kind: k, index: index})
	b.buf = appendMark(withRoom(b.buf, recordHead), group, k, index)
}

// trimEntries is how many entries leave an index while the other groups wait.
const trimEntries = 1 << 18

// DeleteRange implements raft.LogStore for what the library asks: a beginning
// or an end of the log.
func (l *Log) DeleteRange(from, to uint64) error {
	l.w.mu.Lock()
	x := l.w.indexLocked(l.group)
	first, last, err := x.first, x.last(), l.w.err
	l.w.mu.Unlock()
	if err != nil {
		return err
	}
	var k kind
	var at uint64
	switch {
	case first == 0 || to < first || from > last:
		return nil
	case from <= first:
		k, at = kindTrim, min(to, last)
	case to >= last:
		k, at = kindTruncate, from
	default:
		return fmt.Errorf("entries %d to %d are in the middle of the log %d to %d", from, to, first, last)
	}
	// Only compaction may stop halfway. Other deletions remove entries that conflict with the leader's.
	for part := first + trimEntries; to < last && part < at; part += trimEntries {
		if err := l.w.append(func(b *batch) { b.mark(l.group, k, part) }); err != nil {
			return err
		}
	}
	if err := l.w.append(func(b *batch) { b.mark(l.group, k, at) }); err != nil {
		return err
	}
	return l.w.release(false)
}

// Clear deletes all entries, as if there had never been any.
func (l *Log) Clear() error { return l.w.Drop(l.group) }

// Drop deletes everything of a group: its replica has left this node.
func (w *WAL) Drop(group uint32) error {
	if err := w.append(func(b *batch) { b.mark(group, kindDrop, 0) }); err != nil {
		return err
	}
	return w.release(false)
}

// copyShare is the part of a segment that is worth copying to be rid of it. When
// most of the log is waste behind such a segment, more is.
const copyShare = 8

// copyAnyway is so little that it is always worth copying: the segment takes the place
// of one that would have to be made.
const copyAnyway = 64 << 10

// worthCopyingLocked reports whether the oldest segment should be emptied. tight says that the disk is short of room.
func (w *WAL) worthCopyingLocked(tight bool) bool {
	oldest := w.segments[0]
	if oldest.live <= min(copyAnyway, oldest.size/copyShare) || tight && oldest.live <= oldest.size/2 || w.damageLocked() != nil {
		return true
	}
	if len(w.segments) < 4 {
		return false
	}
	var size, live int64
	for _, s := range w.segments {
		size += s.size
		live += s.live
	}
	return oldest.live <= oldest.size/copyShare || size > 4*(live+w.opt.SegmentBytes)
}

// discard deletes a segment's file or keeps it as a spare: a new one would have to
// be filled with zeros first. It gets a salt of its own, so that nothing it holds
// can be taken for a batch any more, and not before its old name is gone from
// the disk: under that it would be a damaged segment.
func (w *WAL) discard(s *segment) error {
	w.mu.Lock()
	spare := ""
	if len(w.spares) < w.keep && s.size == w.opt.SegmentBytes {
		spare = w.spareNameLocked()
	}
	w.mu.Unlock()
	fault.Point("log: before a segment is given up")
	var err error
	if spare == "" {
		err = w.opt.fs.remove(s.path)
	} else {
		err = w.opt.fs.rename(s.path, spare)
	}
	// The oldest first, on the disk too: a gap between segments is damage.
	if err == nil {
		err = w.opt.fs.syncDir(w.dir)
	}
	fault.Point("log: after a segment is given up")
	if err != nil || spare == "" {
		return err
	}
	fault.Point("log: before a spare gets its salt")
	if _, err := s.file.WriteAt(newHead(s.size), 0); err != nil {
		return err
	}
	if err := datasync(s.file); err != nil {
		return err
	}
	w.mu.Lock()
	w.spares = append(w.spares, spare)
	w.mu.Unlock()
	return nil
}

// release deletes the oldest segments that nobody needs. A few entries of idle
// groups that keep one are copied to the end first; no more than a segment's
// size at a time, or a log that is all needed would be copied for ever.
func (w *WAL) release(tight bool) error {
	w.releasing.Lock()
	defer w.releasing.Unlock()
	err := w.releaseOldest(tight)
	if err == nil {
		err = w.dropSpares()
	}
	if err != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.failLocked(err)
	}
	return nil
}

func (w *WAL) releaseOldest(tight bool) error {
	var copied *segment // It stays if a group has changed meanwhile.
	for budget, given := w.opt.SegmentBytes, false; ; {
		w.mu.Lock()
		if len(w.segments) < 2 || w.err != nil {
			err := w.err
			w.mu.Unlock()
			return err
		}
		oldest := w.segments[0]
		if oldest.live == 0 {
			synced := w.durable+1 == w.seq
			w.mu.Unlock()
			// What made it dispensable must not be forgotten: a copy of what it held,
			// above all. Marks lie in later batches, or in it: then they go with what
			// they deleted.
			if !synced {
				if err := w.syncNow(); err != nil {
					return err
				}
			}
			w.mu.Lock()
			w.segments = w.segments[1:]
			if !given {
				given = true
				w.keepLocked()
			}
			w.mu.Unlock()
			if err := errors.Join(w.discard(oldest), oldest.close()); err != nil {
				return fmt.Errorf("release log segment: %w", err)
			}
			continue
		}
		if oldest == copied || copied != nil && oldest.live > budget || !w.worthCopyingLocked(tight) {
			w.mu.Unlock()
			return nil
		}
		copied, budget = oldest, budget-oldest.live
		items := w.itemsLocked(oldest)
		w.mu.Unlock()
		if err := w.copyToEnd(items); errors.Is(err, ErrNoRoom) {
			return nil // the segment stays for now
		} else if err != nil {
			return err
		}
	}
}

// item is an entry that is to be copied.
type item struct {
	group uint32
	at    uint64
	place entryLocation
	log   raft.Log
}

// itemsLocked returns the entries in a segment that are needed.
func (w *WAL) itemsLocked(s *segment) (items []item) {
	for id, x := range w.groups {
		for i, p := range x.in(s) {
			items = append(items, item{group: id, at: i, place: p})
		}
	}
	return items
}

func (w *WAL) copyToEnd(items []item) error {
	var intact []*item
	for i := range items {
		it := &items[i]
		if err := w.read(it.place, it.group, it.at, &it.log, make([]byte, it.place.size)); err == nil {
			intact = append(intact, it)
		} else if !w.noteDamage(it.group, it.at, it.place, err) {
			return err
		}
	}
	return w.append(func(b *batch) {
		for _, it := range intact {
			// Still where it was, and no batch on its way says otherwise.
			if p, ok := w.indexLocked(it.group).get(it.at); ok && p == it.place && !b.changesGroup(it.group) && !w.current.changesGroup(it.group) {
				b.add(it.group, kindCopy, &it.log)
			}
		}
	})
}

// changesGroup reports whether the batch does anything to a group but copy.
func (b *batch) changesGroup(group uint32) bool {
	if b == nil {
		return false
	}
	for i := range b.changes {
		if b.changes[i].group == group && b.changes[i].kind != kindCopy {
			return true
		}
	}
	return false
}
