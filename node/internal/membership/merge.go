package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/nodeerr"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/migration"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport/peer"
)

// This file merges two clusters after CLUSTER MEET. A meeting is the background work for one such
// command, which is retried until both nodes are in the same cluster.
//
// Scripts for Redis often pair each primary with its replica first and join the pairs afterwards,
// so two multi-node clusters can meet. If one has no keys, it is dissolved. Its nodes leave one at
// a time, as with CLUSTER RESET but keeping their IDs and slots, and meet the other cluster as
// single nodes. The coordinating node goes last. Every step is thus one that a single node can
// take, and a slot never has two owners: a node unassigns its slots before it leaves and claims
// them again when it joins.
//
// If both clusters are empty, the one with the larger ID is dissolved, whichever received the
// command. Otherwise, two clusters that meet each other simultaneously would swap nodes. Each node
// records its departure on disk and resumes it after a crash. If a client writes a key in the
// meantime, the node that has it stays and logs the reason.
//
// Several nodes of a cluster may be in meetings, and must not send each other away. A node in a
// meeting departs only at the request of a node with a smaller ID, and its meetings pause while it
// is leaving.

// errClusterHasKeys means that a cluster cannot be dissolved.
var errClusterHasKeys = nodeerr.ErrClusterHasKeys

// mergeWith performs the next step of merging this node's cluster with the one that h describes. It
// first tries to dissolve the cluster with the larger ID and, if that has keys, the other one.
func (j *Join) mergeWith(ctx context.Context, to Invitation, h core.Hello, self slots.Node) error {
	m := j.n.Map()
	if !rules.OrFirst(m.Level).Has(rules.MergesClusters) || !rules.OrFirst(h.Level).Has(rules.MergesClusters) {
		return never(false, "this node and the node at %s both have keys or belong to a cluster: one of them must be empty and alone", to.PeerAddr)
	}
	ends := []func() error{
		func() error { return j.dissolve(ctx, to.PeerAddr) },
		func() error {
			within, cancel := context.WithTimeout(ctx, joins)
			defer cancel()
			mux, err := j.security.visitor(self, to.PeerAddr)
			if err != nil {
				return err
			}
			defer mux.Close()
			return core.CallJSON(within, mux, h.Node, to.PeerAddr, core.SvcYield, Invitation{PeerAddr: self.PeerAddr(), Cluster: m.Cluster}, nil)
		},
	}
	if m.Cluster < h.Cluster {
		slices.Reverse(ends)
	}
	for _, end := range ends {
		if err := end(); !errors.Is(err, errClusterHasKeys) {
			return errors.Join(errNotYet, err)
		}
	}
	return never(false, "both clusters have keys: either this node's cluster or that of the node at %s must be empty", to.PeerAddr)
}

// serveYield implements core.SvcYield. It starts a meeting with the sender, which dissolves this
// node's cluster.
func (j *Join) serveYield(ctx context.Context, _ string, req []byte) ([]byte, error) {
	var to Invitation
	if err := json.Unmarshal(req, &to); err != nil {
		return nil, err
	}
	if err := j.mayDissolve(ctx); err != nil {
		return nil, err
	}
	_, err := j.beginMeeting(to.PeerAddr, false)
	return nil, err
}

// mayDissolve returns an error unless this node's cluster is known to have no keys.
func (j *Join) mayDissolve(ctx context.Context) error {
	m := j.n.Map()
	figures := j.status.GroupStats(ctx, m)
	for _, id := range m.GroupIDs() {
		switch f := figures[id]; {
		case f == nil:
			return fmt.Errorf("group %d %w at the moment", id, nodeerr.ErrNoGroupLeader)
		case f.Keys > 0:
			return errClusterHasKeys
		}
	}
	return nil
}

// dissolve sends the next node of this empty cluster to the cluster at the given address. When no
// other node is left, this one can join by itself.
func (j *Join) dissolve(ctx context.Context, to string) error {
	if err := j.mayDissolve(ctx); err != nil {
		return err
	}
	m := j.n.Map()
	for _, id := range m.NodeIDs() {
		if id == j.n.ID() {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, joins)
		defer cancel()
		j.ahead.add(id, m.Nodes[id].PeerAddr()) // It may leave before its answer arrives.
		if err := j.n.Call(ctx, id, m.Nodes[id].PeerAddr(), core.SvcDepart, departure{Cluster: m.Cluster, To: to}, nil); err != nil {
			j.ahead.remove(id)
			return fmt.Errorf("move %s to the other cluster: %w", m.Nodes[id].Addr(), err)
		}
		return nil // The next attempt checks whether it has left.
	}
	return nil
}

// leftAhead holds the addresses of the nodes that this one has sent to another cluster. They learn
// of their removal from this node, so it follows only after they have left. If one of them dies
// before that and never returns, this node stays. The zero value is ready to use, and it is safe
// for concurrent use.
type leftAhead struct {
	mu    sync.Mutex
	nodes map[string]string
}

func (a *leftAhead) add(id, addr string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.nodes == nil {
		a.nodes = map[string]string{}
	}
	a.nodes[id] = addr
}

func (a *leftAhead) remove(id string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.nodes, id)
}

// forget clears the list of nodes to wait for. It is called when they have all left, when a meeting
// fails, and when the last meeting ends.
func (a *leftAhead) forget() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.nodes = nil
}

// gone reports whether all recorded nodes now belong to another cluster. It recognizes that by
// their refusal of a connection from this cluster.
func (a *leftAhead) gone(ctx context.Context, n *core.Core) bool {
	a.mu.Lock()
	left := maps.Clone(a.nodes)
	a.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, answersHello)
	defer cancel()
	for id, addr := range left {
		var h core.Hello
		if err := n.Call(ctx, id, addr, core.SvcHello, struct{}{}, &h); !core.MatchesAny(err, peer.ErrCluster) {
			return false
		}
	}
	a.forget()
	return true
}

// leaveWith leaves the cluster and continues as a single node with the same ID and slots. It fails
// if the node has keys.
func (rm *Removal) leaveWith(ctx context.Context, own []slots.Range) error {
	rm.resetting.Store(true)
	defer rm.resetting.Store(false)
	// stay abandons the departure, and takes back the slots that were already unassigned.
	stay := func(cause error) error {
		ctx, cancel := context.WithTimeout(ctx, joins)
		defer cancel()
		return errors.Join(cause, rm.n.ReclaimFree(ctx, own))
	}
	// The steps below need the cluster's slot map, which the node may not have received yet.
	hears, cancel := context.WithTimeout(ctx, core.ElectionWait)
	core.Poll(hears, func() bool { return rm.n.Map().Cluster != "" || rm.n.Removed() || rm.n.Stopping() })
	cancel()
	if m := rm.n.Map(); !rm.n.Removed() && m.Nodes[rm.n.ID()] != nil {
		for _, id := range m.GroupIDs() {
			its := m.RangesOf(id)
			if m.Groups[id].Preferred != rm.n.ID() || its == nil {
				continue
			}
			if err := rm.leaders.CallWithRetry(ctx, id, core.SvcGive, migration.GiveRequest{Group: id, Slots: its, Empty: true}); err != nil {
				return stay(err)
			}
		}
		// A removed node receives no more updates, so it has to ask.
		left := make(chan struct{})
		rm.n.Spawn(func() { // Exits when Forget returns.
			for !rm.n.Removed() {
				select {
				case <-left:
					return
				case <-time.After(askJoining):
					rm.askWhetherGone(rm.n.ID())
				}
			}
		})
		err := rm.Forget(ctx, rm.n.ID(), true)
		if close(left); err != nil && !rm.n.Removed() {
			return stay(err)
		}
	}
	// Keeping the ID is safe, because it was never used in the target cluster.
	return rm.beginAlone(rm.n.ID(), own)
}
