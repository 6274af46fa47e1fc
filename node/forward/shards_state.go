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

// What sessions ask all groups about their state, and the keys that they watch there.

// watchParts are the watches of sessions at other groups than the first, which has the session's own. The zero value works.
type watchParts struct {
	mu    sync.Mutex
	parts map[*fsm.Watch]map[uint32]*fsm.Watch
}

// part returns what a group has of a watch.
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

// has reports whether a watch has keys in another group than the first.
func (wp *watchParts) has(w *fsm.Watch) bool {
	wp.mu.Lock()
	defer wp.mu.Unlock()
	return len(wp.parts[w]) > 0
}

// watchedIn returns the groups that have keys of a watch.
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

// Watch implements transport.Group. If slots have moved meanwhile the watch is broken: nobody knows what happened to their keys.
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
	if s.fw.n.Map().Epoch != m.Epoch {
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

// WriteRefusal implements transport.Group: what holds writes back is a matter of the server. A group that has a reason of its own says so
// when it gets one.
func (s *Shards) WriteRefusal() fsm.WriteRefusal { return s.informed().WriteRefusal() }

// informed returns the group that is asked about what all have. In cluster mode that is one of which this node has a replica.
func (s *Shards) informed() *Group {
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

// Short implements transport.Group.
func (s *Shards) Short() bool { return slices.ContainsFunc(s.fw.groups(), (*Group).Short) }

// MakeRoom implements transport.Group.
func (s *Shards) MakeRoom() {
	for _, f := range s.fw.groups() {
		if f.Short() {
			f.MakeRoom()
		}
	}
}

// ScriptAccess implements transport.Group. All groups have the same scripts.
func (s *Shards) ScriptAccess(cmd *fsm.Command, args [][]byte) (a command.Access, known bool) {
	return s.informed().ScriptAccess(cmd, args)
}

// WorthTrying implements transport.Group.
func (s *Shards) WorthTrying(cmd *fsm.Command, args [][]byte) bool {
	return s.informed().WorthTrying(cmd, args)
}

// CatchUp waits until this node's replicas have all that was acknowledged before.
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

// Here returns this node's replicas of the groups that it leads.
func (s *Shards) Here() (led []*store.Group) {
	for _, f := range s.fw.groups() {
		if g := f.Here(); g != nil {
			led = append(led, g)
		}
	}
	return led
}

// Locate notes the slots of a step's keys in it: sessions of plain mode know none.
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
