package membership

import (
	"path/filepath"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// A removed node receives no more updates from the control group, and it may have been down during
// its removal. A node that has had no leader for a while therefore asks its peers whether it was
// removed. If so, its replicas no longer vote, and clients get an explanatory error. CLUSTER RESET
// turns it into a new node that can rejoin.

// serveGone implements core.SvcGone. The reply is 1 if the calling node was removed, and 0
// otherwise.
func (rm *Removal) serveGone(from string, _, dst []byte) []byte {
	if rm.isGone(rm.n.Map(), from) {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// isGone reports whether a node was permanently removed. A replaced node keeps its votes until its
// successor has caught up. If it returns before then, it counts as removed only if all other voters
// are connected.
func (rm *Removal) isGone(m *slots.Map, id string) bool {
	if !slices.Contains(m.Gone, id) {
		return false
	}
	var voters []string
	if c := rm.n.Control(); c != nil {
		voters = core.VoterIDs(c.Members())
	}
	missing := func(other string) bool { return other != id && other != rm.n.ID() && !rm.n.Mux.Up(other) }
	return !slices.Contains(voters, id) || len(voters) > 2 && !slices.ContainsFunc(voters, missing)
}

// Removed reports whether this node was removed from its cluster.
func (rm *Removal) Removed() bool { return rm.n.Removed() }

// askWhetherGone asks the peers whether this node was removed. It does not block.
func (rm *Removal) askWhetherGone(id string) {
	as := rm.n.MembershipKey(id)
	for other, addr := range rm.othersKnown() {
		rm.n.Mux.Go(other, addr, core.SvcGone, nil, core.ReconcileInterval, func(answer []byte, err error) {
			if err == nil && len(answer) == 1 && answer[0] == 1 && as == rm.n.MembershipKey(id) {
				rm.noteGone(id)
			}
		})
	}
}

// CheckRemoved detects whether this node was removed. since is when it lost contact with the
// control leader, or zero if it has contact.
func (rm *Removal) CheckRemoved(since time.Time) {
	m, id, between := rm.replicas.ChangingIdentity()
	// During a change of identity, the node already has its new ID, but peers would answer for the
	// old one.
	if rm.n.Removed() || between || rm.n.Options.Witness {
		return
	}
	gone := rm.isGone(m, id)
	if !rm.n.ClusterMode() {
		self := m.Nodes[id]
		if self != nil {
			rm.leaves.Store(self.Leaving && !self.Stays && !self.Failed)
			// Sentinels would send the clients back while this node is the primary.
			first := m.Groups[core.PlainGroup]
			due := rm.leaves.Load() && first != nil && first.Leader != id
			if !rm.dismissed.Swap(due) && due {
				rm.dismissClients()
			}
		}
		// A plain-mode node stays out only if it was running when it was removed. Otherwise, it
		// rejoins (see removedFile).
		if gone = gone && rm.takenOut(id); !gone && self != nil && rm.leaves.Load() {
			// This node is being removed. No peer will tell it when that is complete, and its
			// clients would read stale data, so it asks. Only one such check runs at a time.
			rm.n.Spawn(rm.RejoinIfRemoved)
		}
	}
	if !gone && rm.n.ClusterMode() && !since.IsZero() && time.Since(since) > rm.n.Options.NodeTimeout {
		rm.askWhetherGone(id)
	}
	if gone {
		rm.noteGone(id)
	}
}

// removedFile stores the ID of a plain-mode node that was removed while it was running. Without the
// file, a node that learns of its removal assumes that it was down at the time, and rejoins.
const removedFile = "removed"

// takenOut reports whether this plain-mode node was running when it was removed.
func (rm *Removal) takenOut(id string) bool {
	if rm.leaves.Load() {
		return true
	}
	text, err := descriptors.ReadFile(filepath.Join(rm.n.Options.Dir, removedFile))
	return err == nil && string(text) == id
}

// noteGone makes this node stop serving, because it was removed under the given ID.
func (rm *Removal) noteGone(id string) {
	if !rm.n.ClusterMode() && !rm.n.Removed() {
		known := rm.othersKnown()
		rm.staying.Store(&known)
		if err := datadir.WriteFile(filepath.Join(rm.n.Options.Dir, removedFile), []byte(id)); err != nil {
			rm.n.Log.Warn("cannot record that this node was removed: after its next start it will rejoin as a new node", "error", err)
		}
	}
	if rm.n.EnterRemoved(id) {
		rm.n.Log.Warn("this node has stopped serving: " + rm.n.RemovedReply()[len("CLUSTERDOWN "):])
		if rm.n.Removed() { // It may have another ID by now.
			rm.dismissClients()
			rm.ends()
		}
	}
}

// dismissClients closes the clients' connections, so that they ask their load balancer or their
// Sentinels for another node. Clients in cluster mode follow redirects instead.
func (rm *Removal) dismissClients() {
	if dismiss := rm.n.Options.OnLeaving; dismiss != nil && !rm.n.ClusterMode() && !rm.resetting.Load() {
		dismiss()
	}
}
