package forward

import (
	"sync"

	"github.com/quorate/quorate/fsm"
)

// A transaction over several groups runs only if none of its watched keys was touched: each group looks at those that it holds for the
// session. For that it has to be known which keys these are, and under which number the group's leader has the watch.

// WatchedPart is what a session watches in one group.
type WatchedPart struct {
	Group  uint32
	Keys   []fsm.NeededKey
	Node   string // that holds the watch: the group's leader when it began
	Number uint64 // by which that node knows it
	Broken bool   // it is known that a key was touched
}

// watched are the keys that sessions of this node watch in a group. The zero value works.
type watched struct {
	mu     sync.Mutex
	keys   map[*fsm.Watch]map[keyOfDB]struct{} // each once, however often a client names it
	number map[*fsm.Watch]uint64               // of those that this node holds itself, once somebody has asked
}

// keyOfDB names a key of all databases.
type keyOfDB struct {
	db  int
	key string
}

// noteWatched notes keys that are about to be watched. forwarded means that another node already holds
// the watch. Either all keys of a watch are noted, or none if it began while there was one shard.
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

// forget drops a watch, and returns the number under which this node has held it, 0 if there is none.
func (wd *watched) forget(w *fsm.Watch) (number uint64) {
	wd.mu.Lock()
	defer wd.mu.Unlock()
	number = wd.number[w]
	delete(wd.keys, w)
	delete(wd.number, w)
	return number
}

func (f *Group) forgetWatched(w *fsm.Watch) {
	if number := f.watched.forget(w); number != 0 {
		f.serving.dropWatch(foreign{f.fw.n.ID(), number})
	}
}

// partOf returns what a watch has in the group.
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
	if p.Keys == nil { // watched before the server had several groups: their keys aren't known any more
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
		f.serving.keepWatch(foreign{p.Node, p.Number}, w)
	}
	return p
}

// Watched returns the parts of a session's watch, one for each group in which it has keys.
func (fw *Forwarder) Watched(w *fsm.Watch) (parts []WatchedPart) {
	s := fw.shards
	for _, group := range s.watchedIn(w) {
		parts = append(parts, fw.Of(group).partOf(s.watches.part(w, group)))
	}
	return parts
}

// HeldWatch returns the watch that this node holds for a session of a node, itself included; nil: it has none.
func (fw *Forwarder) HeldWatch(node string, number uint64) *fsm.Watch {
	for f := range fw.all() {
		if w := f.serving.watch(foreign{node, number}); w != nil {
			return w
		}
	}
	return nil
}

// DoAt runs a unit at one group. Of the watch of its first step, if it has one, the group heeds the part that it holds.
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
