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

// How a node leaves its cluster, which has no keys, for another one: see merge.go.

// departureFile has the departure that a node is about to make.
const departureFile = "departure.json"

// departure is how a node leaves a cluster for another one.
type departure struct {
	Cluster string        `json:"cluster"` // that it leaves
	To      string        `json:"to"`      // where a node of the other one listens for nodes
	Slots   []slots.Range `json:"slots"`   // that it brings along
	Of      string        `json:"of"`      // the node whose replica it is, which comes, too; "": none
}

// Departures has this node leave its cluster for another one.
type Departures struct {
	n       core.MapWriter
	join    departuresJoin
	removal departuresRemoval

	underWay atomic.Bool
	master   atomic.Pointer[string] // the node whose replica this one is to be when that one has come; "": none
}

// The methods of other parts that departures calls.
type (
	departuresJoin interface {
		beginMeeting(addr string, noted bool) (*meeting, error)
	}
	departuresRemoval interface {
		leaveWith(ctx context.Context, own []slots.Range) error
		ReplicateNode(ctx context.Context, id string) error
	}
)

// NewDepartures returns the departures of a node.
func NewDepartures(n core.MapWriter, join departuresJoin,
	removal departuresRemoval) Departures {
	return Departures{n: n, join: join, removal: removal}
}

// RegisterServices registers this part's handlers on the peer port.
func (dp *Departures) RegisterServices() {
	if dp.n.ClusterMode() {
		dp.n.Mux.Handle(core.SvcDepart, dp.serve)
	}
}

// serve implements svcDepart.
func (dp *Departures) serve(_ context.Context, _ string, req []byte) ([]byte, error) {
	var d departure
	if err := json.Unmarshal(req, &d); err != nil {
		return nil, err
	}
	if !dp.underWay.CompareAndSwap(false, true) {
		return nil, nil // it is under way
	}
	m := dp.n.Map()
	self := m.Nodes[dp.n.ID()]
	if self == nil || m.Cluster != d.Cluster {
		dp.underWay.Store(false)
		return nil, errOther
	}
	if d.Of = self.Of; d.Of == "" {
		if of := dp.master.Load(); of != nil {
			d.Of = *of // it waits for that one still
		}
	}
	if d.Slots = nil; m.Claimed {
		d.Slots = slots.RangesWhere(func(slot int) bool { g := m.Serving(slot); return g != nil && g.Preferred == self.ID })
	}
	text, err := json.Marshal(d)
	if err == nil {
		err = datadir.WriteFile(filepath.Join(dp.n.Options.Dir, departureFile), text)
	}
	// Owned by Node. Ends when the node belongs to the others, or with n.stop; Close waits.
	if err != nil || !dp.n.Spawn(func() { dp.depart(d) }) {
		dp.underWay.Store(false)
		return nil, errors.Join(err, dp.forget())
	}
	return nil, nil
}

// FinishDeparture goes on with what a crash has interrupted.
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
		_ = dp.forget() // it is of no use
		return
	}
	dp.underWay.Store(true)
	dp.depart(d)
}

// forget deletes the note of a departure that is over.
func (dp *Departures) forget() error {
	if err := os.Remove(filepath.Join(dp.n.Options.Dir, departureFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// depart has this node leave its cluster and belong to another one.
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
		return // the next start goes on, or another departure
	}
	dp.underWay.Store(false)
	if err = errors.Join(err, dp.forget()); err != nil {
		dp.n.Log.Warn("this node cannot follow its cluster into the other cluster", "address", d.To, "reason", err)
	}
}

// arrive has this node, which is alone, join the others, and be a replica there as before.
func (dp *Departures) arrive(ctx context.Context, d departure) error {
	m, err := dp.join.beginMeeting(d.To, false)
	if err != nil {
		return err
	}
	select {
	case <-m.done:
	case <-dp.n.Stop:
		return core.ErrStopping
	}
	if m.err != nil || d.Of == "" {
		return m.err
	}
	dp.master.Store(&d.Of)
	dp.underWay.Store(false) // the cluster that it has joined may go on to another one, before its master comes
	come, cancel := context.WithTimeout(ctx, goesOn)
	defer cancel()
	if !core.Poll(come, func() bool { return dp.n.Map().Nodes[d.Of] != nil || dp.underWay.Load() || dp.n.Stopping() }) {
		dp.master.Store(nil)
		return fmt.Errorf("its primary %s has not joined", d.Of)
	}
	if !dp.underWay.CompareAndSwap(false, true) {
		return errGoesOn
	}
	dp.master.Store(nil)
	if self := dp.n.Map().Nodes[dp.n.ID()]; self != nil && self.Of != "" {
		return nil // somebody has made it one already
	}
	return dp.removal.ReplicateNode(ctx, d.Of)
}

// errGoesOn says that a node leaves the cluster again that it has just joined.
var errGoesOn = errors.New("the node is moving to another cluster")
