package wal

import (
	"errors"
	"hash/crc32"
	"io"
	"slices"

	"github.com/quorate/quorate/internal/fsutil"
)

// Every read of an entry verifies a checksum. The index holds it in memory, from when the entry was
// written or its batch was verified. A checksum in each record would do the same, but earlier releases
// could not open such a log, and their logs would stay unprotected.
//
// A damaged entry is reported to its group, which must delete it. Open would still refuse its segment,
// so compaction then removes that segment and all older ones, however much of them it has to copy.

func recordSum(record []byte) uint32 { return crc32.Checksum(record, castagnoli) }

// groupDamage is what is known of the damage to one group's entries.
type groupDamage struct {
	index uint64        // The last entry that could not be read.
	place entryLocation // The record is outdated once the entry is no longer there.
	found chan struct{} // Capacity 1.
}

func (w *WAL) damageOfLocked(group uint32) *groupDamage {
	if w.damage[group] == nil {
		w.damage[group] = &groupDamage{found: make(chan struct{}, 1)}
	}
	d := w.damage[group]
	if p, _ := w.indexLocked(group).get(d.index); p != d.place {
		d.index, d.place = 0, entryLocation{}
	}
	return d
}

// noteDamage reports whether the error of a read means damage, and records it if so.
func (w *WAL) noteDamage(group uint32, index uint64, p entryLocation, err error) bool {
	unreadable := fsutil.Unreadable(err) || errors.Is(err, io.EOF) // The last means truncation.
	if !unreadable && (err == nil || !errors.As(err, new(*DamageError))) {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	p.seg.damage = err
	d := w.damageOfLocked(group)
	if index > d.index {
		d.index, d.place = index, p
	}
	select {
	case d.found <- struct{}{}:
	default:
	}
	return true
}

// DamageFound returns a channel that is signaled when one of the group's entries cannot be read.
func (l *Log) DamageFound() <-chan struct{} {
	d, _ := l.w.damageOf(l.group)
	return d.found
}

// Damage returns the group's last entry that is known to be damaged, or 0. The error describes any
// damage that is still in the files. Delete the entry, and call Compact until the error is nil.
func (l *Log) Damage() (index uint64, err error) {
	d, err := l.w.damageOf(l.group)
	return d.index, err
}

func (w *WAL) damageOf(group uint32) (groupDamage, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return *w.damageOfLocked(group), w.damageLocked()
}

func (w *WAL) damageLocked() error {
	if i := slices.IndexFunc(w.segments, func(s *segment) bool { return s.damage != nil }); i >= 0 {
		return w.segments[i].damage
	}
	return nil
}

// leaveDamaged starts a new segment if the last one is damaged, because the last one is never
// removed. It does nothing if the disk is too full.
func (w *WAL) leaveDamaged() error {
	w.mu.Lock()
	damaged := w.segments[len(w.segments)-1].damage != nil
	w.mu.Unlock()
	if !damaged {
		return nil
	}
	if err := w.append(func(b *batch) { b.rotates = true }); !errors.Is(err, ErrNoRoom) {
		return err
	}
	return nil
}
