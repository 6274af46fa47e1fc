package membership

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/offline"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport/peer"
)

// This file lets an operator promote a replica without data loss while its primary is shut down. It
// applies to a pair: a plain-mode server with one primary and one replica.
//
// The replica of a pair has no vote, so it cannot take over when its primary fails. In a graceful
// shutdown, however, the primary stops accepting writes, waits until the replica has them all, and
// permits it to take over on REPLICAOF NO ONE. After a restart, the primary must revoke that
// permission before it serves, or there could be two primaries. The code calls this replica the
// successor, granting the permission "entrust", and revoking it "reclaim".
//
// Both nodes persist the permission, the primary first, so a crash causes at most one unnecessary
// revocation. The primary does not simply hand over at every shutdown, because a Redis replica
// stays read-only until it is reconfigured.

// reclaimed is the replica's response to a returning primary.
type reclaimed struct {
	Node    string `json:"node"`
	Cluster string `json:"cluster"` // Its current cluster, which differs if it has taken over.
}

// successorLimit is how long a stopping primary waits for its replica to catch up.
const successorLimit = 3 * time.Second

// lastEntry returns the position of the last log entry of the pair's only shard, or zero if that is
// unknown or the node does not use the shared log.
func (r *Replication) lastEntry() (at datadir.Entrustment) {
	w := r.replicas.SharedLog()
	if w == nil {
		return at
	}
	var e raft.Log
	if last, err := w.Group(core.PlainGroup).LastIndex(); err == nil && last > 0 && w.Group(core.PlainGroup).GetLog(last, &e) == nil {
		at = datadir.Entrustment{Index: e.Index, Term: e.Term}
	}
	return at
}

// FindSuccessor returns the replica of a pair once it has the whole log. It returns nil if this
// node is not the primary of such a pair. It is called during shutdown, while the groups are still
// open.
func (r *Replication) FindSuccessor() *slots.Node {
	g, c := r.n.Groups()[core.PlainGroup], r.n.Control()
	if !r.leadership.HasLeft() || !r.n.PlainCluster() || r.n.Map().Sharded() || g == nil || c == nil || g.Serving() == 0 || c.Serving() == 0 || core.VoterCount(g.Replica) != 1 || core.VoterCount(c) != 1 {
		return nil
	}
	var found *slots.Node
	for id, node := range r.n.Map().Nodes {
		switch {
		case id == r.n.ID() || node.Witness:
		case found != nil || node.Leaving || !r.n.Mux.Up(id):
			return nil
		default:
			found = node
		}
	}
	if found == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), successorLimit)
	defer cancel()
	for {
		answer, err := r.n.Mux.Call(ctx, found.ID, found.PeerAddr(), core.SvcStatus, binary.BigEndian.AppendUint32(nil, core.PlainGroup))
		switch {
		case err != nil || len(answer) != 24: // The replica is stopping too.
			return nil
		// The answer has the replica's term, last index and applied index.
		case binary.BigEndian.Uint64(answer[8:]) >= g.Status().LastIndex:
			return found
		}
		if !retry.Sleep(ctx, core.LeaderPoll) {
			return nil
		}
	}
}

// PermitTakeover allows a replica to take over. This node's shards must be closed, so that the log
// cannot grow.
func (r *Replication) PermitTakeover(to *slots.Node) {
	at := r.lastEntry()
	if to == nil || at.Index == 0 {
		return
	}
	note := func(h *datadir.Successor) error {
		return r.n.UpdateIdentity(func(next *datadir.Identity) bool {
			next.Successor = h
			return true
		})
	}
	h := &datadir.Successor{Node: to.ID, Addr: to.PeerAddr()}
	if err := note(h); err != nil {
		r.n.Log.Warn("the replica cannot take over while this server is stopped", "reason", err)
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), successorLimit)
	defer cancel()
	dir := ""
	err := r.n.Call(ctx, to.ID, to.PeerAddr(), core.SvcEntrust, at, &dir)
	// After other errors, the replica may have received the permission.
	if err == nil && dir == "" || errors.Is(err, peer.ErrNotDelivered) {
		if err := note(nil); err != nil {
			r.n.Log.Warn("this server will check with its replica at the next start", "reason", err)
		}
		return
	}
	if err == nil {
		known := *h
		known.Dir = dir
		err = note(&known)
	}
	r.n.Log.Info("the replica has all data: run REPLICAOF NO ONE on it to promote it while this server is stopped", "replica", to.Addr(), "error", err)
}

// serveEntrust stores the permission to take over and responds with the data directory. It responds
// with "" if this node lacks entries or is stopping. A primary on the same machine needs the
// directory to revoke the permission while this node is stopped (see renounce).
func (r *Replication) serveEntrust(_ context.Context, from string, req []byte) ([]byte, error) {
	var at datadir.Entrustment
	if err := json.Unmarshal(req, &at); err != nil {
		return nil, err
	}
	g := r.n.Groups()[core.PlainGroup]
	if g == nil || !g.Startup.Complete() || r.leadership.IsLeaving() || at != r.lastEntry() {
		return json.Marshal("")
	}
	if err := r.n.UpdateIdentity(func(next *datadir.Identity) bool {
		next.Entrusted = &at
		return true
	}); err != nil {
		return nil, err
	}
	r.n.Log.Info("the primary was stopped, and this replica has all its data: run REPLICAOF NO ONE to promote this server", "primary", from)
	return json.Marshal(r.n.Options.Dir)
}

// mayTakeOver reports whether this node may take over from its primary, which is stopped. The
// permission is valid only while the log ends at the entry for which it was granted.
func (r *Replication) mayTakeOver() bool {
	at := r.n.Identity().Entrusted
	return at != nil && *at == r.lastEntry()
}

// serveReclaim revokes the permission to take over for a returning primary, unless this node has
// already used it.
func (r *Replication) serveReclaim(_ context.Context, _ string, req []byte) ([]byte, error) {
	var cluster string
	if err := json.Unmarshal(req, &cluster); err != nil {
		return nil, err
	}
	defer r.n.LockMembership()() // A takeover may be in progress.
	if err := r.n.UpdateIdentity(func(next *datadir.Identity) bool {
		takesBack := next.Cluster == cluster && next.Entrusted != nil
		if takesBack {
			next.Entrusted = nil
		}
		return takesBack
	}); err != nil {
		return nil, err
	}
	return json.Marshal(reclaimed{r.n.ID(), r.n.CurrentCluster()})
}

// RevokeTakeover contacts the replica until it responds. This node then resumes as the primary or,
// if the replica has taken over, becomes its replica. No local data is opened before that.
func (r *Replication) RevokeTakeover(of datadir.Successor) {
	cluster := r.n.AdvertisedCluster()
	for began, reported := time.Now(), (time.Time{}); ; {
		if !r.waitsForSuccessor() {
			return // An operator has run REPLICAOF NO ONE FORCE.
		}
		answer, err := r.askSuccessor(of, cluster)
		if err != nil && time.Since(began) > r.n.Options.NodeTimeout && renounce(of) {
			answer, err = reclaimed{of.Node, cluster}, nil
		}
		switch {
		case err == nil && answer.Cluster == cluster:
			err = r.goOn()
		case err == nil:
			err = r.followSuccessor(of, answer.Cluster)
		}
		if err == nil {
			return
		}
		if time.Since(began) > r.n.Options.NodeTimeout && time.Since(reported) > 10*time.Second {
			reported = time.Now()
			r.n.Log.Warn("waiting for the replica, which may have been promoted while this server was "+
				"stopped: start it, or run REPLICAOF NO ONE FORCE to continue without it",
				"replica", of.Addr, "reason", err)
		}
		if !r.n.Sleep(context.Background(), askEvery) {
			return
		}
	}
}

// waitsForSuccessor reports whether this node has yet to learn if its replica has taken over.
func (r *Replication) waitsForSuccessor() bool {
	return r.n.Identity().Successor != nil
}

// reclaimLimit is how long the primary waits for one answer of its replica.
const reclaimLimit = time.Second

// askSuccessor asks the replica, wherever it is now. Each of the two calls has its own time limit.
// With a shared one, a slow machine would never have time left for the second.
func (r *Replication) askSuccessor(of datadir.Successor, cluster string) (answer reclaimed, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), reclaimLimit)
	defer cancel()
	if err = r.n.Call(ctx, of.Node, of.Addr, core.SvcReclaim, cluster, &answer); err == nil {
		return answer, nil
	}
	addr := r.addresses.Resolve(of.Node, of.Addr)
	// After a takeover, the replica belongs to another cluster.
	mux, merr := r.security.visitor(r.n.SelfFor(addr), addr)
	if merr != nil {
		return answer, errors.Join(err, merr)
	}
	defer mux.Close()
	ctx, cancel = context.WithTimeout(context.Background(), 3*reclaimLimit) // It includes a handshake.
	defer cancel()
	err = core.CallJSON(ctx, mux, of.Node, addr, core.SvcReclaim, cluster, &answer)
	return answer, err
}

// renounce revokes the permission directly in the files of a stopped replica on the same machine.
func renounce(of datadir.Successor) bool {
	if of.Dir == "" {
		return false
	}
	s, err := offline.OpenStopped(of.Dir)
	if err != nil {
		return false // The replica is running or on another machine.
	}
	defer s.Close()
	return s.ID == of.Node && s.Renounce() == nil
}

// followSuccessor makes this node a replica of the node that has taken over, unless an operator has
// given it another role in the meantime.
func (r *Replication) followSuccessor(of datadir.Successor, cluster string) error {
	defer r.n.LockMembership()()
	if !r.waitsForSuccessor() {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), joinAgain)
	defer cancel()
	return r.join.joinAnewLocked(ctx, cluster, []string{r.addresses.Resolve(of.Node, of.Addr)}, true)
}

// goOn resumes this node's role as the primary.
func (r *Replication) goOn() error {
	defer r.n.LockMembership()()
	if r.n.Stopping() || !r.waitsForSuccessor() {
		return nil
	}
	if err := r.n.UpdateIdentity(func(next *datadir.Identity) bool {
		next.Successor = nil
		return true
	}); err != nil {
		return err
	}
	if err := r.replicas.OpenControl(); err != nil {
		// The next start tries again.
		r.n.Options.Fatal(fmt.Errorf("start the control group: %w", err))
		return err
	}
	return nil
}
