package core

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// LateLink is the Raft transport of a shard on a standalone node. It is unconnected until Bind is
// called, when a second node is about to join. It lets the shard keep serving at that point,
// although hashicorp/raft cannot replace its transport. The library cannot change the leader lease
// either, so the shard uses cluster timeouts from the start and relies on CampaignIfSoleVoter for a
// fast first election.
type LateLink struct {
	requests chan raft.RPC
	// This and the next two fields are set before Bind can be called.
	heartbeats func(uint64, raft.ServerID) (uint64, bool)
	guard      func(candidate string) bool
	ballots    func(request any)
	to         atomic.Pointer[link] // Nil while the node is standalone.
}

var errAlone = errors.New("this node is alone")

// NewLateLink returns an unbound link.
func NewLateLink() *LateLink { return &LateLink{requests: peer.Requests()} }

// Bind connects the group to its replicas on other nodes.
func (l *LateLink) Bind(mux *peer.Mux, group uint32) {
	to := linkOf(mux, mux.GroupOn(group, l.requests), group)
	to.SetHeartbeats(l.heartbeats)
	to.SetVoteGuard(l.guard)
	to.SetBallots(l.ballots)
	l.to.Store(to)
}

// Unbind undoes Bind, before any node has joined.
func (l *LateLink) Unbind() {
	if to := l.to.Swap(nil); to != nil {
		_ = to.Close() // It never fails.
	}
}

// SetHeartbeats implements store.Transport.
func (l *LateLink) SetHeartbeats(f func(uint64, raft.ServerID) (uint64, bool)) { l.heartbeats = f }

// SetVoteGuard stores the vote guard for peer.GroupTransport.
func (l *LateLink) SetVoteGuard(refuses func(string) bool) { l.guard = refuses }

// AskPromise requests a lease promise through the bound link.
func (l *LateLink) AskPromise(id raft.ServerID, addr raft.ServerAddress, limit time.Duration, want store.Promise, answer func(store.Status, error)) {
	if to := l.to.Load(); to != nil {
		to.AskPromise(id, addr, limit, want, answer)
		return
	}
	answer(store.Status{}, store.ErrNoQuorum)
}

// SetBallots stores the observer of vote requests for peer.GroupTransport.
func (l *LateLink) SetBallots(f func(request any)) { l.ballots = f }

// AskStatus implements store.Transport.
func (l *LateLink) AskStatus(id raft.ServerID, addr raft.ServerAddress, limit time.Duration, answer func(store.Status, error)) {
	if to := l.to.Load(); to != nil {
		to.AskStatus(id, addr, limit, answer)
		return
	}
	answer(store.Status{}, store.ErrNoQuorum)
}

// Own passes a request to the local Raft instance as if a peer had sent it, for example to start an
// election. A standalone node does not need it, because it has no peer that could fall silent.
func (l *LateLink) Own(request any) (raft.RPCResponse, error) {
	if to := l.to.Load(); to != nil {
		return to.Own(request)
	}
	return raft.RPCResponse{}, errAlone
}

// Offer is like Own, but does not wait, and may drop the request.
func (l *LateLink) Offer(request any) {
	if to := l.to.Load(); to != nil {
		to.Offer(request)
	}
}

// SendingTo delegates to peer.GroupTransport.
func (l *LateLink) SendingTo(id raft.ServerID, addr raft.ServerAddress, within time.Duration) bool {
	to := l.to.Load()
	return to != nil && to.SendingTo(id, addr, within)
}

// ReceivingFrom delegates to peer.GroupTransport.
func (l *LateLink) ReceivingFrom(id raft.ServerID, within time.Duration) bool {
	to := l.to.Load()
	return to != nil && to.ReceivingFrom(id, within)
}

// Unreachable delegates to peer.GroupTransport.
func (l *LateLink) Unreachable(id raft.ServerID, addr raft.ServerAddress) bool {
	to := l.to.Load()
	return to != nil && to.Unreachable(id, addr)
}

// AskLeads asks a peer through the bound link whether it leads.
func (l *LateLink) AskLeads(id raft.ServerID, addr raft.ServerAddress, limit time.Duration, answer func(bool, error)) {
	if to := l.to.Load(); to != nil {
		to.AskLeads(id, addr, limit, answer)
		return
	}
	answer(false, errAlone)
}

// AskForEntry asks the leader through the bound link to add an entry.
func (l *LateLink) AskForEntry(id raft.ServerID, addr raft.ServerAddress, limit time.Duration) {
	if to := l.to.Load(); to != nil {
		to.AskForEntry(id, addr, limit)
	}
}

// StaysBehind asks a peer through the bound link whether it can lead soon.
func (l *LateLink) StaysBehind(ctx context.Context, id raft.ServerID, addr raft.ServerAddress, index uint64) bool {
	to := l.to.Load()
	return to != nil && to.StaysBehind(ctx, id, addr, index)
}

// Stand makes the replica start an election immediately.
func (l *LateLink) Stand() { peer.Stand(l.requests) }

// Consumer implements raft.Transport.
func (l *LateLink) Consumer() <-chan raft.RPC { return l.requests }

// LocalAddr implements raft.Transport. Peers find the node by its ID instead.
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

// RoundTrip delegates to peer.GroupTransport.
func (l *LateLink) RoundTrip(id raft.ServerID, addr raft.ServerAddress) (time.Duration, bool) {
	if to := l.to.Load(); to != nil {
		return to.RoundTrip(id, addr)
	}
	return 0, false
}

// StartAppend delegates to peer.GroupTransport.
func (l *LateLink) StartAppend(id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) func() error {
	if to := l.to.Load(); to != nil {
		return to.StartAppend(id, addr, args, resp)
	}
	return nil
}

// through calls ask with the bound link, or fails if there is none.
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

// CampaignIfSoleVoter starts an election immediately if the replica is the only voter.
func CampaignIfSoleVoter(t interface{ Stand() }, r *store.Replica) {
	if !r.Recovering() && slices.Equal(VoterIDs(r.Members()), []string{r.Self()}) {
		t.Stand()
	}
}

// GroupLink is the Raft transport of a shard.
type GroupLink interface {
	store.Transport
	Stand()
}

// PlainAddr is the Raft address of a standalone replica. It is never dialed.
const PlainAddr = "plain"
