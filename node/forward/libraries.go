package forward

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/store"
)

// All shards of a server have the same function libraries. The authoritative copy is in the first
// shard, which has a replica on every node. A change is made there and then in the others, while
// the lock on all keys (hold.go) pauses all shards. If it misses a shard, which may have lost its
// primary, the client's node copies the libraries under a new lock before it replies.
//
// That can fail too, and the node may die. So each other primary keeps comparing its libraries with
// those of its node's replica of the first shard, and copies them if they differ.
//
// The alternative is to compare after each event that can cause a difference. But the first shard
// can commit a change whose outcome was unknown at any later time.

var (
	functionDump    = fsm.CommandOf("FUNCTION DUMP")
	functionRestore = fsm.CommandOf("FUNCTION RESTORE")
)

// Each attempt to copy pauses all shards for a moment.
const (
	libraryInterval = time.Second      // The least time between two comparisons.
	libraryBackoff  = 15 * time.Second // The pause after an attempt has failed.
)

// errLibrariesDiffer means that a shard does not have the libraries of the first, or has refused them.
var errLibrariesDiffer = errors.New("the shards have different function libraries")

// changeLibraries runs a command on the first shard and, if it succeeds there, on the others.
func (e *allGroups) changeLibraries(op *fsm.Op) ([]byte, error) {
	groups := e.groups()
	reply, err := e.do(groups[0], *op)
	if err != nil || reply[0] == '-' {
		return reply, err
	}
	replies, err := e.each(groups[1:], *op)
	if err == nil && !slices.ContainsFunc(replies, isError) {
		return reply, nil
	}
	if e.u.Ops[0].Tx == nil { // The rest of a transaction needs the present lock.
		if e.hold.release(); e.s.spreadLibraries(e.u.Budget) == nil {
			return reply, nil
		}
	}
	return nil, store.ErrUncertain
}

// spreadLibraries gives all shards the libraries of the first. It retries while primaries change.
func (s *Shards) spreadLibraries(budget *retry.Budget) error {
	budget = budget.OrNew()
	return dispatch.Loop{Budget: budget, Pause: dispatch.Every(holdRetryInterval), Stop: s.fw.n.Stopping()}.Run(func() dispatch.Verdict {
		h, err := s.hold(budget)
		if err != nil {
			return dispatch.Final(err)
		}
		defer h.release()
		for _, f := range h.groups[1:] {
			if err := f.matchLibraries(h); lostLock(err) || errors.Is(err, store.ErrUncertain) { // A copy is idempotent.
				return dispatch.Failed(err)
			} else if err != nil {
				return dispatch.Final(err)
			}
		}
		return dispatch.Final(nil)
	})
}

// FollowLibraries starts a comparison for the shards that this node leads, unless there was a recent
// one. The node calls it periodically.
func (fw *Forwarder) FollowLibraries() {
	if fw.opt.Cluster || !fw.n.Map().Sharded() || fw.checkingLibraries.Swap(true) {
		return
	}
	// Owned by Node. It ends after one comparison of each shard.
	fw.n.Spawn(func() {
		defer fw.checkingLibraries.Store(false)
		differing := slices.DeleteFunc(fw.groups()[1:], func(f *Group) bool { return !f.lacksLibraries() })
		if !retry.SleepOrStop(context.Background(), fw.n.Stopping(), libraryInterval) {
			return
		}
		for _, f := range differing { // A change that was in progress has ended by now.
			// The local replica of the first shard may be behind, so compare at the primaries
			// before pausing all shards for a copy.
			if f.lacksLibraries() && f.matchLibraries(nil) != nil && !f.copyLibraries() {
				retry.SleepOrStop(context.Background(), fw.n.Stopping(), libraryBackoff)
			}
		}
	})
}

// copyLibraries gives the shard the libraries of the first, and reports whether that has succeeded.
func (f *Group) copyLibraries() bool {
	h, err := f.fw.shards.hold(nil)
	if err != nil {
		return false
	}
	defer h.release()
	return f.matchLibraries(h) == nil
}

// lacksLibraries reports whether this node leads the shard, its libraries differ from those of the
// first shard, and it may change them. With several regions, only one may: the primary region or,
// in an active-active database, the one marked as Steward. The others replicate each shard's
// libraries from that region.
func (f *Group) lacksLibraries() bool {
	g, first := f.Here(), f.fw.first.replica()
	if g == nil || first == nil || g.WriteRefusal() != fsm.NoRefusal {
		return false
	}
	if region := g.Region.Now(); region.IsCopy() || region.Merges() && !region.Homes.Steward {
		return false
	}
	var own, wanted uint64
	g.View(func(m *fsm.Machine) { own = fsm.RegionOf(m).Functions() })
	first.View(func(m *fsm.Machine) { wanted = fsm.RegionOf(m).Functions() })
	return own != wanted
}

// matchLibraries returns nil if the shard has the first shard's libraries. If they differ and h is
// not nil, it copies them first.
func (f *Group) matchLibraries(h *hold) error {
	e := &allGroups{s: f.fw.shards, u: &fsm.Unit{Reply: newReply(3)}, hold: h}
	dump := fsm.Op{Cmd: functionDump, Args: [][]byte{[]byte("FUNCTION"), []byte("DUMP")}, Slot: -1}
	both, err := e.each([]*Group{f.fw.first, f}, dump)
	switch {
	case err != nil:
		return err
	case both[0][0] != '$' || both[1][0] != '$':
		return errLibrariesDiffer
	case bytes.Equal(both[0], both[1]):
		return nil
	case h == nil:
		return errLibrariesDiffer
	}
	restore := fsm.Op{Cmd: functionRestore, Args: [][]byte{[]byte("FUNCTION"), []byte("RESTORE"), bulk(both[0]), []byte("FLUSH")}, Slot: -1}
	reply, err := e.do(f, restore)
	if err == nil && reply[0] != '+' {
		return errLibrariesDiffer
	}
	return err
}
