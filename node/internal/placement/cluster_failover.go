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

// CLUSTER FAILOVER: a replica takes the place of its master for good, which becomes its replica. The map says so first, and then
// the leader of each group gives it to the node that is to lead it, as after every change of the map.

// takeoverWait is how long the caller waits until the replica leads. It leads later if that takes longer.
const takeoverWait = time.Second

// copiedWithin is how long it waits before until the replica has its master's data. Clients may find it before that, on nodes that don't know
// how far it is.
const copiedWithin = 10 * time.Second

// ErrNotCopied: a replica that doesn't have its master's data can't take its place.
var ErrNotCopied = errors.New("TRYAGAIN this replica is still syncing and cannot replace its master yet")

// TakeOver has this node take the place of its master.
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
	led, cancel := context.WithTimeout(ctx, takeoverWait)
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

// votesIn reports whether this node has a replica of a group that could lead it.
func (ld *Leadership) votesIn(group uint32) bool {
	votes, known := ld.votes(group, ld.n.ID())
	return votes && known
}

// votes reports whether a node votes in a group, by what this node's replica knows, if there is one.
func (ld *Leadership) votes(group uint32, node string) (votes, known bool) {
	g := ld.n.Groups()[group]
	if g == nil {
		return false, false
	}
	life := 0 // an earlier replica of the node may still be a member
	for _, s := range g.Members() {
		if l := slots.LifeOf(string(s.ID)); slots.NodeOf(string(s.ID)) == node && l > life {
			life, votes = l, s.Suffrage == raft.Voter
		}
	}
	return votes, true
}

// Copying reports whether a replica is known to be without its master's data yet: then Redis doesn't list it for clients either.
func (ld *Leadership) Copying(group uint32, node string) bool {
	votes, known := ld.votes(group, node)
	return known && !votes
}
