package fsm

import (
	"bytes"

	"github.com/quorate/quorate/fsm/internal/local"
)

// killedPrefix starts the reply of a script that was killed.
const killedPrefix = "ERR Script killed by user with SCRIPT KILL..."

// forgetKeysIfKilled makes a kill final for a script that used keys of other shards, which would
// otherwise be run again with those keys. Its reply starts at mark. wantedBefore is true if an
// earlier command of the same transaction lacked keys: then the transaction must still be repeated.
func forgetKeysIfKilled(s *local.Script, c *frame, mark int, wantedBefore bool) {
	if d := c.m.Scripting.dryRun; d != nil && s.Stop.Load() {
		d.killed = true
	}
	if wantedBefore || !c.wanted.any() && c.m.scratch == nil || !s.Stop.Load() {
		return
	}
	c.wanted, c.status = nil, Killed
	// The script may have ended before it saw the kill. Its result lacks keys and must not be sent.
	if mark <= len(c.Buf) && !bytes.HasPrefix(c.Buf[mark:], []byte("-"+killedPrefix)) {
		c.Buf = c.Buf[:mark]
		c.Error(killedPrefix)
	}
}
