package peer

import (
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/slots"
)

// GroupTransport is the raft.Transport of one group. It also implements
// raft.WithPreVote and raft.WithClose. All methods may be called concurrently.
type GroupTransport struct {
	m        *Mux
	id       uint32 // slots.GroupNumber of this node's replica
	consumer chan raft.RPC
	done     chan struct{} // closed by Close
	closed   atomic.Bool

	beatHandler atomic.Pointer[func(term uint64, leader raft.ServerID) (last uint64, ok bool)]
	voteGuard   atomic.Pointer[func(candidate string) bool]
	ballot      atomic.Pointer[func(request any)]

	mu       sync.Mutex
	free     []*slot
	slots    int
	waiting  int // bytes of requests that Raft has not answered
	streams  map[net.Conn]struct{}
	reported map[raft.ServerID]*reported // by follower
}

// Interfaces implemented.
var (
	_ raft.Transport   = (*GroupTransport)(nil)
	_ raft.WithPreVote = (*GroupTransport)(nil)
	_ raft.WithClose   = (*GroupTransport)(nil)
)

// Group returns the transport of a replica, given its slots.GroupNumber; it is made if there is none. Requests for a
// replica that has none are refused, as are those for another life of one.
func (m *Mux) Group(id uint32) *GroupTransport { return m.GroupOn(id, Requests()) }

// Requests returns a channel for the requests of a group whose Raft runs before there is a Mux: see GroupOn.
func Requests() chan raft.RPC { return make(chan raft.RPC, maxSlots) }

// GroupOn is Group for a Raft that reads its requests from a channel which Requests has made.
func (m *Mux) GroupOn(id uint32, requests chan raft.RPC) *GroupTransport {
	m.mu.Lock()
	defer m.mu.Unlock()
	if g := m.group(id); g != nil {
		return g
	}
	g := &GroupTransport{
		m: m, id: id,
		consumer: requests,
		done:     make(chan struct{}),
		streams:  map[net.Conn]struct{}{},
	}
	if m.closed {
		g.closed.Store(true)
		close(g.done)
		return g
	}
	m.setGroupLocked(id, g)
	return g
}

// Close removes the group: pending and later RPCs return ErrClosed, snapshot
// streams break, requests of other nodes are refused. raft.Shutdown calls it
// last; call it before waiting for that future, since raft waits for its RPCs.
func (g *GroupTransport) Close() error {
	if g.closed.Swap(true) {
		return nil
	}
	m := g.m
	m.mu.Lock()
	if m.group(g.id) == g {
		m.setGroupLocked(g.id, nil)
	}
	conns := make([]*outgoing, 0, len(m.links))
	for _, l := range m.links {
		if c := l.conn.Load(); c != nil {
			conns = append(conns, c)
		}
	}
	for c := range m.retired {
		conns = append(conns, c)
	}
	m.mu.Unlock()
	g.mu.Lock()
	close(g.done) // under mu: see enqueue
	for c := range g.streams {
		c.Close()
	}
	g.mu.Unlock()
	for _, c := range conns {
		c.giveUpGroup(g)
	}
	return nil
}

// Stand has this node's replica stand for election at once, without asking whether there is a leader.
func (g *GroupTransport) Stand() { Stand(g.consumer) }

// Stand is GroupTransport.Stand for who has the channel only. The request is the one by which a leader has another replica
// take over.
func Stand(requests chan<- raft.RPC) {
	select {
	case requests <- raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}, RespChan: make(chan raft.RPCResponse, 1)}:
	default: // it has more to do, and stands when its time is over
	}
}

// Consumer returns the channel of requests for Raft's main loop.
func (g *GroupTransport) Consumer() <-chan raft.RPC { return g.consumer }

// LocalAddr returns the advertised address of the node.
func (g *GroupTransport) LocalAddr() raft.ServerAddress { return raft.ServerAddress(g.m.addr) }

// EncodePeer returns the address as bytes.
func (g *GroupTransport) EncodePeer(_ raft.ServerID, addr raft.ServerAddress) []byte {
	return []byte(addr)
}

// DecodePeer is the inverse of EncodePeer.
func (g *GroupTransport) DecodePeer(b []byte) raft.ServerAddress { return raft.ServerAddress(b) }

// SetHeartbeatHandler does nothing: Raft's own handler may change term and role
// behind the back of Raft's main loop (hashicorp/raft issue 695). See SetHeartbeats.
func (g *GroupTransport) SetHeartbeatHandler(func(raft.RPC)) {}

// SetHeartbeats sets what takes a heartbeat on the goroutine that reads the
// connection: it must not block. It returns the last index of the log; for false
// the heartbeat waits its turn in Raft's main loop. To be called once
// raft.NewRaft has returned.
func (g *GroupTransport) SetHeartbeats(f func(term uint64, leader raft.ServerID) (last uint64, ok bool)) {
	g.beatHandler.Store(&f)
}

// SetVoteGuard sets what is asked before another node's request for a vote is handed to Raft.
func (g *GroupTransport) SetVoteGuard(refuses func(candidate string) bool) {
	g.voteGuard.Store(&refuses)
}

// SetBallots sets what sees requests for votes, and may change them, before Raft's main loop does. It is called on the goroutine that
// reads the connection: it must not block.
func (g *GroupTransport) SetBallots(f func(request any)) { g.ballot.Store(&f) }

// AppendEntriesPipeline always refuses. Package store streams entries with StartAppend.
func (g *GroupTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// AppendEntries sends the entries, in several messages if they exceed MaxBatch.
// It then returns the answer to the first that was not successful, or to the last. It takes the signature out of the request.
func (g *GroupTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	unsign(&args.RPCHeader)
	rest := args.Entries
	if isHeartbeat(args) {
		if sent, err := g.heartbeat(id, target, args, resp); sent {
			return err
		}
		g.remember(id, nil, args, resp)
		return g.appendOnce(id, target, args, resp)
	}
	if len(rest) == 0 && g.knows(id, target, args, resp) {
		return nil
	}
	n := g.batch(rest)
	if n == len(rest) {
		by := g.connection(id, target)
		err := g.appendOnce(id, target, args, resp)
		if err != nil || by != g.connection(id, target) {
			by = nil
		}
		g.remember(id, by, args, resp)
		return err
	}
	part := *args
	for {
		part.Entries = rest[:n]
		// Followers of releases up to 0.7.0 would commit entries that this part has not matched.
		part.LeaderCommitIndex = min(args.LeaderCommitIndex, rest[n-1].Index)
		if err := g.appendOnce(id, target, &part, resp); err != nil {
			return err
		}
		if rest = rest[n:]; len(rest) == 0 || !resp.Success || resp.Term > args.Term {
			return nil
		}
		last := part.Entries[n-1]
		part.PrevLogEntry, part.PrevLogTerm = last.Index, last.Term
		n = g.batch(rest)
	}
}

// StartAppend sends the request after those of earlier calls, and returns a function that waits for
// the answer. That function may be called at most once. StartAppend returns nil, and sends nothing,
// if there is no usable connection or the entries need several messages or a separate connection.
func (g *GroupTransport) StartAppend(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (wait func() error) {
	unsign(&args.RPCHeader)
	if len(args.Entries) == 0 && g.knows(id, target, args, resp) {
		return func() error { return nil }
	}
	q := request{kind: kindGroup, ordered: true, group: g.numberOf(id), rpc: rpcAppendEntries, append: args}
	c, size := g.connection(id, target), q.bytes()
	if c == nil || c.node != slots.NodeOf(string(id)) || g.batch(args.Entries) < len(args.Entries) || size >= knob.LargeRequest.Of(largeRequest) {
		return nil
	}
	k := g.m.newCall(g.appendLimit(args))
	k.group, k.resp = g, resp
	if c.send(k, &q) != nil {
		g.m.release(k)
		return nil
	}
	return func() error {
		_, err := g.m.wait(k, nil)
		if err != nil {
			c = nil
		}
		g.remember(id, c, args, resp)
		return err
	}
}

// batch returns how many entries go into the next message, at least one if any.
func (g *GroupTransport) batch(entries []*raft.Log) int {
	size := 0
	for i, e := range entries {
		size += len(e.Data) + len(e.Extensions) + entryOverhead
		if size > g.m.opts.MaxBatch && i > 0 {
			return i
		}
	}
	return len(entries)
}

// appendLimit returns how long to wait for the answer to a request. See progress.go.
func (g *GroupTransport) appendLimit(args *raft.AppendEntriesRequest) time.Duration {
	switch {
	case isHeartbeat(args):
		return g.m.opts.RPCTimeout
	case len(args.Entries) == 0:
		return g.m.opts.AppendTimeout
	}
	return noDeadline
}

func (g *GroupTransport) appendOnce(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	q := request{kind: kindGroup, group: g.numberOf(id), rpc: rpcAppendEntries, append: args}
	return g.call(id, target, &q, resp, g.appendLimit(args))
}

// RequestVote asks for a vote.
func (g *GroupTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	q := request{kind: kindGroup, group: g.numberOf(id), rpc: rpcRequestVote, msg: args}
	return g.call(id, target, &q, resp, g.m.opts.RPCTimeout)
}

// RequestPreVote asks whether a vote would be given.
func (g *GroupTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	q := request{kind: kindGroup, group: g.numberOf(id), rpc: rpcRequestPre, msg: args}
	return g.call(id, target, &q, resp, g.m.opts.RPCTimeout)
}

// TimeoutNow asks a follower to start an election.
func (g *GroupTransport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	q := request{kind: kindGroup, group: g.numberOf(id), rpc: rpcTimeoutNow, msg: args}
	return g.call(id, target, &q, resp, g.m.opts.RPCTimeout)
}

// numberOf returns the slots.GroupNumber of another member's replica.
func (g *GroupTransport) numberOf(id raft.ServerID) uint32 {
	group, _ := slots.GroupAndLife(g.id)
	return slots.GroupNumber(group, slots.LifeOf(string(id)))
}

// call sends a request and waits for its answer.
func (g *GroupTransport) call(id raft.ServerID, target raft.ServerAddress, q *request, resp any, limit time.Duration) error {
	node := slots.NodeOf(string(id))
	l := g.m.linkFor(g.m.opts.Resolve(node, string(target)), q.bytes())
	for greeted := false; ; greeted = true {
		c, err := l.connected(node, limit, g.done, nil)
		if err != nil {
			return err
		}
		k := g.m.newCall(limit)
		k.group, k.resp = g, resp
		err = c.send(k, q)
		if err == nil {
			_, err = g.m.wait(k, nil)
			return err
		}
		g.m.release(k)
		if err != errNeedHello {
			return err
		}
		if greeted {
			return notDelivered(fmt.Errorf("%w: cluster id keeps changing", ErrCluster))
		}
		if err := c.greetAgain(g.m.opts.RPCTimeout, g); err != nil {
			return err
		}
	}
}

// isHeartbeat says whether Raft's heartbeat loop sent the request: the other
// AppendEntries carry a previous entry, a commit index or entries, except at the
// very beginning of a log, where it makes no difference.
func isHeartbeat(r *raft.AppendEntriesRequest) bool {
	return r.Term != 0 && len(r.Entries) == 0 && r.PrevLogEntry == 0 && r.PrevLogTerm == 0 && r.LeaderCommitIndex == 0
}
