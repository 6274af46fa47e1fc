package placement

import (
	"context"
	"encoding/binary"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// A leader acknowledges a write only when its own disk has the entry, whereas a slow follower
// delays nothing. A leader whose disk is much slower than another voter's therefore transfers
// leadership to it, and gets none back while the disk stays slow. All replicas write the same
// entries, so their latencies are comparable.
//
// Acknowledging with a majority that excludes the leader is not an option, because hashicorp/raft
// counts the leader as part of it (see store/overlap.go).

const (
	slowerBy = 4 // The latency ratio that counts as much slower.
	// How long a disk must be slow under writes. Other processes cause short spikes.
	slowFor = 2 * time.Second
	// Minimum interval between transfers of one shard, whose own load may be the cause.
	slowPause = time.Minute
)

// slowDisk tracks the slowness of the local disk. The reconcile loop owns it.
type slowDisk struct {
	since  time.Time            // Zero if the disk is fast or idle.
	handed map[uint32]time.Time // The last transfer of each shard.
}

// ownWriteTime returns the local log's write latency, or 0 if unknown, and whether there was a
// recent write.
func (h *Health) ownWriteTime() (took time.Duration, written bool) {
	if h.n.Disk == nil {
		return 0, false
	}
	took, last := h.n.Disk.WriteTime()
	return took, time.Since(last) < slowFor
}

// serveWriteTime implements core.SvcWriteTime. The reply is the latency in nanoseconds (8 bytes).
// It runs on the connection's read loop and must not block.
func (h *Health) serveWriteTime(_ string, _, dst []byte) []byte {
	took, _ := h.ownWriteTime()
	return binary.BigEndian.AppendUint64(dst, uint64(took))
}

// writeTimeOf requests another node's write latency. It returns 0 if that is unknown.
func (h *Health) writeTimeOf(ctx context.Context, node *slots.Node) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, core.ReconcileInterval+h.n.Mux.Distance())
	defer cancel()
	b, err := h.n.Mux.Call(ctx, node.ID, node.PeerAddr(), core.SvcWriteTime, nil)
	if err != nil || len(b) != 8 {
		return 0
	}
	return time.Duration(binary.BigEndian.Uint64(b))
}

// isSlow reports whether a latency reaches the configured threshold.
func (h *Health) isSlow(took time.Duration) bool {
	return h.n.Options.SlowDisk != nil && h.n.Options.SlowDisk() > 0 && took >= h.n.Options.SlowDisk()
}

// muchSlower reports whether took is slow and far above a known other latency.
func (h *Health) muchSlower(took, other time.Duration) bool {
	return h.isSlow(took) && other > 0 && took >= slowerBy*other
}

// writesSlower reports whether another node's disk is much slower than this one's. A leader checks
// this before it returns a shard to its preferred leader (preferred_leader.go).
func (h *Health) writesSlower(ctx context.Context, node *slots.Node) bool {
	own, _ := h.ownWriteTime()
	return own > 0 && h.muchSlower(h.writeTimeOf(ctx, node), own)
}

// TransferIfDiskSlow transfers the shards that this node leads to voters with much faster disks.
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
	h.slow.since = time.Now() // Limit the rate of requests if all disks are slow.
	times, noise := map[string]time.Duration{}, sync.OnceValue(schedulingNoise)
	for _, g := range h.n.Groups() {
		if g.Serving() == 0 {
			continue
		}
		for _, s := range h.successors(m, g.Replica) {
			id := slots.NodeOf(string(s.ID))
			if _, asked := times[id]; !asked {
				times[id] = h.writeTimeOf(ctx, m.Nodes[id])
			}
			if h.muchSlower(own, times[id]) && h.muchSlower(own-noise(), times[id]) {
				h.handOverSlow(ctx, g.Replica, s, own, times[id])
				break
			}
		}
	}
}

// schedulingNoise estimates how much of a write's latency may be spent waiting for a processor, from
// the lateness of short timers. Otherwise, a busy machine would look like a slow disk.
func schedulingNoise() time.Duration {
	const samples, wakeUpsPerWrite = 50, 4
	var latest time.Duration
	for range samples {
		began := time.Now()
		time.Sleep(time.Millisecond)
		latest = max(latest, time.Since(began)-time.Millisecond)
	}
	return wakeUpsPerWrite * latest
}

func (h *Health) handOverSlow(ctx context.Context, r *store.Replica, to raft.Server, own, other time.Duration) {
	if time.Since(h.slow.handed[r.ID()]) < slowPause {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, h.n.Allowing(2*time.Second))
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
