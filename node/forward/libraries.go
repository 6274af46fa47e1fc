package forward

import (
	"bytes"
	"context"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/retry"
)

// All groups of a server have the same function libraries. A change is made at the first group, and then at the others, while they run
// nothing else. If the node that does that dies in between, the leaders of the others notice that its hold ended without a word, and take
// the libraries of the first group. So does each new leader, who may have been the one that wasn't reached.

var (
	functionDump    = fsm.CommandOf("FUNCTION DUMP")
	functionRestore = fsm.CommandOf("FUNCTION RESTORE")
)

// followLibraries has this node, if it leads the group, see to the group's libraries.
func (f *Group) followLibraries() {
	if f.id == First || f.fw.opt.Cluster || !f.fw.n.Map().Sharded() {
		return
	}
	// Owned by Node. It ends when the libraries are the same, another node leads, or after some attempts.
	f.fw.n.Spawn(func() {
		for range libraryAttempts {
			if f.sameLibraries(nil) || f.Here() == nil {
				return
			}
			if h, err := f.fw.shards.hold(); err == nil {
				same := f.sameLibraries(h)
				if h.letGo(); same {
					return
				}
			}
			if !retry.SleepOrStop(context.Background(), f.fw.n.Stopping(), libraryAgain) {
				return
			}
		}
	})
}

const (
	libraryAttempts = 20
	libraryAgain    = time.Second
)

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
