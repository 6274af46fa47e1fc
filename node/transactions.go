package node

import (
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/lending"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// This file connects the node to package lending, which runs commands, transactions and scripts
// whose keys are in several shards.

// transactions adapts Node to lending.Node, for cross-shard transactions.
type transactions struct{ *Node }

func newLending(n *Node) *lending.Coordinator {
	o := n.sharedOptions()
	if n.core.Options.OnEvent != nil { // Cross-shard reads cause keymiss events.
		o.Machine.Listening = n.core.Options.Listening
		o.Machine.Events = func(class byte, event string, db int, key []byte) {
			if n.core.Options.WantsEvent(class) {
				n.core.Options.OnEvent(class, event, db, key)
			}
		}
	}
	o.Machine.CaptureAt = n.Captures.StreamAt
	o.Machine.ScriptLog = n.core.LogScript
	o.Machine.Micros = func() int64 { return time.Now().UnixMicro() }
	n.deliverMessages(0, &o)
	return lending.New(transactions{n}, lending.Options{Machine: o.Machine, Logger: n.core.Log.Named("lending"),
		RetriesEnded: func() bool { return n.Forwarder.RetriesEnded() }, ReserveAt: n.core.ReserveAt})
}

// Mux implements lending.Node.
func (t transactions) Mux() *peer.Mux { return t.core.Mux }

// Led implements lending.Node.
func (t transactions) Led(group uint32) lending.Group {
	if g := t.Groups()[group]; g != nil && g.Serving() != 0 {
		return g
	}
	return nil
}

// Leader implements lending.Node.
func (t transactions) Leader(group uint32) *slots.Node { return forwarding(t).Leader(group) }

// Shard implements lending.Node.
func (t transactions) Shard(group uint32) lending.Shard { return shardOf{t.Node, group} }

// Subscribe implements lending.Node.
func (t transactions) Subscribe(group uint32) error { return t.Forwarder.Of(group).Subscribe() }

// Watched implements lending.Node.
func (t transactions) Watched(w *fsm.Watch) (parts []lending.WatchedPart) {
	for _, p := range t.Forwarder.Watched(w) {
		parts = append(parts, lending.WatchedPart(p))
	}
	return parts
}

// HeldWatch implements lending.Node.
func (t transactions) HeldWatch(node string, number uint64) *fsm.Watch {
	return t.Forwarder.HeldWatch(node, number)
}

// Spawn implements lending.Node.
func (t transactions) Spawn(run func()) bool { return t.core.Spawn(run) }

// Stopping implements lending.Node.
func (t transactions) Stopping() <-chan struct{} { return t.core.Stop }

// shardOf implements lending.Shard by forwarding batches to the shard's primary.
type shardOf struct {
	n     *Node
	group uint32
}

// Do implements lending.Shard.
func (s shardOf) Do(u *fsm.Unit) error { return s.n.Forwarder.DoAt(s.group, u) }

// Replica returns this node's replica of the shard, or nil.
func (s shardOf) Replica() *store.Group { return s.n.Groups()[s.group] }

// CatchUp waits until that replica has applied all acknowledged writes.
func (s shardOf) CatchUp() error { return s.n.Forwarder.Of(s.group).CatchUp() }

// sharedOptions returns the options common to all shards, for state machines that belong to none.
func (n *Node) sharedOptions() store.GroupOptions {
	o := store.GroupOptions{Machine: fsm.Options{Databases: n.core.Options.Databases}}
	if n.core.Options.Group != nil {
		n.core.Options.Group(&o)
	}
	return o
}
