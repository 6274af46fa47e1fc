package fsm

import (
	"bytes"

	"github.com/quorate/quorate/fsm/internal/local"
)

// killedPrefix starts the reply of a script that was killed.
const killedPrefix = "ERR Script killed by user with SCRIPT KILL..."

const errScriptDeposed = "TRYAGAIN The script was stopped because the primary of its shard has changed"

// concludeAbort sets the status of a script outside the log, if it was aborted. A kill is final, even if
// the script has lacked keys. Its reply starts at mark. wantedBefore is true if an earlier command of the
// same transaction lacked keys: then the transaction must still be repeated.
func concludeAbort(s *local.Script, c *frame, mark int, wantedBefore bool) {
	if s.Logged || !s.Stop.Load() {
		return
	}
	if d := c.m.Scripting.dryRun; d != nil {
		d.killed = true
	}
	if wantedBefore {
		return
	}
	reply := killedPrefix
	if c.wanted, c.status = nil, Killed; s.Deposed.Load() {
		reply, c.status = errScriptDeposed, Skipped
	}
	// The script may have ended before it saw the kill, with a result that lacks keys.
	if mark <= len(c.Buf) && !bytes.HasPrefix(c.Buf[mark:], []byte("-"+reply)) {
		c.Buf = c.Buf[:mark]
		c.Error(reply)
	}
}

// killedReply is the reply of a killed script if its batch runs again. A read, a forwarded batch and a
// log entry each check Op.killed, which outlasts the result of an attempt.
var killedReply = []byte("-" + killedPrefix + "\r\n")

// DropKilled replaces each killed script with its reply, so that the batch can be logged.
func (u *Unit) DropKilled() { dropKilled(u.Ops) }

func dropKilled(ops []Op) {
	for i := range ops {
		if op := &ops[i]; op.killed {
			*op = Op{Raw: killedReply, Slot: -1}
		} else if op.Tx != nil {
			dropKilled(op.Tx)
		}
	}
}
