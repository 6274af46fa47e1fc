package fsm

import (
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
)

// Watches are the keys that sessions of this node watch. They are not part of
// the replicated state: the node that leads decides by them whether an EXEC
// may run, when it builds the entry that carries it. A version of each key in the replicated
// state would take memory for all keys, and WATCH as an entry a sync.
//
// The entry says on which applied index the decision rests (#watch). A replica runs the transaction only if that
// is still the last entry it has applied; otherwise EXEC replies null. So a decision about another
// state never becomes a wrong commit. A change of leadership breaks all watches.
//
// Guarded by the lock of the group, like the machine they belong to.
type Watches struct {
	keys map[watchedKey]map[*Watch]struct{}
}

type watchedKey struct {
	db  int
	key string
}

// Watch is one session's set of watched keys. The zero value watches nothing.
type Watch struct {
	// Touched, if set, is called once, under the group's lock, when the watch breaks.
	Touched func()

	// Of is the session's watch of which this is a part, where the keys lie in several groups; nil: it is whole.
	Of *Watch
	// Looks says that it is no session's WATCH but a look at keys for a command that runs elsewhere, or waits if Touched is set.
	Looks bool
	// Place, if set, is that of a waiting command among others: see wait_remote.go.
	Place *Place
	// InRegion holds the keys that are watched in this region, if the database has regions. Only the
	// session uses it. Unlike keys, it includes those that another shard or node watches.
	InRegion map[string]struct{}

	waiter *Waiter // it has taken its place
	dirty  bool
	// released is set from Unwatch until the next key is watched. A transaction may still be queued
	// when its client's node is lost, and must not take the empty watch for an untouched one.
	released bool
	// keys changes only at the session's request, so the session may read it without the group's lock.
	keys map[watchedKey]struct{}
	// expired has the keys that existed but had expired when they were watched. Writes change it.
	expired map[watchedKey]bool
}

func (w *Watch) noteExpired(k watchedKey) {
	if w.expired == nil {
		w.expired = map[watchedKey]bool{}
	}
	w.expired[k] = true
}

// Dirty reports whether a watched key was touched since it was watched, or is no longer watched.
func (w *Watch) Dirty() bool { return w != nil && (w.dirty || w.released) }

// Any reports whether a key is watched, or was.
func (w *Watch) Any() bool { return w.dirty || len(w.keys) > 0 }

// Registered reports whether a shard on this node watches keys for w. Only its session may call it.
func (w *Watch) Registered() bool { return w.keys != nil }

// Break marks the watch as touched: the node can't vouch for it any more.
func (w *Watch) Break() {
	if w.dirty {
		return
	}
	if w.dirty = true; w.Touched != nil {
		w.Touched()
	}
}

// Watch adds a key to w.
func (wt *WaitingClients) Watch(w *Watch, db int, key []byte, now int64) {
	k := watchedKey{db, string(key)}
	if _, twice := w.keys[k]; twice {
		return
	}
	if w.keys == nil {
		w.keys, w.released = map[watchedKey]struct{}{}, false
	}
	w.keys[k] = struct{}{}
	if e := wt.m.ks.DB(db).Find(hashslot.Of(key), key); e != nil && e.ExpireAt() != 0 && e.ExpireAt() <= now {
		w.noteExpired(k)
	}
	if wt.watches.keys == nil {
		wt.watches.keys = map[watchedKey]map[*Watch]struct{}{}
	}
	if wt.watches.keys[k] == nil {
		wt.watches.keys[k] = map[*Watch]struct{}{}
	}
	wt.watches.keys[k][w] = struct{}{}
}

// Unwatch forgets all keys of w.
func (wt *WaitingClients) Unwatch(w *Watch) {
	if w.waiter != nil {
		wt.waiters.leave(w.waiter)
	}
	for k := range w.keys {
		delete(wt.watches.keys[k], w)
		if len(wt.watches.keys[k]) == 0 {
			delete(wt.watches.keys, k)
		}
	}
	w.released = true // First, so that Dirty stays true.
	w.Of, w.Looks, w.Place, w.waiter, w.dirty, w.keys, w.expired = nil, false, nil, nil, false, nil, nil
}

// BreakWatches marks every watch as touched.
func (wt *WaitingClients) BreakWatches() {
	for _, ws := range wt.watches.keys {
		for w := range ws {
			w.Break()
		}
	}
}

// breakIn marks the watches of keys in slots as touched.
func (s *Watches) breakIn(slots *SlotSet) {
	for k, ws := range s.keys {
		if slots.Has(hashslot.Of([]byte(k.key))) {
			for w := range ws {
				w.Break()
			}
		}
	}
}

// WatchHolds reports whether no watched key was touched, nor has expired since
// it was watched.
func (wt *WaitingClients) WatchHolds(w *Watch, now int64) bool {
	if w == nil {
		return true
	}
	if w.Dirty() {
		return false
	}
	for k := range w.keys {
		e := wt.m.ks.DB(k.db).Find(hashslot.Of([]byte(k.key)), []byte(k.key))
		if e != nil && e.ExpireAt() != 0 && e.ExpireAt() <= now && !w.expired[k] {
			return false
		}
	}
	return true
}

// touch marks the watches of a key that was changed in ks. A key that had
// expired when it was watched and has been deleted since is none: its watch
// found no key and there is no key. From then on it counts as missing.
func (s *Watches) touch(ks *keyspace.Keyspace, db int, key []byte) {
	if len(s.keys) == 0 {
		return
	}
	if k := (watchedKey{db, string(key)}); s.keys[k] != nil {
		s.touchAs(k, ks.DB(db).Find(hashslot.Of(key), key) != nil)
	}
}

// touchAs is touch for a key that existed, or did not, right after the change.
func (s *Watches) touchAs(k watchedKey, exists bool) {
	for w := range s.keys[k] {
		if w.waiter != nil {
			continue // it hears when it is its turn
		}
		if w.expired[k] && !exists {
			delete(w.expired, k)
		} else {
			w.Break()
		}
	}
}

// touchLooks marks a change that WATCH ignores, such as one of a consumer group. Cross-shard reads
// of the key must see it. With wake set, so must commands blocked on keys of several shards.
func (s *Watches) touchLooks(db int, key []byte, wake bool) {
	if len(s.keys) == 0 {
		return
	}
	for w := range s.keys[watchedKey{db, string(key)}] {
		if w.Looks && w.waiter == nil && (wake || w.Touched == nil) {
			w.Break()
		}
	}
}

// touchDB marks the watches of the keys of database db, whose content is about
// to be replaced by another's (FLUSHDB: an empty one), unless the key was and
// is missing, expired being as good as missing. That it is expired, a watch has to
// remember.
//
// Source: the tests of WATCH with FLUSHDB and SWAPDB in Redis 7.0.
func (s *Watches) touchDB(db int, old, replaced *keyspace.DB, now int64) {
	for k, ws := range s.keys {
		if k.db != db {
			continue
		}
		slot, key := hashslot.Of([]byte(k.key)), []byte(k.key)
		before, after := old.Find(slot, key), replaced.Find(slot, key)
		if before == nil && after == nil {
			continue
		}
		stale := after != nil && after.ExpireAt() != 0 && after.ExpireAt() <= now
		for w := range ws {
			switch expired := w.expired[k]; {
			case w.waiter != nil:
			case expired && after == nil:
				delete(w.expired, k)
			case expired && stale:
			case !expired && before == nil && stale:
				w.noteExpired(k)
			default:
				w.Break()
			}
		}
	}
}

// WatchFigures are about the keys that clients watch in several groups.
type WatchFigures struct {
	Sessions map[*Watch]struct{} // that watch a key
	Watched  int                 // keys that they watch
	Waited   int                 // keys for which commands wait that have others in other groups
}

// Add adds those of a group.
func (f *WatchFigures) Add(m *Machine) {
	for _, by := range m.Waiting.watches.keys {
		watched, waited := 0, 0
		for w := range by {
			switch {
			case !w.Looks:
				if w.Of != nil {
					w = w.Of
				}
				f.Sessions[w], watched = struct{}{}, 1
			case w.Touched != nil && w.waiter == nil: // else Waiters.Keys counts it
				waited = 1
			}
		}
		f.Watched, f.Waited = f.Watched+watched, f.Waited+waited
	}
}
