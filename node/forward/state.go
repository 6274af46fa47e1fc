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

// This file answers the queries that sessions make about a shard before they send it commands. The
// local replica answers those for which slightly stale state is acceptable.

// SvcRoom makes the primary evict keys if it is short of memory: the number of the caller's
// subscription to CLIENT TRACKING invalidations (8 bytes) -> answer.noticeMark (8 bytes), which
// tells the caller how many of them to wait for. It is that number plus one, or 0 if the primary
// has no such subscription.
const SvcRoom byte = 132

// ScriptAccess implements transport.Group. It tells from a script's flags what the command that
// runs it may do. If a follower does not know the script, it catches up and checks again, because
// the script may have just been loaded.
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

// WriteRefusal implements transport.Group. A follower leaves the decision to the primary, which
// alone knows which replicas are responding.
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

// Short reports whether a session should call MakeRoom before a read. A follower needs that only
// for tracking clients, which must get the invalidations of evicted keys first. Otherwise it leaves
// eviction to the primary.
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

// MakeRoom makes the primary evict keys if necessary, and waits for the resulting invalidations.
func (f *Group) MakeRoom() {
	// After an error, the next command tries again.
	_ = f.attempt(dispatch.Loop{}, true, func(g *store.Group) error {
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
		if noticeMark := binary.BigEndian.Uint64(b); noticeMark > 0 {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.awaitLocked(number, noticeMark-1)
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
	return binary.BigEndian.AppendUint64(nil, f.subscribers.of(from, binary.BigEndian.Uint64(req)).noticeMark()), nil
}
