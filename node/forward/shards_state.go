package forward

import (
	"errors"
	"slices"
	"sync"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// This file implements WATCH across shards, and the sessions' queries about the state of all
// shards. A broken watch counts as if a key had changed, so EXEC aborts. The first shard is the one
// with which a server in plain mode starts. It has a replica on every node.

// watchParts maps a session's watch to a child watch for each shard. The first shard uses the
// session's watch itself. The zero value is ready to use.
type watchParts struct {
	mu    sync.Mutex
	parts map[*fsm.Watch]map[uint32]*fsm.Watch
}

// part returns the watch that represents w in a shard, creating it if necessary.
func (wp *watchParts) part(w *fsm.Watch, group uint32) *fsm.Watch {
	if group == First {
		return w
	}
	wp.mu.Lock()
	defer wp.mu.Unlock()
	if p := wp.parts[w][group]; p != nil {
		return p
	}
	if wp.parts == nil {
		wp.parts = map[*fsm.Watch]map[uint32]*fsm.Watch{}
	}
	if wp.parts[w] == nil {
		wp.parts[w] = map[uint32]*fsm.Watch{}
	}
	p := &fsm.Watch{Of: w}
	wp.parts[w][group] = p
	return p
}

// has reports whether w has keys outside the first shard.
func (wp *watchParts) has(w *fsm.Watch) bool {
	wp.mu.Lock()
	defer wp.mu.Unlock()
	return len(wp.parts[w]) > 0
}

// watchedIn returns the sorted IDs of the shards in which w has keys.
func (s *Shards) watchedIn(w *fsm.Watch) (groups []uint32) {
	if w.Any() || s.fw.first.watchedElsewhere(w) {
		groups = append(groups, First)
	}
	wp := &s.watches
	wp.mu.Lock()
	defer wp.mu.Unlock()
	for group := range wp.parts[w] {
		groups = append(groups, group)
	}
	slices.Sort(groups)
	return groups
}

// take forgets a watch, and returns its parts.
func (wp *watchParts) take(w *fsm.Watch) map[uint32]*fsm.Watch {
	wp.mu.Lock()
	defer wp.mu.Unlock()
	parts := wp.parts[w]
	delete(wp.parts, w)
	return parts
}

// Watch implements transport.Group. It breaks the watch if a key moves to another shard during the
// call, because changes to it could go unnoticed.
func (s *Shards) Watch(w *fsm.Watch, db int, keys [][]byte) error {
	m := s.fw.n.Map()
	if !m.Sharded() {
		return s.fw.first.Watch(w, db, keys)
	}
	byGroup := map[uint32][][]byte{}
	for _, key := range keys {
		group := m.Slots[hashslot.Of(key)]
		byGroup[group] = append(byGroup[group], key)
	}
	for group, its := range byGroup {
		err := s.fw.Of(group).Watch(s.watches.part(w, group), db, its)
		switch {
		case errors.Is(err, errGone):
			w.Break()
		case err != nil:
			return err
		}
	}
	now := s.fw.n.Map()
	moved := func(key []byte) bool { slot := hashslot.Of(key); return now.Slots[slot] != m.Slots[slot] }
	if now.Epoch != m.Epoch && slices.ContainsFunc(keys, moved) {
		w.Break()
	}
	return nil
}

// Unwatch implements transport.Group.
func (s *Shards) Unwatch(w *fsm.Watch) {
	for group, part := range s.watches.take(w) {
		s.fw.Of(group).Unwatch(part)
	}
	s.fw.first.Unwatch(w)
}

// OutlivesLeader implements transport.Group.
func (s *Shards) OutlivesLeader() bool { return true }

// WriteRefusal implements transport.Group. It asks one shard, which suffices for server-wide
// reasons. A shard with a reason of its own refuses the write when it arrives.
func (s *Shards) WriteRefusal() fsm.WriteRefusal { return s.representative().WriteRefusal() }

// representative returns the shard to ask about state that all shards share. That is the first
// shard, except that cluster mode prefers one with a local replica.
func (s *Shards) representative() *Group {
	if s.fw.opt.Cluster {
		for _, f := range s.fw.groups() {
			if f.replica() != nil {
				return f
			}
		}
	}
	return s.fw.first
}

// OutOfMemory implements transport.Group.
func (s *Shards) OutOfMemory() bool { return slices.ContainsFunc(s.fw.groups(), (*Group).OutOfMemory) }

// Short implements transport.Group. It reports whether any shard must evict keys before a read,
// which MakeRoom does.
func (s *Shards) Short() bool { return slices.ContainsFunc(s.fw.groups(), (*Group).Short) }

// MakeRoom implements transport.Group.
func (s *Shards) MakeRoom() {
	for _, f := range s.fw.groups() {
		if f.Short() {
			f.MakeRoom()
		}
	}
}

// ScriptAccess implements transport.Group. It consults only one shard's scripts.
func (s *Shards) ScriptAccess(cmd *fsm.Command, args [][]byte) (a command.Access, known bool) {
	return s.representative().ScriptAccess(cmd, args)
}

// WorthTrying implements transport.Group. It reports whether a script should be tried as a read
// before it is logged.
func (s *Shards) WorthTrying(cmd *fsm.Command, args [][]byte) bool {
	return s.representative().WorthTrying(cmd, args)
}

// CatchUp waits until all local replicas have applied the writes acknowledged before the call.
func (s *Shards) CatchUp() error {
	for _, f := range s.fw.groups() {
		if f.replica() == nil {
			continue
		}
		if err := f.CatchUp(); err != nil {
			return err
		}
	}
	return nil
}

// Here returns the local replicas that are primaries.
func (s *Shards) Here() (led []*store.Group) {
	for _, f := range s.fw.groups() {
		if g := f.Here(); g != nil {
			led = append(led, g)
		}
	}
	return led
}

// Locate sets op.Slot and op.Across from op's keys. Sessions in plain mode do not compute slots.
func Locate(op *fsm.Op) {
	var all []uint16
	if op.Cmd != nil {
		all = appendSlots(nil, op)
	}
	for i := range op.Tx {
		if one := &op.Tx[i]; one.Cmd != nil {
			Locate(one)
			if one.Slot >= 0 {
				all = append(all, uint16(one.Slot))
			}
			all = append(all, one.Across...)
		}
	}
	for i := range op.Also {
		all = append(all, hashslot.Of(op.Also[i].Key))
	}
	op.Slot, op.Across = -1, nil
	if len(all) > 0 {
		op.Slot = int(all[0])
	}
	if slices.Sort(all); len(all) > 1 && all[0] != all[len(all)-1] {
		op.Across = slices.Compact(all)
	}
}

func appendSlots(dst []uint16, op *fsm.Op) []uint16 {
	var buf [16]int
	keys, _ := op.Cmd.AppendKeys(buf[:0], op.Args)
	for _, k := range keys {
		dst = append(dst, hashslot.Of(op.Args[k]))
	}
	return dst
}
