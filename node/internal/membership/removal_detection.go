package membership

import (
	"path/filepath"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
)

// A node that was removed from the cluster hears nothing any more: the control group doesn't count it. It may have been down, too,
// when that happened. So a node that hears of no leader for some time asks the others whether they have removed it. Its replicas
// have no vote where groups do without them, and clients get an error that says what has happened. CLUSTER RESET makes it a new
// node, which can join again.

func (rm *Removal) serveGone(from string, _, dst []byte) []byte {
	if slices.Contains(rm.n.Map().Gone, from) {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// Removed reports whether this node was removed from its cluster.
func (rm *Removal) Removed() bool { return rm.n.Removed() }

// askWhetherGone asks the others whether they have removed this node, and doesn't wait for their answers.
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

// CheckRemoved finds out whether this node was removed. since is when it last heard of a leader of the control group, zero: it does.
func (rm *Removal) CheckRemoved(since time.Time) {
	m, id, between := rm.replicas.ChangingIdentity()
	// Between two lives a node has its new ID already, and others would answer for the old one, by which they still know it.
	if rm.n.Removed() || between || rm.n.Options.Witness {
		return
	}
	gone := slices.Contains(m.Gone, id)
	if !rm.n.ClusterMode() {
		self := m.Nodes[id]
		if self != nil {
			rm.leaves.Store(self.Leaving && !self.Stays && !self.Failed)
		}
		if gone = gone && rm.takenOut(id); !gone && self != nil && rm.leaves.Load() {
			rm.n.Spawn(rm.RejoinIfRemoved) // one at a time: nobody else would tell it, and its clients would read old data
		}
	}
	if !gone && rm.n.ClusterMode() && !since.IsZero() && time.Since(since) > rm.n.Options.NodeTimeout {
		rm.askWhetherGone(id)
	}
	if gone {
		rm.noteGone(id)
	}
}

// removedFile has the ID of a node of plain mode that an operator has taken out while it was there. One that was removed while it was away
// joins the others anew, and may hear of its removal before it does.
const removedFile = "removed"

// takenOut reports whether this node was there when it was removed from a server in plain mode.
func (rm *Removal) takenOut(id string) bool {
	if rm.leaves.Load() {
		return true
	}
	text, err := descriptors.ReadFile(filepath.Join(rm.n.Options.Dir, removedFile))
	return err == nil && string(text) == id
}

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
		if rm.n.Removed() { // it may have another ID by now
			rm.ends()
		}
	}
}
