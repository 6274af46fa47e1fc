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

// The replica of a pair has no vote, so it can't take over when its primary ends. A primary that is stopped in an orderly way
// makes it possible: when it takes no more writes and the replica has all of them, it leaves it to the replica whether it takes
// over (REPLICAOF NO ONE). From then on the primary may only go on after it has asked the replica, or there could be two.
//
// Both write that down, the primary first. So whenever one of them crashes the primary asks once too often at the most. A
// primary that hands its place over at each stop was turned down: with Redis a replica stays one until it is configured otherwise,
// and its clients may not write.

// reclaimed is what the replica answers to the primary that is back.
type reclaimed struct {
	Node    string `json:"node"`
	Cluster string `json:"cluster"` // to which it belongs now: another one if it has taken over
}

// successorLimit is how long a stopping primary waits for its replica to have all.
const successorLimit = 3 * time.Second

// lastEntry returns the end of the log of plain mode's group, zero if it isn't known.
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

// FindSuccessor returns the replica of a pair whose primary this node is, once it has the whole log. nil: there is none. The node is
// closing, and its groups are still open.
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
		case err != nil || len(answer) != 24: // it stops, too
			return nil
		case binary.BigEndian.Uint64(answer[8:]) >= g.Status().LastIndex:
			return found
		}
		if !retry.Sleep(ctx, core.LeaderPoll) {
			return nil
		}
	}
}

// PermitTakeover leaves it to a replica whether it takes over. This node's groups are closed, so that its log doesn't grow.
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
	if err == nil && dir == "" || errors.Is(err, peer.ErrNotDelivered) { // other errors leave open whether it may take over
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

// serveEntrust answers the primary with this node's data directory, "" if it lacks something or stops itself.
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

// mayTakeOver reports whether this node may take over from its primary, which is stopped.
func (r *Replication) mayTakeOver() bool {
	at := r.n.Identity().Entrusted
	return at != nil && *at == r.lastEntry()
}

// serveReclaim answers the primary that is back. Unless this node has taken over it can't any more from here on.
func (r *Replication) serveReclaim(_ context.Context, _ string, req []byte) ([]byte, error) {
	var cluster string
	if err := json.Unmarshal(req, &cluster); err != nil {
		return nil, err
	}
	defer r.n.LockMembership()() // it may be taking over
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

// RevokeTakeover asks the replica, which may have taken over, until it has answered. Then this node goes on, or is its replica. Before
// that nothing of its data is open.
func (r *Replication) RevokeTakeover(of datadir.Successor) {
	cluster := r.n.AdvertisedCluster()
	for began, reported := time.Now(), (time.Time{}); ; {
		if !r.waitsForSuccessor() {
			return // REPLICAOF NO ONE FORCE
		}
		answer, err := r.askSuccessor(of, cluster)
		if err != nil && time.Since(began) > r.n.Options.NodeTimeout && renounce(of) {
			answer, err = reclaimed{of.Node, cluster}, nil
		}
		switch {
		case err == nil && answer.Cluster == cluster:
			err = r.goOn()
		case err == nil:
			ctx, cancel := context.WithTimeout(context.Background(), joinAgain)
			err = r.join.joinAnew(ctx, answer.Cluster, []string{r.addresses.Resolve(of.Node, of.Addr)}, true)
			cancel()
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

// waitsForSuccessor reports whether this node doesn't know whether its replica has taken over.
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
	mux, merr := r.security.visitor(r.n.SelfFor(addr), addr) // as who has taken over belongs to another cluster
	if merr != nil {
		return answer, errors.Join(err, merr)
	}
	defer mux.Close()
	ctx, cancel = context.WithTimeout(context.Background(), reclaimLimit)
	defer cancel()
	err = core.CallJSON(ctx, mux, of.Node, addr, core.SvcReclaim, cluster, &answer)
	return answer, err
}

// renounce takes the right to take over from a replica that is stopped and has its data on the same machine.
func renounce(of datadir.Successor) bool {
	if of.Dir == "" {
		return false
	}
	s, err := offline.OpenStopped(of.Dir)
	if err != nil {
		return false // it runs, or is elsewhere
	}
	defer s.Close()
	return s.ID == of.Node && s.Renounce() == nil
}

// goOn has this node be the primary again that it was.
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
		r.n.Options.Fatal(fmt.Errorf("start the control group: %w", err)) // the next start tries again
		return err
	}
	return nil
}
