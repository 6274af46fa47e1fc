package forward

import (
	"sync"

	"github.com/quorate/quorate/fsm"
)

// A cross-shard transaction runs only if none of its watched keys has changed, which each shard
// checks for its own keys. This file records what package lending, which runs such transactions,
// needs for that: the watched keys in each shard, and the number under which the primary has
// registered the watch. The request that locks a shard's keys names the watch by that number, and
// the primary looks it up with HeldWatch.

// WatchedPart describes a session's watch in one shard.
type WatchedPart struct {
	Group  uint32
	Keys   []fsm.NeededKey
	Node   string // Holds the watch; the shard's primary at the time of WATCH.
	Number uint64 // Identifies the watch at Node.
	Broken bool   // The transaction must abort.
}

// watched holds the keys that local sessions watch in one shard. The zero value is ready to use.
type watched struct {
	mu     sync.Mutex
	keys   map[*fsm.Watch]map[keyOfDB]struct{} // A set, so repeated WATCH calls do not grow it.
	number map[*fsm.Watch]uint64               // For locally held watches; assigned by partOf.
}

// keyOfDB is a key qualified by its database.
type keyOfDB struct {
	db  int
	key string
}

// noteWatched notes keys that are about to be watched. forwarded means that another node already
// holds the watch. A watch that began while there was one shard gets no keys noted, not even later
// ones, because a partial list would look complete. partOf reports such a watch as broken.
func (f *Group) noteWatched(w *fsm.Watch, forwarded bool, db int, keys [][]byte) {
	if f.watched.has(w) || f.fw.n.Map().Sharded() && !forwarded && !w.Any() {
		f.watched.note(w, db, keys)
	}
}

// has reports whether the keys of a watch are noted.
func (wd *watched) has(w *fsm.Watch) bool {
	wd.mu.Lock()
	defer wd.mu.Unlock()
	return wd.keys[w] != nil
}

// note adds the keys to those of a watch.
func (wd *watched) note(w *fsm.Watch, db int, keys [][]byte) {
	wd.mu.Lock()
	defer wd.mu.Unlock()
	if wd.keys == nil {
		wd.keys, wd.number = map[*fsm.Watch]map[keyOfDB]struct{}{}, map[*fsm.Watch]uint64{}
	}
	if wd.keys[w] == nil {
		wd.keys[w] = map[keyOfDB]struct{}{}
	}
	for _, key := range keys {
		wd.keys[w][keyOfDB{db, string(key)}] = struct{}{}
	}
}

// forget removes a watch and returns its local number, or 0 if it has none.
func (wd *watched) forget(w *fsm.Watch) (number uint64) {
	wd.mu.Lock()
	defer wd.mu.Unlock()
	number = wd.number[w]
	delete(wd.keys, w)
	delete(wd.number, w)
	return number
}

// forgetWatched discards the noted keys of a watch, and the registration that partOf has made.
func (f *Group) forgetWatched(w *fsm.Watch) {
	if number := f.watched.forget(w); number != 0 {
		f.serving.dropWatch(remoteID{f.fw.n.ID(), number})
	}
}

// partOf describes w in this shard. It registers a locally held watch so that HeldWatch finds it.
func (f *Group) partOf(w *fsm.Watch) WatchedPart {
	f.mu.Lock()
	held, there := f.watches[w]
	f.mu.Unlock()
	wd := &f.watched
	wd.mu.Lock()
	defer wd.mu.Unlock()
	p := WatchedPart{Group: f.id, Node: held.node, Number: held.number, Broken: w.Dirty()}
	for k := range wd.keys[w] {
		p.Keys = append(p.Keys, fsm.NeededKey{DB: k.db, Key: []byte(k.key)})
	}
	if p.Keys == nil { // The watch began with a single shard, so its keys were not recorded.
		p.Broken = true
		return p
	}
	if there {
		return p
	}
	p.Node, p.Number = f.fw.n.ID(), wd.number[w]
	if p.Number == 0 {
		p.Number = f.fw.next.Add(1)
		wd.number[w] = p.Number
		f.serving.keepWatch(remoteID{p.Node, p.Number}, w)
	}
	return p
}

// Watched returns the parts of a session's watch, one for each shard in which it has keys.
func (fw *Forwarder) Watched(w *fsm.Watch) (parts []WatchedPart) {
	s := fw.shards
	for _, group := range s.watchedIn(w) {
		parts = append(parts, fw.Of(group).partOf(s.watches.part(w, group)))
	}
	return parts
}

// HeldWatch returns the watch registered here for a session of node, which may be this node. It
// returns nil if there is none.
func (fw *Forwarder) HeldWatch(node string, number uint64) *fsm.Watch {
	for f := range fw.all() {
		if w := f.serving.watch(remoteID{node, number}); w != nil {
			return w
		}
	}
	return nil
}

// DoAt runs a batch at one shard. If the first operation has a watch, the shard checks only its own
// part of it. The log index in u.Index is converted to a position, which also identifies the shard.
func (fw *Forwarder) DoAt(group uint32, u *fsm.Unit) error {
	f := fw.Of(group)
	if watch := u.Ops[0].Watch; watch != nil {
		u.Ops[0].Watch = fw.shards.watches.part(watch, group)
		defer func() { u.Ops[0].Watch = watch }()
	}
	err := f.Do(u)
	u.Index = positionOf(group, u.Index)
	return err
}
