package store

import (
	"math/rand/v2"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/slots/hashslot"
)

// A read with keys in several shards, such as MGET, must see them all at one point in time. This
// file is a shard's side of doing that without key locks, which would need log entries. The
// client's node (node/lending) reads all keys with Look, and then confirms with Unchanged in each
// shard that none has changed since.

// Look returns this replica's current values of keys, without confirming leadership, and adds the
// keys to a watch. ok is false if a key is locked for writing.
func (l *Participant) Look(w *fsm.Watch, keys []fsm.NeededKey) (values []fsm.HeldKey, ok bool, err error) {
	return l.lookWith(w, keys, func(*fsm.Machine, int64) bool { return true })
}

// Ask is like Look, and also runs read-only commands whose keys are all in this shard. If one of
// those keys has expired by the clock but not by the time in the log, Ask commits the time and
// tries once more. Otherwise, a later primary with a slower clock could show the key again.
func (l *Participant) Ask(w *fsm.Watch, keys []fsm.NeededKey, questions []fsm.Op, proto int) (values []fsm.HeldKey, answers [][]byte, ok bool, err error) {
	aged := false
	answer := func(m *fsm.Machine, now int64) bool {
		answers, ok = m.KeyLoans.Answer(questions, proto, now, rand.Uint64())
		aged = !ok
		return ok
	}
	if values, ok, err = l.lookWith(w, keys, answer); !aged {
		return values, answers, ok, err
	}
	if err := l.primary.propose(&fsm.Unit{}); err != nil { // which commits the time
		return nil, nil, false, err
	}
	values, ok, err = l.lookWith(w, keys, answer)
	return values, answers, ok, err
}

// lookWith is like Look, and calls answer on the same state if all keys are readable. If answer
// returns false, nothing is watched.
func (l *Participant) lookWith(w *fsm.Watch, keys []fsm.NeededKey, answer func(m *fsm.Machine, now int64) bool) (values []fsm.HeldKey, ok bool, err error) {
	now := l.state.now()
	l.state.mu.Lock() // exclusive, because every entry checks the watches
	defer l.state.mu.Unlock()
	w.Looks = true
	if l.state.unusable != nil {
		return nil, false, l.state.unusable
	}
	owned, _ := l.state.machine.Owned()
	size := int64(0)
	for _, k := range keys {
		slot := hashslot.Of(k.Key)
		if owned != nil && !owned.Has(slot) {
			return nil, false, ErrUnserved
		}
		if l.state.machine.KeyLoans.LentTo(k.DB, k.Key, false) != 0 {
			return nil, false, nil
		}
		size += int64(l.state.machine.KeyLoans.Offer(&k).Bytes)
	}
	if size >= headroom.Asking {
		if !headroom.Take(size) {
			return nil, false, ErrNoMemory
		}
		defer headroom.Give(size)
	}
	headroom.Collect(0) // Concurrent reads drop the copies that exceed their budget.
	if !answer(l.state.machine, now) {
		return nil, false, nil
	}
	values = make([]fsm.HeldKey, len(keys))
	for i, k := range keys {
		values[i] = l.state.machine.KeyLoans.Look(&k, now)
		l.state.machine.Waiting.Watch(w, k.DB, k.Key, now)
	}
	if w.Place != nil {
		// The command blocks on these keys, and joins their queues of blocked clients.
		l.state.machine.Waiting.LineUp(w)
		l.serveBlocked()
	}
	return values, true, nil
}

// Unchanged confirms leadership, and reports whether no watched key has changed, has expired or is
// locked for writing.
func (l *Participant) Unchanged(w *fsm.Watch) (bool, error) {
	if err := l.primary.Confirm(); err != nil {
		return false, err
	}
	if l.gate.exclusive() != nil { // Another operation has locked all keys (all_keys_lock.go).
		return false, nil
	}
	ahead := false
	if l.state.View(func(m *fsm.Machine) { ahead = m.KeyLoans.AheadOfTime(w) }); ahead {
		if err := l.primary.propose(&fsm.Unit{}); err != nil { // which commits the time
			return false, err
		}
	}
	now := l.state.now()
	l.state.mu.RLock()
	defer l.state.mu.RUnlock()
	if l.state.unusable != nil {
		return false, l.state.unusable
	}
	return l.state.machine.Waiting.WatchHolds(w, now) && !l.state.machine.KeyLoans.HidesWatched(w), nil
}
