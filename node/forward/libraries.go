package forward

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/retry"
)

// All shards of a server have the same function libraries. A change is made in the first shard and
// then in the others, while all are paused. It can miss a shard, which may refuse writes or lose its
// primary, and the node that makes the change may die. So each other primary compares its libraries
// with those of the first shard, and copies them if they differ: when it begins to lead, after a
// pause that has touched functions, and after one that was abandoned.

var (
	functionDump    = fsm.CommandOf("FUNCTION DUMP")
	functionRestore = fsm.CommandOf("FUNCTION RESTORE")
)

// followLibraries makes the shard's libraries equal to those of the first, if this node leads it.
func (f *Group) followLibraries() {
	if f.id == First || f.fw.opt.Cluster || !f.fw.n.Map().Sharded() || f.libraryChecks.Add(1) > 1 {
		return
	}
	// Owned by Node. It ends when the libraries are the same, or another node leads.
	f.fw.n.Spawn(func() {
		for pause := (retry.Backoff{Min: time.Second, Max: longestLibraryPause}); ; {
			requested := f.libraryChecks.Load()
			if (f.copyLibraries() || !f.subscribers.leads.Load()) && f.libraryChecks.CompareAndSwap(requested, 0) {
				return
			}
			if !retry.SleepOrStop(context.Background(), f.fw.n.Stopping(), pause.Next()) {
				return
			}
		}
	})
}

// longestLibraryPause limits the backoff. Each attempt to copy pauses all shards for a moment.
const longestLibraryPause = 16 * time.Second

// copyLibraries reports whether the libraries are the same, after copying them if necessary.
func (f *Group) copyLibraries() bool {
	if same := f.sameLibraries(nil); same || f.Here() == nil {
		return same
	}
	h, err := f.fw.shards.hold()
	if err != nil {
		return false
	}
	defer h.letGo()
	return f.sameLibraries(h)
}

// noteLibraries records that a batch which belongs to a pause may change the libraries.
func (f *Group) noteLibraries(u *fsm.Unit) {
	changes := func(op fsm.Op) bool {
		return op.Writes() && len(op.Args) > 0 && bytes.EqualFold(op.Args[0], []byte("FUNCTION"))
	}
	if u.Held != 0 && slices.ContainsFunc(u.Ops, func(op fsm.Op) bool { return changes(op) || slices.ContainsFunc(op.Tx, changes) }) {
		f.holding.functions.Store(true)
	}
}

// sameLibraries reports whether the group has the libraries of the first one. With a hold it gets them.
func (f *Group) sameLibraries(h *hold) bool {
	e := &allGroups{s: f.fw.shards, u: &fsm.Unit{Reply: newReply(3)}, hold: h}
	dump := fsm.Op{Cmd: functionDump, Args: [][]byte{[]byte("FUNCTION"), []byte("DUMP")}, Slot: -1}
	both, err := e.each([]*Group{f.fw.first, f}, dump)
	if err != nil || both[0][0] != '$' || both[1][0] != '$' {
		return false
	}
	if bytes.Equal(both[0], both[1]) {
		return true
	}
	if h == nil {
		return false
	}
	restore := fsm.Op{Cmd: functionRestore, Args: [][]byte{[]byte("FUNCTION"), []byte("RESTORE"), bulk(both[0]), []byte("FLUSH")}, Slot: -1}
	reply, err := e.do(f, restore)
	return err == nil && reply[0] == '+'
}
