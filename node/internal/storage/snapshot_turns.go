package storage

// A shard's replicas have the same log, so their Raft snapshots are due at the same time. This file
// makes nodes take turns with large snapshots, so that a majority can commit at full speed.
//
// A node announces that it wants to take a snapshot, and then asks the shard's other nodes whether they do.
// Of two nodes, at least one therefore sees the other. The answer covers all shards, because they share
// the node's disk and processors. A node that does not answer counts as idle.
//
// The primary could instead grant the turns, but it knows only its own shard. Each replica could
// also take its snapshots at another offset in the log. That needs no messages, but the offsets
// drift together as the replicas restart and the data grows.

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/store"
)

// turnJitter separates nodes that would otherwise keep giving way to each other.
const turnJitter = 200 * time.Millisecond

// snapshotClaims counts the node's large snapshots, with those that are asking for their turn.
type snapshotClaims struct{ count atomic.Int32 }

func (c *snapshotClaims) serve(context.Context, string, []byte) ([]byte, error) {
	return json.Marshal(c.count.Load() > 0)
}

// SnapshotTurn implements store.GroupOptions.SnapshotTurn.
func (rp *Repair) SnapshotTurn(g *store.Group, force bool) (end func(), ok bool) {
	force = force || !rp.n.Clustered()
	if !force && !rp.n.Sleep(context.Background(), rand.N(turnJitter)) {
		return nil, false
	}
	rp.snapshots.count.Add(1)
	end = func() { rp.snapshots.count.Add(-1) }
	for _, m := range g.Members() {
		if !force && m.Suffrage == raft.Voter && rp.takesSnapshot(m) {
			end()
			return nil, false
		}
	}
	return end, true
}

func (rp *Repair) takesSnapshot(m raft.Server) (busy bool) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	id, addr := rp.nodeAddrOf(string(m.ID), []raft.Server{m})
	return id != rp.n.ID() && rp.n.Call(ctx, id, addr, core.SvcSnapshotting, nil, &busy) == nil && busy
}
