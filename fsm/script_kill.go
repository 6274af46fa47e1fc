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

// KeepKilled replaces each killed script with its reply, before the batch runs again.
func (u *Unit) KeepKilled() {
	for i := range u.Attempted() {
		if u.Ops[i].Result.Status == Killed {
			u.Ops[i] = Op{Raw: []byte("-" + killedPrefix + "\r\n"), Slot: -1}
		}
	}
}
