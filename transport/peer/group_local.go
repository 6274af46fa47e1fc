package peer

import "github.com/hashicorp/raft"

// This file injects synthetic messages into the local Raft instance. Package store uses them for
// actions that hashicorp/raft has no API for: making a replica forget its leader, stand for
// election immediately, or learn the commit index.

// Own passes a request to the local Raft instance as if another node had sent it, and waits for the
// answer. It fails if Raft's queue is full.
func (g *GroupTransport) Own(request any) (raft.RPCResponse, error) {
	answer := make(chan raft.RPCResponse, 1)
	select {
	case <-g.done:
		return raft.RPCResponse{}, ErrClosed
	case g.consumer <- raft.RPC{Command: request, RespChan: answer}:
	default:
		return raft.RPCResponse{}, errBusy
	}
	select {
	case r := <-answer:
		return r, nil
	case <-g.done:
		return raft.RPCResponse{}, ErrClosed
	}
}

// Offer is like Own, but does not wait. It drops the request if Raft has a backlog.
func (g *GroupTransport) Offer(request any) {
	if len(g.consumer) >= maxSlots/8 {
		return
	}
	select {
	case g.consumer <- raft.RPC{Command: request, RespChan: make(chan raft.RPCResponse, 1)}:
	default:
	}
}
