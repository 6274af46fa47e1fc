package forward

import (
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/store"
)

// Standalone is the only shard of a plain server that has no peers, as its sessions use it.
//
// A session can keep it for any length of time, such as while its client is blocked or does not
// read. The server may gain shards meanwhile, so each batch checks whether it must go to [Shards].
// Using Shards from the start would make every single node pay for routing that it does not need.
type Standalone struct {
	*store.Group
	shards router
}

// router is what a Standalone needs from the Forwarder. Sessions returns nil as long as the server
// has only one node.
type router interface {
	Sessions() *Shards
	doUnsharded(g *store.Group, u *fsm.Unit, do func(*store.Group, *fsm.Unit) error) error
}

// doUnsharded runs a batch at g, marked as routed for a single shard. If the server has gained
// shards since the caller checked, g skips the batch instead of running it on a part of the data.
func (fw *Forwarder) doUnsharded(g *store.Group, u *fsm.Unit, do func(*store.Group, *fsm.Unit) error) error {
	return fw.shards.unsharded(u, func(_ *Group, u *fsm.Unit) error { return do(g, u) })
}

// Standalone returns the sessions' view of g. It is the same for as long as g is.
func (fw *Forwarder) Standalone(g *store.Group) *Standalone {
	for {
		old := fw.standalone.Load()
		if old != nil && old.Group == g {
			return old
		}
		fw.standalone.CompareAndSwap(old, &Standalone{g, fw})
	}
}

// Do implements transport.Group.
func (a *Standalone) Do(u *fsm.Unit) error {
	if s := a.shards.Sessions(); s != nil {
		return s.Do(u)
	}
	return a.shards.doUnsharded(a.Group, u, (*store.Group).Do)
}

// DoStale implements transport.Group.
func (a *Standalone) DoStale(u *fsm.Unit) error {
	if s := a.shards.Sessions(); s != nil {
		return s.DoStale(u)
	}
	return a.shards.doUnsharded(a.Group, u, (*store.Group).DoStale)
}

// Acked implements transport.Group.
func (a *Standalone) Acked(position uint64) int {
	if s := a.shards.Sessions(); s != nil {
		return s.Acked(position)
	}
	return a.Group.Acked(position)
}

// OutlivesLeader implements transport.Group.
func (a *Standalone) OutlivesLeader() bool { return a.shards.Sessions() != nil }
