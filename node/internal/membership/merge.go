package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/migration"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport/peer"
)

// Two clusters of several nodes meet, and one of them has no keys: scripts for Redis make each master with its replica first, and join these
// afterwards. The cluster without keys ends. One after the other its nodes leave it, as by CLUSTER RESET but with their IDs and slots, and meet
// the other cluster as nodes that are alone do. The node that was asked goes last. So there is never a step that a node alone couldn't take,
// and slots have one owner all the time: a node gives its own up before it leaves, and brings them along.
//
// If both have no keys the one with the larger ID ends, whoever was asked: two that meet each other at the same moment would change places
// otherwise. Each node notes on the disk what it is about to do, and goes on with it after a crash. If somebody writes a key meanwhile the node
// that has it stays what it is, and says so.

// errClusterHasKeys is why a cluster can't end.
var errClusterHasKeys = errors.New("its cluster has keys")

// mergeWith takes the next step by which this node's cluster and the one of h, at an address, become one.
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
		if err := end(); err == nil || !strings.Contains(err.Error(), errClusterHasKeys.Error()) {
			return errors.Join(errNotYet, err)
		}
	}
	return never(false, "both clusters have keys: either this node's cluster or that of the node at %s must be empty", to.PeerAddr)
}

// serveYield implements svcYield. This node meets the other one, and finds that its own cluster is to end.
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

// mayDissolve returns an error if this node's cluster has keys, or nobody knows that.
func (j *Join) mayDissolve(ctx context.Context) error {
	m := j.n.Map()
	figures := j.status.GroupStats(ctx, m)
	for _, id := range m.GroupIDs() {
		switch f := figures[id]; {
		case f == nil:
			return fmt.Errorf("group %d has no leader at the moment", id)
		case f.Keys > 0:
			return errClusterHasKeys
		}
	}
	return nil
}

// dissolve has the next of the other nodes of this one's cluster, which has no keys, leave it and meet those at an address. When none is left
// this node is free, and joins them itself.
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
		return nil // the next look shows whether it has left
	}
	return nil
}

// leftAhead are nodes that this one has sent to another cluster, and where they were. They hear from this node that they are none of its cluster any
// more, so it follows only when they have. If one ends before that and doesn't come back, this node stays. The zero value works; safe for
// concurrent use.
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

// forget clears the list of nodes to wait for. It is called when a meeting ends.
func (a *leftAhead) forget() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.nodes = nil
}

// gone reports whether all of them belong to another cluster.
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

// leaveWith has this node leave its cluster, and be alone with its slots and its ID. With keys it stays.
func (rm *Removal) leaveWith(ctx context.Context, own []slots.Range) error {
	rm.resetting.Store(true)
	defer rm.resetting.Store(false)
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
				back, cancel := context.WithTimeout(context.Background(), joins)
				defer cancel()
				return errors.Join(err, rm.n.ReclaimFree(back, own))
			}
		}
		// The others send it nothing any more once it is removed, so it asks them.
		left := make(chan struct{})
		rm.n.Spawn(func() { // ends with Forget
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
			return err
		}
	}
	return rm.beginAlone(rm.n.ID(), own) // it has promised nothing to the others that it is about to meet
}
