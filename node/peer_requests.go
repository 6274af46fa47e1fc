package node

import (
	"context"
	"time"

	"github.com/quorate/quorate/node/internal/core"
)

// The layers above this package can send opaque requests to their counterparts on other nodes.
// Sentinels use this to ask the other nodes for their status.

// Answer sets the handler for requests sent with Ask. Until it is called, these requests fail.
func (n *Node) Answer(answer func(ctx context.Context, question []byte) ([]byte, error)) {
	n.WhenClustered(func() {
		n.core.Mux.Handle(core.SvcAsk, func(ctx context.Context, _ string, question []byte) ([]byte, error) { return answer(ctx, question) })
	})
}

// Ask sends a request to another node and returns the response.
func (n *Node) Ask(ctx context.Context, id string, question []byte) ([]byte, error) {
	to := n.Map().Nodes[id]
	if to == nil || !n.core.Clustered() {
		return nil, ErrUnknownNode
	}
	return n.core.Mux.Call(ctx, id, to.PeerAddr(), core.SvcAsk, question)
}

// Heard returns when this node last received data from another one. It returns the zero time if
// that is unknown or id is this node.
func (n *Node) Heard(id string) time.Time {
	if !n.core.Clustered() || id == n.ID() {
		return time.Time{}
	}
	return n.core.Mux.Heard(id)
}

// Linked reports whether there is a connection to another node. The connection breaks as soon as
// that node's process exits.
func (n *Node) Linked(id string) bool { return n.core.Clustered() && n.core.Mux.Up(id) }

// NodeTimeout returns how long a node may be unresponsive before it counts as failed.
func (n *Node) NodeTimeout() time.Duration {
	return max(n.core.Options.NodeTimeout, n.core.FailoverTimeout())
}
