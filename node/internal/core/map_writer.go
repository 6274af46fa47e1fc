package core

import (
	"context"
	"encoding/json"
	"time"

	"github.com/quorate/quorate/internal/nodeerr"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// The slot map records the cluster's nodes, its shards and the owner of each hash slot. It is the
// state of the control group, a Raft group that spans all nodes. This file lets any node change the
// map, or check that its own copy is current, through that group's leader.

// MapWriter is a Core that can also change the slot map. It proposes changes locally if this node
// leads the control group, and sends them to the leader otherwise.
type MapWriter struct{ *Core }

// These errors mean that the slot map cannot be changed right now and was not changed.
var (
	ErrNoCluster = nodeerr.ErrNoCluster
	errNoControl = nodeerr.ErrNoControlLeader
	errNotInLead = nodeerr.ErrNotControlLeader
)

// Propose makes one attempt to commit a change of the slot map.
func (w MapWriter) Propose(ctx context.Context, ch slots.Change) error {
	_, err := w.ProposeEpoch(ctx, ch)
	return err
}

// ProposeEpoch is like Propose, and returns the epoch of the resulting map. The epoch counts the
// changes of slots and leaders, whereas the map's version counts all changes.
func (w MapWriter) ProposeEpoch(ctx context.Context, ch slots.Change) (epoch uint64, err error) {
	// A change's Version is the feature level whose rules all members apply to it.
	if ch.Version == 0 {
		ch.Version = rules.OrFirst(w.Map().Level)
	}
	if err := w.stamp(ctx, &ch); err != nil {
		return 0, err
	}
	c := w.Control()
	if c == nil {
		return 0, ErrNoCluster
	}
	if c.Leading() {
		body, err := json.Marshal(ch)
		if err != nil {
			return 0, err
		}
		return w.applyChange(ctx, c, body)
	}
	id, addr := c.Leader()
	if id == "" || id == w.ID() {
		return 0, errNoControl
	}
	body, err := json.Marshal(ch)
	if err != nil {
		return 0, err
	}
	answer, err := w.Mux.Call(ctx, id, addr, SvcControl, body)
	if err == nil && len(answer) > 0 { // Early releases send no epoch.
		err = json.Unmarshal(answer, &epoch)
	}
	return epoch, err
}

// TryPropose proposes a change with a short timeout, and reports whether it was committed. It only
// logs a failure. The caller retries later.
func (w MapWriter) TryPropose(ctx context.Context, ch slots.Change) bool {
	ctx, cancel := context.WithTimeout(ctx, w.Allowing(time.Second))
	defer cancel()
	err := w.Propose(ctx, ch)
	if err != nil {
		w.Log.Debug("the slot map was not changed", "error", err)
	}
	return err == nil
}

func (w MapWriter) serveControl(ctx context.Context, _ string, req []byte) ([]byte, error) {
	c := w.Control()
	if c == nil || !c.Leading() {
		return nil, errNotInLead
	}
	epoch, err := w.applyChange(ctx, c, req)
	if err != nil {
		return nil, err
	}
	return json.Marshal(epoch)
}

// applyChange commits an encoded change on the control leader. If the change adds a node, mayJoin
// first checks that it would not replace a live member.
func (w MapWriter) applyChange(ctx context.Context, c *store.Replica, body []byte) (epoch uint64, err error) {
	if err := w.mayJoin(ctx, body); err != nil {
		return 0, err
	}
	answer, err := c.ApplyWithin(ctx, body)
	if err != nil {
		return 0, err
	}
	if refused, ok := answer.(error); ok {
		return 0, refused
	}
	c.Spread() // Followers must apply it promptly: a change of ACL users waits for all nodes.
	epoch, _ = answer.(uint64)
	return epoch, nil
}

// AwaitFormed waits until this node has a slot map, and reports whether it has. A cluster commits
// its first map in the background, and rejects all changes until then. A node that is the only
// member also waits until it has elected itself.
func (w MapWriter) AwaitFormed(ctx context.Context) bool {
	return Poll(ctx, func() bool {
		m, c := w.Map(), w.Control()
		alone := len(m.Nodes) == 1 && m.Nodes[w.ID()] != nil
		return w.Stopping() || m.Cluster != "" && c != nil && (!alone || c.Leading())
	}) && !w.Stopping()
}

// foundMap commits the initial slot map if there is none. It is called when this node becomes the
// control leader.
func (w MapWriter) foundMap(_ context.Context, control *store.Replica) error {
	defer w.Wake()
	id := w.Identity()
	if w.Map().Cluster != "" || id.Founding == nil || control == nil {
		return nil
	}
	return w.Propose(context.Background(), slots.Change{Found: id.Founding})
}

// stamp copies the operator term from ctx into the change. That is the fencing token of a
// management program (CLIENT OPERATOR-TERM). The control group rejects a change whose term is
// outdated.
func (w MapWriter) stamp(ctx context.Context, ch *slots.Change) error {
	term := slots.TermOf(ctx)
	if term == 0 {
		return nil
	}
	// Older members would apply the change without checking the term.
	if now := rules.OrFirst(w.Map().Level); !now.Has(rules.OperatorTerm) {
		return &rules.NeededError{What: "CLIENT OPERATOR-TERM", Level: rules.OperatorTerm, Now: now}
	}
	ch.Term = term
	return nil
}

// NewestVersion returns the version of the newest committed slot map, if the control leader
// responds. A caller that needs a current map then waits until its own copy has that version.
func (w MapWriter) NewestVersion(ctx context.Context) (version uint64, ok bool) {
	c := w.Control()
	if c == nil {
		return 0, false
	}
	if c.Leading() {
		return w.Map().Version, c.Confirm() == nil
	}
	ctx, cancel := context.WithTimeout(ctx, w.Allowing(time.Second))
	defer cancel()
	id, addr := c.Leader()
	ok = id != "" && id != w.ID() && w.Call(ctx, id, addr, SvcVersion, struct{}{}, &version) == nil
	return version, ok
}

// MapIsNewest reports whether m is the newest committed slot map. The control leader confirms its
// leadership before it responds. A replica must never be removed because of a stale map.
func (w MapWriter) MapIsNewest(ctx context.Context, m *slots.Map) bool {
	c := w.Control()
	if c == nil {
		return false
	}
	if c.Leading() {
		return c.Confirm() == nil && w.Map().Version == m.Version
	}
	id, addr := c.Leader()
	var version uint64
	if id == "" || w.Call(ctx, id, addr, SvcVersion, struct{}{}, &version) != nil {
		return false
	}
	return version == m.Version
}

// ConfirmNewest is like MapIsNewest with a short timeout.
func (w MapWriter) ConfirmNewest(m *slots.Map) bool {
	ctx, cancel := context.WithTimeout(context.Background(), w.Allowing(time.Second))
	defer cancel()
	return w.MapIsNewest(ctx, m)
}

// RegisterServices registers the handlers that change the slot map and confirm its version.
func (w MapWriter) RegisterServices() {
	w.Mux.Handle(SvcControl, w.serveControl)
	w.Mux.Handle(SvcVersion, func(context.Context, string, []byte) ([]byte, error) {
		c := w.Control()
		if c == nil {
			return nil, ErrNoCluster
		}
		if err := c.Confirm(); err != nil {
			return nil, err
		}
		return json.Marshal(w.Map().Version)
	})
}
