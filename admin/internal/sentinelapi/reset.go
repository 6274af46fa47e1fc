package sentinelapi

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node"
)

// SENTINEL RESET has the nodes of a server forget those that are gone. Who sends it goes on with the next node when it is answered. So
// the answer waits for two things: a node that has just ended counts as failed only after a moment, and would be kept; and until the
// votes are divided anew, one more node that ends may take the majority with it.

const (
	judgeLimit = 5 * time.Second // until a node that doesn't answer counts as failed
	forgetPoll = 20 * time.Millisecond
)

// forgetGone removes for good the nodes that don't answer, and has the others asked at the next look.
func (s *service) forgetGone() error {
	n := s.node()
	if n == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), removeLimit)
	defer cancel()
	judged, stop := context.WithTimeout(ctx, judgeLimit)
	silent := ""
	until(judged, func() bool { silent = s.unjudged(n); return silent == "" })
	stop()
	m, removed := n.Map(), false
	for _, id := range m.NodeIDs() {
		if !m.Nodes[id].Failed || id == n.ID() {
			continue
		}
		err := n.Removal.RemoveMember(ctx, id)
		if err != nil && !errors.Is(err, node.ErrNodeThere) { // one that is back stays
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

// unjudged asks the nodes, and returns the address of one that doesn't answer and may still count as there, "" if there is none.
func (s *service) unjudged(n *node.Node) string {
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

// until repeats a check until it holds. False: ctx has ended before.
func until(ctx context.Context, holds func() bool) bool {
	for !holds() {
		if !retry.Sleep(ctx, forgetPoll) {
			return false
		}
	}
	return true
}
