package placement

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// This file implements FAILOVER in plain mode, where the server's primary is the leader of the
// first shard (core.PlainGroup). The node that receives the command asks the leader to transfer
// leadership. Redis can force a failover to a replica that lacks writes. Here, only an up-to-date
// replica can become leader, so a failover that times out is abandoned.

// leadRequest names the next leader. An empty Node means any eligible node.
type leadRequest struct {
	Node string `json:"node"`
	// If After is not 0, the request also succeeds if Node has led in a term above After, even if
	// it has stepped down since.
	After uint64 `json:"after,omitempty"`
}

// failover tracks the failover in progress. It is safe for concurrent use.
type failover struct {
	mu  sync.Mutex
	now *attempt // Nil if there is none.
}

// attempt is one call of Failover.
type attempt struct{ cancel context.CancelFunc }

// begin registers an attempt. It returns false if another one is in progress.
func (f *failover) begin(a *attempt) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.now != nil {
		return false
	}
	f.now = a
	return true
}

// end unregisters a, or any attempt if a is nil, and returns the attempt that it removed.
func (f *failover) end(a *attempt) (was *attempt) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if a == nil || f.now == a {
		was, f.now = f.now, nil
	}
	return was
}

func (f *failover) underWay() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.now != nil
}

// FailoverRetryDelay is the delay between attempts to transfer leadership to a node that is not
// ready.
const FailoverRetryDelay = 50 * time.Millisecond

// confirmTimeout limits the wait for a node to say whether it leads.
const confirmTimeout = time.Second

// Failover starts a leadership transfer to the given node, or to any node if to is "", and returns
// immediately. The transfer is retried until it succeeds, the limit expires or AbortFailover is
// called. Zero means no limit. Failover returns false if one is already in progress.
func (ld *Leadership) Failover(to string, limit time.Duration) bool {
	if limit == 0 {
		limit = 1<<63 - 1
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	a := &attempt{cancel}
	if !ld.failover.begin(a) {
		cancel()
		return false
	}
	// The goroutine exits when ctx ends or the node stops.
	if !ld.n.Spawn(func() {
		defer ld.failover.end(a)
		defer cancel()
		ld.runFailover(ctx, to)
	}) {
		cancel() // Shutdown transfers all leaderships anyway.
		ld.failover.end(a)
	}
	return true
}

// FailingOver reports whether a failover is in progress.
func (ld *Leadership) FailingOver() bool { return ld.failover.underWay() }

// AbortFailover cancels the failover in progress and reports whether there was one.
func (ld *Leadership) AbortFailover() bool {
	a := ld.failover.end(nil)
	if a != nil {
		a.cancel()
	}
	return a != nil
}

// errOutdated ends a failover if there was an election while its target was unreachable. Otherwise,
// the target would take over from the new leader whenever it returns.
var errOutdated = errors.New("the primary changed while the target was unreachable")

// transfer returns a function that makes one attempt to transfer leadership. It is called until it
// returns nil or errOutdated. It avoids undoing a later FAILOVER that another node has received: a
// target that has led since the first attempt counts as a success, and an election cancels the
// transfer to an unreachable target.
func (ld *Leadership) transfer(to string) func(context.Context) error {
	var began uint64 // The term of the first attempt.
	return func(ctx context.Context) error {
		var term uint64
		if g := ld.n.Groups()[core.PlainGroup]; g != nil && to != "" {
			term = store.HistoryOf(g).Term()
		}
		if began == 0 {
			began = term
		} else if err := ld.confirm(ctx, leadRequest{Node: to, After: began}); err == nil {
			return nil
		} else if term > began && !core.MatchesAny(err, store.ErrNotLeader) {
			return errOutdated
		}
		return ld.RequestTransfer(ctx, to)
	}
}

// confirm asks r.Node itself whether it leads, or has led after the term r.After. If it answers
// that it has not, the error mentions store.ErrNotLeader.
func (ld *Leadership) confirm(ctx context.Context, r leadRequest) error {
	if r.Node == ld.n.ID() {
		return ld.answerLead(ctx, r)
	}
	node := ld.n.Map().Nodes[r.Node]
	if node == nil {
		return errNoMember
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	return ld.n.Call(ctx, node.ID, node.PeerAddr(), core.SvcLead, r, nil)
}

var errNoMember = errors.New("the node is no longer a member")

func (ld *Leadership) runFailover(ctx context.Context, to string) {
	try := ld.transfer(to)
	for {
		err := try(ctx)
		if err == nil {
			ld.n.Log.Info("transferred leadership as requested", "to", to)
			return
		}
		if err == errOutdated {
			ld.n.Log.Warn("leadership transfer was cancelled", "to", to, "error", err)
			return
		}
		pause := FailoverRetryDelay
		if err == ErrTransferPending {
			pause = askAgain
		}
		ld.n.Log.Debug("leadership transfer has not succeeded yet", "to", to, "error", err)
		if !ld.n.Sleep(ctx, pause) {
			if ld.n.Stopping() {
				return
			}
			if errors.Is(ctx.Err(), context.Canceled) {
				ld.n.Log.Info("leadership transfer was aborted as requested", "to", to)
				return
			}
			ld.n.Log.Warn("leadership transfer timed out", "to", to, "error", err)
			return
		}
	}
}

// ErrTransferPending means that a transfer has started but the target has not confirmed its
// leadership yet. Other nodes' knowledge of the leader may be stale.
var ErrTransferPending = errors.New("the target node is not the primary yet")

// RequestTransfer makes one attempt to transfer the first shard's leadership, locally or through
// the current leader.
func (ld *Leadership) RequestTransfer(ctx context.Context, to string) error {
	ctx, cancel := context.WithTimeout(ctx, ld.n.Allowing(2*time.Second))
	defer cancel()
	asked := ld.n.ID()
	var err error
	if ld.forwarder.Here() != nil {
		err = ld.lead(ctx, to)
	} else if leader := ld.forwarder.Leader(); leader != nil {
		asked, err = leader.ID, ld.n.Call(ctx, leader.ID, leader.PeerAddr(), core.SvcLead, leadRequest{Node: to}, nil)
	} else {
		err = errors.New("no leader is known")
	}
	if err == nil && to != "" && to != asked {
		err = ErrTransferPending
	}
	return err
}

// lead transfers the first shard's leadership from this node to another.
func (ld *Leadership) lead(ctx context.Context, to string) error {
	g := ld.n.Groups()[core.PlainGroup]
	if g == nil || g.Serving() == 0 {
		return store.ErrNotLeader
	}
	if to == "" {
		return g.TransferToAny(ctx)
	}
	node := ld.n.Map().Nodes[to]
	switch {
	case to == ld.n.ID():
		return nil
	case node == nil:
		return errNoMember
	case node.Witness:
		return errors.New("a witness cannot serve clients")
	}
	// Only a voter can lead. For any other node, this requests a promotion and fails the attempt.
	if err := ld.letVote(ctx, g, node); err != nil {
		return err
	}
	return g.Transfer(ctx, to, node.PeerAddr())
}

func (ld *Leadership) serveLead(ctx context.Context, _ string, req []byte) ([]byte, error) {
	var r leadRequest
	if err := json.Unmarshal(req, &r); err != nil {
		return nil, err
	}
	return nil, ld.answerLead(ctx, r)
}

// answerLead handles a leadRequest at this node. A request that names this node transfers nothing,
// so it only tests whether this node leads; confirm relies on that.
func (ld *Leadership) answerLead(ctx context.Context, r leadRequest) error {
	g := ld.n.Groups()[core.PlainGroup]
	if r.After != 0 && r.Node == ld.n.ID() && g != nil && store.HistoryOf(g).Served() > r.After {
		return nil
	}
	return ld.lead(ctx, r.Node)
}

// Followers returns the nodes that could become the next primary in plain mode.
func (ld *Leadership) Followers() []*slots.Node { return ld.dataNodesExcept(ld.presumedLeader()) }

// FailoverTargets is like Followers, but leaves out the presumed leader only if that node confirms
// that it leads. Shortly after a failover, this node may not have heard of the new leader yet.
func (ld *Leadership) FailoverTargets(ctx context.Context) []*slots.Node {
	leader := ld.presumedLeader()
	if ld.confirm(ctx, leadRequest{Node: leader}) != nil {
		leader = ""
	}
	return ld.dataNodesExcept(leader)
}

// presumedLeader returns the ID of the node that leads as far as this node knows, or "".
func (ld *Leadership) presumedLeader() string {
	mg := ld.n.Map().Groups[core.PlainGroup]
	switch {
	case ld.forwarder.Group() == nil || mg == nil:
		return ""
	case ld.forwarder.Here() != nil:
		return ld.n.ID()
	}
	if leader := ld.forwarder.Leader(); leader != nil {
		return leader.ID
	}
	return mg.Leader
}

// dataNodesExcept returns the members of plain mode's group, without witnesses and the given node.
func (ld *Leadership) dataNodesExcept(except string) []*slots.Node {
	m := ld.n.Map()
	mg := m.Groups[core.PlainGroup]
	if ld.forwarder.Group() == nil || mg == nil {
		return nil
	}
	var out []*slots.Node
	for _, id := range mg.Members {
		if node := m.Nodes[id]; node != nil && id != except && !node.Witness {
			out = append(out, node)
		}
	}
	return out
}
