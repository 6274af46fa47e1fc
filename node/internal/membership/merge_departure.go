package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// If CLUSTER MEET connects two multi-node clusters, one that has no keys is dissolved: one of its
// nodes tells the others in turn to move (merge.go). This file runs on a node that gets that
// request. The node leaves its cluster, meets the other one with its ID and slots, and restores its
// role as a replica. It records the departure on disk first, so that it can resume after a crash.

// departureFile stores a pending departure.
const departureFile = "departure.json"

// departure describes a node's move to another cluster.
type departure struct {
	Cluster string        `json:"cluster"` // The cluster that the node leaves.
	To      string        `json:"to"`      // A peer address in the target cluster.
	Slots   []slots.Range `json:"slots"`   // The slots that the node takes along.
	Of      string        `json:"of"`      // The node's primary, which also moves, or "".
}

// Departures moves this node to another cluster during a merge.
type Departures struct {
	n       core.MapWriter
	join    departuresJoin
	removal departuresRemoval

	underWay *atomic.Bool           // Join.departing.
	master   atomic.Pointer[string] // The primary to replicate once it has arrived, or nil.
}

// The methods of other parts that Departures calls.
type (
	departuresJoin interface {
		beginMeeting(addr string, noted bool) (*meeting, error)
		departureFlag() *atomic.Bool
		Met() []string
	}
	departuresRemoval interface {
		leaveWith(ctx context.Context, own []slots.Range) error
		ReplicateNode(ctx context.Context, id string) error
	}
)

// NewDepartures returns the Departures of a node.
func NewDepartures(n core.MapWriter, join departuresJoin,
	removal departuresRemoval) Departures {
	return Departures{n: n, join: join, removal: removal, underWay: join.departureFlag()}
}

func (j *Join) departureFlag() *atomic.Bool { return &j.departing }

// RegisterServices registers this part's handlers on the peer port.
func (dp *Departures) RegisterServices() {
	if dp.n.ClusterMode() {
		dp.n.Mux.Handle(core.SvcDepart, dp.serve)
	}
}

// serve implements core.SvcDepart.
func (dp *Departures) serve(_ context.Context, from string, req []byte) ([]byte, error) {
	var d departure
	if err := json.Unmarshal(req, &d); err != nil {
		return nil, err
	}
	if !dp.underWay.CompareAndSwap(false, true) {
		return nil, nil // A departure is already in progress.
	}
	m := dp.n.Map()
	self := m.Nodes[dp.n.ID()]
	if self == nil || m.Cluster != d.Cluster {
		dp.underWay.Store(false)
		return nil, errOther
	}
	// Two nodes that are both running CLUSTER MEET must not send each other away, so the one with
	// the smaller ID refuses. This check comes after underWay is set, which pauses any later
	// meeting.
	if self.ID < from && dp.join.Met() != nil {
		dp.underWay.Store(false)
		return nil, errNotYet
	}
	if d.Of = self.Of; d.Of == "" {
		if of := dp.master.Load(); of != nil {
			d.Of = *of // This node is still waiting for its primary.
		}
	}
	// Take along only slots that an operator has assigned (Claimed), not those served by default.
	if d.Slots = nil; m.Claimed {
		d.Slots = slots.RangesWhere(func(slot int) bool { g := m.Serving(slot); return g != nil && g.Preferred == self.ID })
	}
	text, err := json.Marshal(d)
	if err == nil {
		err = datadir.WriteFile(filepath.Join(dp.n.Options.Dir, departureFile), text)
	}
	// The goroutine exits when the node has joined or stops.
	if err != nil || !dp.n.Spawn(func() { dp.depart(d) }) {
		dp.underWay.Store(false)
		return nil, errors.Join(err, dp.forget())
	}
	return nil, nil
}

// FinishDeparture resumes a departure that a crash interrupted.
func (dp *Departures) FinishDeparture() {
	text, err := descriptors.ReadFile(filepath.Join(dp.n.Options.Dir, departureFile))
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	var d departure
	if err == nil {
		err = json.Unmarshal(text, &d)
	}
	if err != nil {
		dp.n.Log.Warn("cannot determine which cluster this node was about to move to", "error", err)
		_ = dp.forget() // The file is unusable.
		return
	}
	dp.underWay.Store(true)
	dp.depart(d)
}

// forget deletes the record of a finished departure.
func (dp *Departures) forget() error {
	if err := os.Remove(filepath.Join(dp.n.Options.Dir, departureFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// depart leaves the current cluster and joins the target.
func (dp *Departures) depart(d departure) {
	ctx, cancel := dp.n.StopContext()
	defer cancel()
	var err error
	if dp.n.CurrentCluster() == d.Cluster {
		dp.n.Log.Info("leaving this cluster, which has no keys, to join another", "address", d.To, "slots", d.Slots)
		err = dp.removal.leaveWith(ctx, d.Slots)
	}
	if err == nil {
		err = dp.arrive(ctx, d)
	}
	if dp.n.Stopping() || errors.Is(err, errGoesOn) {
		return // The next start or the next departure continues.
	}
	dp.underWay.Store(false)
	if err = errors.Join(err, dp.forget()); err != nil {
		dp.n.Log.Warn("this node cannot follow its cluster into the other cluster", "address", d.To, "reason", err)
	}
}

// arrive joins the target cluster and restores this node's role as a replica, if it had one. It
// joins through a meeting, the background work of CLUSTER MEET, and then waits up to goesOn for its
// primary to join too.
func (dp *Departures) arrive(ctx context.Context, d departure) error {
	m, err := dp.join.beginMeeting(d.To, false)
	if err != nil {
		return err
	}
	dp.master.Store(&d.Of)
	// Clear the flag, which would pause the meeting and block further departures. While this node
	// waits, another node may join it, or the target cluster may itself be dissolved.
	dp.underWay.Store(false)
	select {
	case <-m.done:
	case <-dp.n.Stop:
		return core.ErrStopping
	}
	come, cancel := context.WithTimeout(ctx, goesOn)
	defer cancel()
	if err = m.err; err == nil && d.Of != "" &&
		!core.Poll(come, func() bool { return dp.n.Map().Nodes[d.Of] != nil || dp.underWay.Load() || dp.n.Stopping() }) {
		err = fmt.Errorf("its primary %s has not joined", d.Of)
	}
	if !dp.underWay.CompareAndSwap(false, true) {
		return errGoesOn
	}
	if dp.master.Store(nil); err != nil || d.Of == "" {
		return err
	}
	if self := dp.n.Map().Nodes[dp.n.ID()]; self != nil && self.Of != "" {
		return nil // The role was already restored.
	}
	return dp.removal.ReplicateNode(ctx, d.Of)
}

// errGoesOn means that the node is leaving the cluster that it has just joined.
var errGoesOn = errors.New("the node is moving to another cluster")
