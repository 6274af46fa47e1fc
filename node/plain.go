package node

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/slots"
)

// plainGroup is the number of the group that plain mode begins with, mostly the only one.
const plainGroup = slots.FirstGroup

// openPlain starts the one group of plain mode: a single voter that elects
// itself. Nothing listens for other nodes.
func (n *Node) openPlain() error {
	return n.openGroup(plainGroup, 1, []raft.Server{{Suffrage: raft.Voter, ID: raft.ServerID(n.ID()), Address: plainAddr}})
}

// awaitPlain waits until the group has applied its log and serves: only then is there a
// complete state. Thresholds that were changed meanwhile are put in force.
func (n *Node) awaitPlain() {
	g := n.Groups()[plainGroup]
	for g.Serving() == 0 {
		g.Startup.Replaying() // has Loading show the log
		select {
		case <-n.core.stop:
			return
		case <-time.After(2 * time.Millisecond):
		}
	}
	n.Files.countLoaded(g)
	if err := n.core.noteLevel(n.HighestLevel()); err != nil {
		n.core.log.Warn("cannot raise the feature level", "error", err)
	}
	if err := n.bringUpToDate(g, plainGroup); err != nil {
		n.core.log.Warn("encoding thresholds that were changed during loading are not in effect", "error", err)
	}
}

// plainAddr is the address of the one replica, which nobody dials.
const plainAddr = "plain"

// Loaded returns what the RDB file had that the node began with, or else what its snapshot
// and its log have made of it, in plain mode. It is complete once the node doesn't load any more.
func (n *Node) Loaded() fsm.Loaded { return n.Files.began() }
