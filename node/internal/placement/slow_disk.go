package placement

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// A leader answers only when its own disk has the entry, and a follower with a slow disk holds nobody up. So a leader whose disk is much slower than that of
// another voter hands over to that one, and a node gets nothing back while its disk is that slow. All replicas write the same entries, so their times compare.
//
// To answer when a majority has the entry, without the leader, was turned down: the library counts the leader among them (store/overlap.go).

const (
	slowerBy  = 4               // times as long as another disk takes
	slowFor   = 2 * time.Second // a disk has to be slow, while it is written to: others write files of their own for a moment
	slowPause = time.Minute     // before a node hands the same group over again: the load may be what makes a leader slow
)

// slowDisk is what the reconcile loop remembers of it.
type slowDisk struct {
	since  time.Time            // zero: it isn't slow, or nothing is written
	handed map[uint32]time.Time // when a group was handed over
}

// ownWriteTime returns how long this node's log takes for a write, 0 if that isn't known, and whether it was written a moment ago.
func (h *Health) ownWriteTime() (took time.Duration, written bool) {
	if h.n.Disk == nil {
		return 0, false
	}
	took, last := h.n.Disk.WriteTime()
	return took, time.Since(last) < slowFor
}

// serveWriteTime runs where the peer port is read.
func (h *Health) serveWriteTime(_ string, _, dst []byte) []byte {
	took, _ := h.ownWriteTime()
	return binary.BigEndian.AppendUint64(dst, uint64(took))
}

// writeTimeOf asks another node; 0: it isn't known.
func (h *Health) writeTimeOf(ctx context.Context, node *slots.Node) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, core.ReconcileInterval)
	defer cancel()
	b, err := h.n.Mux.Call(ctx, node.ID, node.PeerAddr(), core.SvcWriteTime, nil)
	if err != nil || len(b) != 8 {
		return 0
	}
	return time.Duration(binary.BigEndian.Uint64(b))
}

// isSlow reports whether a disk that takes so long is slow enough to matter.
func (h *Health) isSlow(took time.Duration) bool {
	return h.n.Options.SlowDisk != nil && h.n.Options.SlowDisk() > 0 && took >= h.n.Options.SlowDisk()
}

// muchSlower reports whether a disk is slow, and another one whose time is known isn't nearly as slow.
func (h *Health) muchSlower(took, other time.Duration) bool {
	return h.isSlow(took) && other > 0 && took >= slowerBy*other
}

// writesSlower reports whether another node's disk is much slower than this one's.
func (h *Health) writesSlower(ctx context.Context, node *slots.Node) bool {
	own, _ := h.ownWriteTime()
	return own > 0 && h.muchSlower(h.writeTimeOf(ctx, node), own)
}

// TransferIfDiskSlow gives the groups that this node leads to voters with much faster disks.
func (h *Health) TransferIfDiskSlow(ctx context.Context, m *slots.Map) {
	own, written := h.ownWriteTime()
	switch s := &h.slow; {
	case !written || !h.isSlow(own):
		s.since = time.Time{}
		return
	case s.since.IsZero():
		s.since = time.Now()
	}
	if time.Since(h.slow.since) < slowFor {
		return
	}
	h.slow.since = time.Now() // where all disks are slow the others are asked no more often
	times := map[string]time.Duration{}
	for _, g := range h.n.Groups() {
		if g.Serving() == 0 {
			continue
		}
		for _, s := range h.successors(m, g.Replica) {
			id := slots.NodeOf(string(s.ID))
			if _, asked := times[id]; !asked {
				times[id] = h.writeTimeOf(ctx, m.Nodes[id])
			}
			if h.muchSlower(own, times[id]) {
				h.handOverSlow(ctx, g.Replica, s, own, times[id])
				break
			}
		}
	}
}

func (h *Health) handOverSlow(ctx context.Context, r *store.Replica, to raft.Server, own, other time.Duration) {
	if time.Since(h.slow.handed[r.ID()]) < slowPause {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if err := r.Transfer(ctx, string(to.ID), string(to.Address)); err != nil {
		h.n.Log.Debug("cannot transfer leadership although this node's disk is slow", "group", r.ID(), "node", to.Address, "error", err)
		return
	}
	if h.slow.handed == nil {
		h.slow.handed = map[uint32]time.Time{}
	}
	h.slow.handed[r.ID()] = time.Now()
	h.n.Log.Warn("transferred leadership because this node's disk is slow", "group", r.ID(), "node", to.Address, "write-here", own.Round(time.Microsecond), "there", other.Round(time.Microsecond))
}
