package node

import (
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/lending"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// transactions is the node as package lending sees it, which runs commands with keys of several groups.
type transactions struct{ *Node }

func newLending(n *Node) *lending.Coordinator {
	o := n.sharedOptions()
	if n.core.opt.OnEvent != nil { // reads over several groups cause keymiss events
		o.Machine.Listening = n.core.opt.Listening
		o.Machine.Events = func(class byte, event string, db int, key []byte) {
			if n.core.opt.WantsEvent(class) {
				n.core.opt.OnEvent(class, event, db, key)
			}
		}
	}
	o.Machine.ScriptLog = n.core.logScript
	o.Machine.Micros = func() int64 { return time.Now().UnixMicro() }
	n.deliverMessages(0, &o)
	return lending.New(transactions{n}, lending.Options{Machine: o.Machine, Logger: n.core.log.Named("lending")})
}

// Mux implements lending.Node.
func (t transactions) Mux() *peer.Mux { return t.core.mux }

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
func (t transactions) Spawn(run func()) bool { return t.core.spawn(run) }

// Stopping implements lending.Node.
func (t transactions) Stopping() <-chan struct{} { return t.core.stop }

// shardOf is a group as sessions use it.
type shardOf struct {
	n     *Node
	group uint32
}

// Do implements lending.Shard.
func (s shardOf) Do(u *fsm.Unit) error { return s.n.Forwarder.DoAt(s.group, u) }

// sharedOptions returns what the options of all groups have in common, for machines outside them.
func (n *Node) sharedOptions() store.GroupOptions {
	o := store.GroupOptions{Machine: fsm.Options{Databases: n.core.opt.Databases}}
	if n.core.opt.Group != nil {
		n.core.opt.Group(&o)
	}
	return o
}

// logScript writes a message of redis.log, or a warning about a script, to the node's log.
func (c *core) logScript(level int, text string) {
	levels := [...]hclog.Level{hclog.Trace, hclog.Debug, hclog.Info, hclog.Warn}
	c.log.Log(levels[level], "script", "message", hclog.Quote(text))
}
