package placement

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// CLUSTER FAILOVER permanently swaps the roles of a replica and its primary. It changes the slot
// map, and each shard's leader then transfers leadership to the preferred node, as after any other
// change.

// takeoverWait is how long the caller waits for the replica to lead. The transfer continues
// afterwards.
const takeoverWait = time.Second

// copiedWithin is how long the caller first waits for the replica to sync. A client can find a
// replica that is still syncing, because nodes that do not know its progress already list it.
const copiedWithin = 10 * time.Second

// ErrNotCopied means that a replica cannot replace its primary because it has not synced yet.
var ErrNotCopied = errors.New("TRYAGAIN this replica is still syncing and cannot replace its master yet")

// TakeOver makes this node replace its primary.
func (ld *Leadership) TakeOver(ctx context.Context) error {
	if err := ld.n.CheckSlotMoves(); err != nil {
		return err
	}
	m := ld.n.Map()
	self := m.Nodes[ld.n.ID()]
	if self == nil || self.Of == "" {
		return errors.New("this node is no longer a replica")
	}
	var groups []uint32
	for _, id := range m.GroupIDs() {
		if m.Groups[id].Preferred == self.Of {
			groups = append(groups, id)
		}
	}
	copied, cancel := context.WithTimeout(ctx, copiedWithin)
	defer cancel()
	if !core.Poll(copied, func() bool {
		return !slices.ContainsFunc(groups, func(id uint32) bool { return !ld.votesIn(id) }) || ld.n.Stopping()
	}) {
		return ErrNotCopied
	}
	if err := ld.n.Propose(ctx, slots.Change{Follow: &slots.Follow{Node: self.ID, Lead: true}}); err != nil {
		return err
	}
	led, cancel := context.WithTimeout(ctx, ld.n.Allowing(takeoverWait))
	defer cancel()
	ld.n.WaitUntil(led, func() bool {
		m := ld.n.Map()
		for _, id := range groups {
			if mg := m.Groups[id]; mg != nil && mg.Leader != self.ID {
				return false
			}
		}
		return true
	})
	return nil
}

// votesIn reports whether this node is a voter of a shard. A new replica gets its vote only after
// it has synced.
func (ld *Leadership) votesIn(group uint32) bool {
	votes, known := ld.votes(group, ld.n.ID())
	return votes && known
}

// votes reports whether a node votes in a shard. known is false if there is no local replica to
// ask.
func (ld *Leadership) votes(group uint32, node string) (votes, known bool) {
	g := ld.n.Groups()[group]
	if g == nil {
		return false, false
	}
	life := 0 // Use the node's newest replica (incarnation): an old one may still be a member.
	for _, s := range g.Members() {
		if l := slots.LifeOf(string(s.ID)); slots.NodeOf(string(s.ID)) == node && l > life {
			life, votes = l, s.Suffrage == raft.Voter
		}
	}
	return votes, true
}

// Copying reports whether a replica is known to be still syncing. Redis does not list such replicas
// for clients either.
func (ld *Leadership) Copying(group uint32, node string) bool {
	votes, known := ld.votes(group, node)
	return known && !votes
}
