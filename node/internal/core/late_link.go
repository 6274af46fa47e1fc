package core

import (
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// LateLink is the transport of a group that has begun alone. It leads nowhere until the node has links with others, and then
// to them: the library keeps the transport that it was started with. The timeouts are those of several nodes from the start,
// since the library can't change the leader's lease; so a group of one stands for election by itself at once
// (standIfSole).
type LateLink struct {
	requests   chan raft.RPC
	heartbeats func(uint64, raft.ServerID) (uint64, bool) // set before anybody can bind
	guard      func(candidate string) bool                // likewise
	ballots    func(request any)                          // likewise
	to         atomic.Pointer[link]                       // nil: there are no others
}

var errAlone = errors.New("this node is alone")

func NewLateLink() *LateLink { return &LateLink{requests: peer.Requests()} }

// Bind connects the group with its replicas on other nodes.
func (l *LateLink) Bind(mux *peer.Mux, group uint32) {
	to := linkOf(mux, mux.GroupOn(group, l.requests), group)
	to.SetHeartbeats(l.heartbeats)
	to.SetVoteGuard(l.guard)
	to.SetBallots(l.ballots)
	l.to.Store(to)
}

// Unbind takes bind back, before anybody has joined.
func (l *LateLink) Unbind() {
	if to := l.to.Swap(nil); to != nil {
		_ = to.Close() // never fails
	}
}

// SetHeartbeats implements store.Transport.
func (l *LateLink) SetHeartbeats(f func(uint64, raft.ServerID) (uint64, bool)) { l.heartbeats = f }

// SetVoteGuard is GroupTransport's.
func (l *LateLink) SetVoteGuard(refuses func(string) bool) { l.guard = refuses }

// AskPromise is link's.
func (l *LateLink) AskPromise(id raft.ServerID, addr raft.ServerAddress, limit time.Duration, want store.Promise, answer func(store.Status, error)) {
	if to := l.to.Load(); to != nil {
		to.AskPromise(id, addr, limit, want, answer)
		return
	}
	answer(store.Status{}, store.ErrNoQuorum)
}

// SetBallots keeps what sees requests for votes: see peer.GroupTransport.
func (l *LateLink) SetBallots(f func(request any)) { l.ballots = f }

// AskStatus implements store.Transport.
func (l *LateLink) AskStatus(id raft.ServerID, addr raft.ServerAddress, limit time.Duration, answer func(store.Status, error)) {
	if to := l.to.Load(); to != nil {
		to.AskStatus(id, addr, limit, answer)
		return
	}
	answer(store.Status{}, store.ErrNoQuorum)
}

// Own is GroupTransport's. Alone there is nobody who could be silent.
func (l *LateLink) Own(request any) (raft.RPCResponse, error) {
	if to := l.to.Load(); to != nil {
		return to.Own(request)
	}
	return raft.RPCResponse{}, errAlone
}

// AskLeads is link's.
func (l *LateLink) AskLeads(id raft.ServerID, addr raft.ServerAddress, limit time.Duration, answer func(bool, error)) {
	if to := l.to.Load(); to != nil {
		to.AskLeads(id, addr, limit, answer)
		return
	}
	answer(false, errAlone)
}

// Stand has the replica stand for election at once.
func (l *LateLink) Stand() { peer.Stand(l.requests) }

// Consumer implements raft.Transport.
func (l *LateLink) Consumer() <-chan raft.RPC { return l.requests }

// LocalAddr implements raft.Transport. Others find the node by its ID.
func (l *LateLink) LocalAddr() raft.ServerAddress { return PlainAddr }

// EncodePeer implements raft.Transport.
func (l *LateLink) EncodePeer(_ raft.ServerID, addr raft.ServerAddress) []byte { return []byte(addr) }

// DecodePeer implements raft.Transport.
func (l *LateLink) DecodePeer(b []byte) raft.ServerAddress { return raft.ServerAddress(b) }

// SetHeartbeatHandler implements raft.Transport: see peer.GroupTransport.
func (l *LateLink) SetHeartbeatHandler(func(raft.RPC)) {}

// AppendEntriesPipeline implements raft.Transport.
func (l *LateLink) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// through has another node asked, if there are any.
func (l *LateLink) through(ask func(*link) error) error {
	if to := l.to.Load(); to != nil {
		return ask(to)
	}
	return errAlone
}

// AppendEntries implements raft.Transport.
func (l *LateLink) AppendEntries(id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	return l.through(func(to *link) error { return to.AppendEntries(id, addr, args, resp) })
}

// RequestVote implements raft.Transport.
func (l *LateLink) RequestVote(id raft.ServerID, addr raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return l.through(func(to *link) error { return to.RequestVote(id, addr, args, resp) })
}

// RequestPreVote implements raft.WithPreVote.
func (l *LateLink) RequestPreVote(id raft.ServerID, addr raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return l.through(func(to *link) error { return to.RequestPreVote(id, addr, args, resp) })
}

// InstallSnapshot implements raft.Transport.
func (l *LateLink) InstallSnapshot(id raft.ServerID, addr raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	return l.through(func(to *link) error { return to.InstallSnapshot(id, addr, args, resp, data) })
}

// TimeoutNow implements raft.Transport.
func (l *LateLink) TimeoutNow(id raft.ServerID, addr raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return l.through(func(to *link) error { return to.TimeoutNow(id, addr, args, resp) })
}

// Close implements raft.WithClose.
func (l *LateLink) Close() error {
	l.Unbind()
	return nil
}

// CampaignIfSoleVoter has a replica that needs no other's vote stand for election at once: there is nobody to wait for.
func CampaignIfSoleVoter(t interface{ Stand() }, members []raft.Server, self string) {
	sole := false
	for _, s := range members {
		if s.Suffrage == raft.Voter {
			if string(s.ID) != self {
				return
			}
			sole = true
		}
	}
	if sole {
		t.Stand()
	}
}

// GroupLink is what a data group is connected by.
type GroupLink interface {
	store.Transport
	Stand()
}

// PlainAddr is the address of the one replica, which nobody dials.
const PlainAddr = "plain"
