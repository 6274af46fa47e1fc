package forward

import (
	"bytes"

	"github.com/quorate/quorate/fsm"
)

// ONCE makes a command or transaction safe to retry: a repeated call gets the stored reply. This
// file handles the case that it wraps a command for all shards, such as FLUSHALL.
//
// A transaction under ONCE is one command, whose effect and reply are stored by one log entry. A
// command for all shards takes several entries, so a retry could repeat a part of it. Such a
// transaction is refused if there are several shards.

// wrappedBroadcast returns a command for all shards that op wraps, or nil. SCRIPT LOAD does not
// count, because the other shards fetch a script when they need it.
func wrappedBroadcast(op *fsm.Op) *fsm.Op {
	if op.Cmd == nil || !fsm.Wraps(op.Cmd) {
		return nil
	}
	inner, _ := op.Wrapped()
	for i := range inner {
		if isBroadcast(&inner[i]) && inner[i].Cmd != scriptLoad {
			return &inner[i]
		}
	}
	return nil
}

// refuseWrapped replies with an error and returns true if the first operation of u wraps a command
// for all shards. shard is the shard of that operation's keys, as groupNumber returns it. In
// cluster mode, such a command concerns only the shard of this node, so it may run there.
func (s *Shards) refuseWrapped(u *fsm.Unit, shard uint32) bool {
	inner := wrappedBroadcast(&u.Ops[0])
	if inner == nil || s.fw.opt.Cluster && shard != several && s.fw.Of(shard).Here() != nil {
		return false
	}
	name := string(bytes.ToLower(inner.Args[0]))
	u.Reply.Error("ERR ONCE cannot run '" + name + "' on several shards, so the " +
		"transaction was discarded: send that command separately, or use MULTI without ONCE")
	return true
}
