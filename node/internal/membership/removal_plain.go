package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// How a node of plain mode leaves the others for good: a witness that is to watch them no more (SENTINEL REMOVE), and nodes
// that are gone (SENTINEL RESET). The map says first that it leaves. Then the leaders take its vote, the leader of the data
// takes its replica, and that of the control group takes it out of the map. Each of them goes by what it sees, so the removal
// goes on whoever fails meanwhile.
//
// A node that was removed while it was away finds that out from the others when it is back. It joins them anew: all that was
// acknowledged is with them, as its vote was taken by a majority that it belonged to.

var (
	// ErrNodeThere says that a node isn't removed because it answers.
	ErrNodeThere = errors.New("the node is reachable: only nodes that are down can be removed")
	errRemoving  = errors.New("TRYAGAIN this is taking longer than expected: the node will be " +
		"removed as soon as a majority of the other nodes responds")
)

// RemoveMember removes a member of plain mode's nodes for good: one that is gone, or this one if it is a witness. After an error the
// removal may still go on.
func (rm *Removal) RemoveMember(ctx context.Context, id string) error {
	m := rm.n.Map()
	node := m.Nodes[id]
	switch {
	case !rm.n.PlainCluster():
		return errors.New("this is not a multi-node server in plain mode")
	case node == nil:
		return nil
	case !rules.OrFirst(m.Level).Has(rules.MovesSlots):
		return fmt.Errorf("this server has feature level %d, but removing nodes requires %d", rules.OrFirst(m.Level), rules.MovesSlots)
	case id == rm.n.ID() && !node.Sentinel(), id != rm.n.ID() && (!node.Failed || rm.n.Mux.Up(id)):
		return ErrNodeThere
	}
	if err := rm.maySpare(m, id); err != nil {
		return err
	}
	var err error
	if !core.Poll(ctx, func() bool {
		err = rm.n.Propose(ctx, slots.Change{Leave: &slots.Leave{Node: id, OneServer: true}})
		return err == nil || slots.StaleTerm(err) != nil || rm.n.Map().Nodes[id] == nil || rm.n.Stopping()
	}) {
		return errors.Join(errRemoving, err)
	}
	if stale := slots.StaleTerm(err); stale != nil {
		return stale
	}
	if !core.Poll(ctx, func() bool { return rm.removed(ctx, id) || rm.n.Stopping() }) {
		return errRemoving
	}
	return nil
}

// removed reports whether a node was removed, as this one or another one knows: who leaves doesn't hear the end of it.
func (rm *Removal) removed(ctx context.Context, id string) bool {
	if slices.Contains(rm.n.Map().Gone, id) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for other, addr := range rm.othersKnown() {
		gone := false
		if other != id && rm.n.Call(ctx, other, addr, core.SvcRemoved, id, &gone) == nil && gone {
			return true
		}
	}
	return false
}

// othersKnown returns where the other nodes were last, by ID. Who has started and hears of no leader has no map yet: then the
// members of the control group say it.
func (rm *Removal) othersKnown() map[string]string {
	known := map[string]string{}
	if c := rm.n.Control(); c != nil {
		for _, s := range c.Members() {
			known[string(s.ID)] = string(s.Address)
		}
	}
	for id, node := range rm.n.Map().Nodes {
		known[id] = node.PeerAddr()
	}
	delete(known, rm.n.ID())
	return known
}

// serveRemoved implements svcRemoved. A map that says so stays right, however old it is.
func (rm *Removal) serveRemoved(_ context.Context, _ string, req []byte) ([]byte, error) {
	var id string
	if err := json.Unmarshal(req, &id); err != nil {
		return nil, err
	}
	return json.Marshal(slices.Contains(rm.n.Map().Gone, id))
}

// joinAgain is how long a node may take to find out whether it was removed, and to join the others anew.
const joinAgain = 5 * time.Second

// MemberRemoved is closed when this node finds out that it was removed and its process has to do something about it: that of a witness
// begins anew with another one, and with Options.EndsRemoved it ends.
func (rm *Removal) MemberRemoved() <-chan struct{} { return rm.memberRemoval.found }

// ends has the process end if that follows from this node's removal, and reports whether it does. A node that resets itself removes
// itself on the way.
func (rm *Removal) ends() bool {
	if rm.n.Options.EndsRemoved == nil || !rm.n.Options.EndsRemoved() || rm.resetting.Load() {
		return false
	}
	rm.memberRemoval.once.Do(func() { close(rm.memberRemoval.found) })
	return true
}

// memberRemoval is what a node knows of its own.
type memberRemoval struct {
	asking atomic.Bool
	once   sync.Once
	found  chan struct{}
}

// RejoinIfRemoved finds out whether this node, which hears of no leader, was removed while it was away. Then it belongs to the others
// anew, as a node of the same kind.
func (rm *Removal) RejoinIfRemoved() {
	if !rm.n.PlainCluster() || !rm.memberRemoval.asking.CompareAndSwap(false, true) {
		return
	}
	defer rm.memberRemoval.asking.Store(false)
	ctx, cancel := context.WithTimeout(context.Background(), joinAgain)
	defer cancel()
	if id := rm.n.ID(); rm.n.Removed() || !rm.removed(ctx, id) || id != rm.n.ID() {
		return
	}
	if id := rm.n.ID(); !rm.n.Options.Witness && rm.takenOut(id) {
		rm.noteGone(id)
		return
	}
	if rm.ends() {
		return
	}
	rm.n.Log.Warn("this node was removed while it was down: rejoining as a new node", "node", rm.n.ID())
	if rm.n.Options.Witness {
		rm.memberRemoval.once.Do(func() { close(rm.memberRemoval.found) })
		return
	}
	// Who wasn't configured to be one of several is a replica then: another node has led meanwhile.
	if err := rm.join.joinAnew(ctx, rm.n.AdvertisedCluster(), slices.Collect(maps.Values(rm.othersKnown())), !rm.n.Options.Cluster); err != nil && !rm.n.Stopping() {
		rm.n.Log.Warn("the other nodes have not accepted this node yet", "reason", err)
	}
}

// Rejoin has this node, which was removed, belong to the others anew, as a replica.
func (rm *Removal) Rejoin(ctx context.Context) error {
	known := rm.othersKnown()
	if before := rm.staying.Load(); len(known) == 0 && before != nil {
		known = *before
	}
	return rm.join.joinAnew(ctx, rm.n.AdvertisedCluster(), slices.Collect(maps.Values(known)), true)
}
