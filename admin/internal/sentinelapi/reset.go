package sentinelapi

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node"
)

// SENTINEL RESET removes failed nodes. An operator moves on to the next node after the reply, so
// the command waits for two things. A node that has just stopped must be marked as failed, or it
// would be kept. The votes must then be reassigned, or stopping another node could cost the
// majority.

const (
	failureDetectionTimeout = 5 * time.Second // The wait for a silent node to be marked as failed.
	forgetPoll              = 20 * time.Millisecond
)

// forgetGone permanently removes the failed nodes, and makes the pings of all others due.
func (s *service) forgetGone() error {
	n := s.node()
	if n == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), removeLimit)
	defer cancel()
	judged, stop := context.WithTimeout(ctx, failureDetectionTimeout)
	silent := ""
	until(judged, func() bool { silent = s.silentNode(n); return silent == "" })
	stop()
	m, removed := n.Map(), false
	for _, id := range m.NodeIDs() {
		if !m.Nodes[id].Failed || id == n.ID() {
			continue
		}
		err := n.Removal.RemoveMember(ctx, id)
		if err != nil && !errors.Is(err, node.ErrNodeThere) { // A node that has returned stays.
			return err
		}
		removed = removed || err == nil
	}
	if removed && !until(ctx, func() bool { return n.Placement.Redundancy().Complete }) {
		return fmt.Errorf("TRYAGAIN the lost nodes were removed, but the other "+
			"nodes are not ready for the next change yet: %s", n.Placement.Redundancy().Reason)
	}
	if silent != "" {
		return fmt.Errorf("TRYAGAIN the node at %s does not respond, but is not marked as failed yet", silent)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.peers {
		p.tried = time.Time{}
	}
	return nil
}

// silentNode returns the address of a node that does not respond but is not marked as failed, or
// "".
func (s *service) silentNode(n *node.Node) string {
	m := n.Map()
	var ids []string
	for id, other := range m.Nodes {
		if id != n.ID() && !other.Failed {
			ids = append(ids, id)
		}
	}
	there := s.reached(ids)
	for _, id := range ids {
		if other := n.Map().Nodes[id]; !there[id] && other != nil && !other.Failed {
			return other.Addr()
		}
	}
	return ""
}

// until polls until holds returns true. It returns false if ctx is done first.
func until(ctx context.Context, holds func() bool) bool {
	for !holds() {
		if !retry.Sleep(ctx, forgetPoll) {
			return false
		}
	}
	return true
}
