package forward

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// What sessions ask a group about its state before they send it commands. This node's own replica answers where a moment's
// delay doesn't matter.

// SvcRoom has the leader evict keys if it is short of memory: nothing -> what answer.heard is.
const SvcRoom byte = 132

// ScriptAccess implements transport.Group. This node's replica may not have a script yet that was loaded just before.
func (f *Group) ScriptAccess(cmd *fsm.Command, args [][]byte) (a command.Access, known bool) {
	g := f.replica()
	if g == nil {
		return cmd.Access(), false
	}
	if a, known = g.ScriptAccess(cmd, args); known || f.Here() != nil || f.CatchUp() != nil {
		return a, known
	}
	return g.ScriptAccess(cmd, args)
}

// WriteRefusal implements transport.Group. Where another node leads, that one decides: it alone knows which replicas answer it.
func (f *Group) WriteRefusal() fsm.WriteRefusal {
	if g := f.Here(); g != nil {
		return g.WriteRefusal()
	}
	return fsm.NoRefusal
}

// OutOfMemory implements transport.Group. All replicas have the same state and the same limit.
func (f *Group) OutOfMemory() bool {
	g := f.replica()
	return g != nil && g.Eviction.OutOfMemory()
}

// Short reports whether keys may have to be evicted before a read, and this node's clients must hear of that first. Where
// nobody here caches keys, the leader sees to it by itself.
func (f *Group) Short() bool {
	if g := f.Here(); g != nil {
		return g.Eviction.Short()
	}
	h := &f.invalidations
	h.mu.Lock()
	subscribed := h.number != 0
	h.mu.Unlock()
	g := f.replica()
	return subscribed && g != nil && g.Eviction.Bounded()
}

// MakeRoom has keys evicted if need be, and this node's clients notified.
func (f *Group) MakeRoom() {
	_ = f.attempt(dispatch.Loop{}, true, func(g *store.Group) error { // an error: the next command tries again
		makeRoom(g)
		return nil
	}, func(to *slots.Node) error {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		h := &f.invalidations
		number := h.numberFor(to.ID)
		b, err := f.call(ctx, to, SvcRoom, binary.BigEndian.AppendUint64(nil, number))
		if err != nil || len(b) != 8 {
			return store.ErrNotLeader
		}
		if heard := binary.BigEndian.Uint64(b); heard > 0 {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.awaitLocked(number, heard-1)
		}
		return nil
	})
}

func makeRoom(g *store.Group) {
	if g.Eviction.Short() {
		g.Eviction.MakeRoom()
	}
}

func (f *Group) serveRoom(_ context.Context, from string, req []byte) ([]byte, error) {
	g, err := f.leading()
	if err != nil || len(req) != 8 {
		return nil, err
	}
	makeRoom(g)
	return binary.BigEndian.AppendUint64(nil, f.subscribers.of(from, binary.BigEndian.Uint64(req)).upTo()), nil
}
