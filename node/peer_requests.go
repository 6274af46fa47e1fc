package node

import (
	"context"
	"time"

	"github.com/quorate/quorate/node/internal/core"
)

// Questions that the layers above ask those of other nodes. To this package they are bytes.

// Answer has the questions of other nodes answered. Until it is called they get an error.
func (n *Node) Answer(answer func(ctx context.Context, question []byte) ([]byte, error)) {
	n.WhenClustered(func() {
		n.core.Mux.Handle(core.SvcAsk, func(ctx context.Context, _ string, question []byte) ([]byte, error) { return answer(ctx, question) })
	})
}

// Ask asks another node and returns its answer.
func (n *Node) Ask(ctx context.Context, id string, question []byte) ([]byte, error) {
	to := n.Map().Nodes[id]
	if to == nil || !n.core.Clustered() {
		return nil, ErrUnknownNode
	}
	return n.core.Mux.Call(ctx, id, to.PeerAddr(), core.SvcAsk, question)
}

// Heard returns when this node last heard of another one, zero if it isn't known, as of itself.
func (n *Node) Heard(id string) time.Time {
	if !n.core.Clustered() || id == n.ID() {
		return time.Time{}
	}
	return n.core.Mux.Heard(id)
}

// Linked reports whether there is a connection with another node. It breaks at once when the process there dies.
func (n *Node) Linked(id string) bool { return n.core.Clustered() && n.core.Mux.Up(id) }

// NodeTimeout is after what time a node that doesn't answer counts as failed.
func (n *Node) NodeTimeout() time.Duration {
	return max(n.core.Options.NodeTimeout, n.core.FailoverTimeout())
}
