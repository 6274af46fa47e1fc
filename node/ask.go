package node

import (
	"context"
	"errors"
	"time"
)

// Questions that the layers above ask those of other nodes. To this package they are bytes.

// ErrUnknownNode says that the cluster has no node with an ID.
var ErrUnknownNode = errors.New("no such node")

// Answer has the questions of other nodes answered. Until it is called they get an error.
func (n *Node) Answer(answer func(ctx context.Context, question []byte) ([]byte, error)) {
	n.WhenClustered(func() {
		n.core.mux.Handle(svcAsk, func(ctx context.Context, _ string, question []byte) ([]byte, error) { return answer(ctx, question) })
	})
}

// Ask asks another node and returns its answer.
func (n *Node) Ask(ctx context.Context, id string, question []byte) ([]byte, error) {
	to := n.Map().Nodes[id]
	if to == nil || !n.core.clustered() {
		return nil, ErrUnknownNode
	}
	return n.core.mux.Call(ctx, id, to.PeerAddr(), svcAsk, question)
}

// Heard returns when this node last heard of another one, zero if it isn't known, as of itself.
func (n *Node) Heard(id string) time.Time {
	if !n.core.clustered() || id == n.ID() {
		return time.Time{}
	}
	return n.core.mux.Heard(id)
}

// Linked reports whether there is a connection with another node. It breaks at once when the process there dies.
func (n *Node) Linked(id string) bool { return n.core.clustered() && n.core.mux.Up(id) }

// NodeTimeout is after what time a node that doesn't answer counts as failed.
func (n *Node) NodeTimeout() time.Duration { return max(n.core.opt.NodeTimeout, n.core.within()) }
