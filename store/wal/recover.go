package wal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/store/fault"
)

// DamageError says that the log can't be trusted: something that was synced is not what was
// written. Nothing was changed. See Repair.
type DamageError struct {
	File   string
	Offset int64
	What   string
}

// Error implements error.
func (e *DamageError) Error() string {
	return fmt.Sprintf("the log is damaged at %s, offset %d: %s", e.File, e.Offset, e.What)
}

// Exists reports whether there is a log in dir: one that has been opened never has
// no segment.
func Exists(dir string) (bool, error) {
	names, err := osFiles{}.list(dir)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return slices.ContainsFunc(names, func(n string) bool { return strings.HasSuffix(n, segmentSuffix) }), err
}

// load reads all segments and rebuilds the indexes. After a DamageError w.segments are those up to the damage,
// and w.seq is the first batch that is missing.
func (w *WAL) load() error {
	all, err := w.segmentNumbers()
	if err != nil {
		return err
	}
	for i, first := range all {
		if i == 0 {
			w.seq = first
		}
		path := segmentPath(w.dir, first)
		if first != w.seq {
			return &DamageError{path, 0, fmt.Sprintf("batches %d to %d are missing before it", w.seq, first-1)}
		}
		s, err := openSegment(w.opt.fs, path, first)
		if err != nil {
			return err
		}
		w.segments = append(w.segments, s)
		if err := w.loadSegment(s, i == len(all)-1); err != nil {
			return err
		}
	}
	if last := len(w.segments) - 1; last >= 0 {
		if synced := readMark(w.opt.fs, w.dir); synced >= w.seq {
			s := w.segments[last]
			return &DamageError{s.path, s.end, fmt.Sprintf("batch %d is invalid, but all up to batch %d were synced", w.seq, synced)}
		}
	}
	if w.indexGroups(); len(w.gaps) > 0 {
		s, gap := w.segments[len(w.segments)-1], w.gaps[0]
		return &DamageError{s.path, s.end, fmt.Sprintf("entry %d of group %d is missing", gap.index, gap.group)}
	}
	w.durable = w.seq - 1
	if last := len(w.segments) - 1; last >= 0 && !w.look {
		// Only now, when all the rest is as it should be.
		return w.segments[last].wipe()
	}
	return nil
}

// segmentNumbers returns the first batches of all segments, by which they are named, in order.
func (w *WAL) segmentNumbers() (all []uint64, err error) {
	names, err := w.opt.fs.list(w.dir)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		text, ok := strings.CutSuffix(name, segmentSuffix)
		if !ok {
			continue
		}
		first, err := strconv.ParseUint(text, 16, 64)
		if err != nil || first == 0 || segmentPath("", first) != name {
			return nil, fmt.Errorf("unknown file %s in the log's directory", name)
		}
		all = append(all, first)
	}
	slices.Sort(all)
	return all, nil
}

// indexGroups builds the groups' indexes from their histories. A group with a gap gets the entries
// after the gap, and is listed in w.gaps.
func (w *WAL) indexGroups() {
	for id, h := range w.replay {
		x := h.finish()
		if w.groups[id] = x; x.count < uint64(len(h.places)) {
			w.gaps = append(w.gaps, change{group: id, kind: kindTrim, index: h.last - x.count})
		}
	}
	w.replay = nil
}

// loadSegment reads the batches of a segment up to the first invalid one. Behind
// that no valid one may follow that knew it to be on stable storage: in the last
// segment the end is the torn one of a crash, elsewhere just the room that was left.
func (w *WAL) loadSegment(s *segment, newest bool) error {
	if err := s.fromDisk(); err != nil {
		return err
	}
	off, in := s.end, window{segment: s}
	for {
		b, h, err := in.readBatch(off)
		if err != nil {
			return err
		}
		if b == nil || h.seq != w.seq {
			break
		}
		if err := w.loadBatch(s, off, b[batchHead:]); err != nil {
			s.end = off
			return &DamageError{s.path, off, err.Error()}
		}
		if len(b) > batchHead {
			w.full = w.seq
		}
		w.seq++
		off = aligned(off + int64(len(b)))
	}
	s.end = off
	return s.search(func(at int64, b []byte, h head) error {
		if newest && h.seq > w.seq && h.durable < w.seq {
			return nil // neither was synced: only one of them has reached the disk
		}
		return &DamageError{s.path, off, fmt.Sprintf("batch %d is invalid, but batch %d (%d bytes) follows it at %d", w.seq, h.seq, len(b), at)}
	})
}

// searchChunk is how much is read at once behind the end.
const searchChunk = 64 << 10

// search calls found for each valid batch at or behind the end.
func (s *segment) search(found func(at int64, b []byte, h head) error) error {
	in := window{segment: s}
	return s.eachChunk(func(at int64, chunk []byte) error {
		for i := 0; i+8 <= len(chunk); i += align {
			if binary.LittleEndian.Uint64(chunk[i:]) != s.salt {
				continue
			}
			b, h, err := in.readBatch(at + int64(i))
			if err == nil && b != nil {
				err = found(at+int64(i), b, h)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// eachChunk reads what is behind the end.
func (s *segment) eachChunk(do func(at int64, chunk []byte) error) error {
	chunk := make([]byte, min(searchChunk, max(s.size-s.end, 0)))
	for at := s.end; at < s.size; at += int64(len(chunk)) {
		part := chunk[:min(int64(len(chunk)), s.size-at)]
		if _, err := s.file.ReadAt(part, at); err != nil {
			return s.unreadable(at, err)
		}
		if err := do(at, part); err != nil {
			return err
		}
	}
	return nil
}

// wipe zeroes what a crash left behind the end, so that half a batch can never
// be taken for the continuation of another one.
func (s *segment) wipe() error {
	fault.Point("log: before a torn end is wiped")
	dirty := false
	err := s.eachChunk(func(at int64, chunk []byte) error {
		if bytes.Count(chunk, []byte{0}) == len(chunk) { // Vectorized, unlike a loop.
			return nil
		}
		clear(chunk)
		dirty = true
		_, err := s.file.WriteAt(chunk, at)
		return err
	})
	if err == nil && dirty {
		err = datasync(s.file)
	}
	return err
}

func (w *WAL) loadBatch(s *segment, off int64, records []byte) error {
	at := off + batchHead
	for len(records) > 0 {
		r, err := parseRecord(records)
		if err != nil {
			return err
		}
		x := w.replay[r.group]
		if x == nil {
			x = &history{places: map[uint64]entryLocation{}}
			w.replay[r.group] = x
		}
		x.apply(r, entryLocation{s, at, int32(r.size), recordSum(records[:r.size])})
		at += int64(r.size)
		records = records[r.size:]
	}
	return nil
}

// history is a group's index while it is rebuilt. It can have gaps: an entry
// whose segment is gone comes as a copy, after younger ones.
type history struct {
	places map[uint64]entryLocation
	last   uint64
	floor  uint64 // No entry is below it.
}

func (h *history) apply(r record, p entryLocation) {
	h.floor = min(h.floor, r.index)
	switch r.kind {
	case kindEntry:
		h.truncate(r.index)
		h.places[r.index], h.last = p, r.index
	case kindCopy:
		h.places[r.index] = p
		h.last = max(h.last, r.index)
	case kindTruncate:
		h.truncate(r.index)
	case kindTrim:
		h.forget(h.floor, r.index)
		if h.floor = r.index; len(h.places) == 0 {
			h.last = 0
		}
	case kindDrop:
		clear(h.places)
		h.last = 0
	}
}

func (h *history) truncate(from uint64) {
	if h.last < from {
		return
	}
	h.forget(from, h.last)
	if h.last = from - 1; len(h.places) == 0 {
		h.last = 0
	}
}

func (h *history) forget(first, last uint64) {
	if last-first >= uint64(len(h.places)) {
		maps.DeleteFunc(h.places, func(i uint64, _ entryLocation) bool { return first <= i && i <= last })
		return
	}
	for n := range last - first + 1 {
		delete(h.places, first+n)
	}
}

// finish returns an index of the entries after the history's last gap.
func (h *history) finish() *index {
	first := h.last + 1
	for h.places[first-1].seg != nil {
		first--
	}
	x := &index{}
	for i := first; i <= h.last; i++ {
		x.put(i, h.places[i])
	}
	return x
}
