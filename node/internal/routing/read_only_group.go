package routing

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
)

// replicaReads implements the write-related methods of transport.Group for a read-only replica. The
// leader makes these decisions, and nothing blocks here.
type replicaReads struct{}

func (replicaReads) WriteRefusal() fsm.WriteRefusal          { return fsm.NoRefusal }
func (replicaReads) OutOfMemory() bool                       { return false }
func (replicaReads) Short() bool                             { return false }
func (replicaReads) MakeRoom()                               {}
func (replicaReads) WorthTrying(*fsm.Command, [][]byte) bool { return false }
func (replicaReads) OutlivesLeader() bool                    { return false }
func (replicaReads) ScriptAccess(c *fsm.Command, _ [][]byte) (command.Access, bool) {
	return c.Access(), false
}
