package fsm

import (
	"strings"

	"github.com/quorate/quorate/command"
)

// WriteRefusal is why writes are refused while reads are not. What it depends on is known to
// the leader only, so it says it in the entry, as a line in front of the commands
// (compare #maxmemory in evict.go).
//
// Source: processCommand, scriptPrepareForRun and scriptCall of Redis 7.0.
type WriteRefusal uint8

// The refusals, the one that counts first.
const (
	NoRefusal   WriteRefusal = iota
	NotSaved                 // stop-writes-on-bgsave-error: the last RDB file couldn't be written
	FewReplicas              // min-replicas-to-write: too few other replicas answer
	Follows                  // the state follows another server (following.go); the state itself says so, and no entry
	Elsewhere                // another region is the home (region.go); likewise
)

var refusals = [...]struct{ line, reply, script string }{
	NotSaved:    {"#notsaved", errNotSaved, errScriptNotSaved},
	FewReplicas: {"#fewreplicas", errNoReplicas, errNoReplicas},
	Follows:     {reply: errFollows, script: errScriptFollows},
	Elsewhere:   {reply: errOtherHome, script: errOtherHome},
}

const errOtherHome = "TRYAGAIN Another region has become the home, nothing was executed"

// Step returns the step that has writes refused in the rest of its entry.
func (b WriteRefusal) Step() Op {
	return Op{Cmd: writeNamed(strings.ToUpper(refusals[b].line)), Slot: -1, Args: [][]byte{[]byte(refusals[b].line)}}
}

// Reply returns the text of the error that a write gets, "" with NoRefusal.
func (b WriteRefusal) Reply() string { return refusals[b].reply }

func (b WriteRefusal) status() Status {
	if b == Elsewhere {
		return WrongRegion
	}
	return Refused
}

// refusal returns the error reply and the status if the shard's state keeps a command or transaction
// from running.
func (m *Machine) refusal(op *Op) (string, Status) {
	tx, prefix := op.Tx != nil, ""
	if tx {
		prefix = errExecRefused
	}
	switch {
	case m.deny > 0 && m.lacksMemory(op):
		return prefix + errOOM, Refused
	case m.writeRefusal != NoRefusal && (anyWrites(op.Tx) || m.refusesWrite(op)):
		return prefix + m.writeRefusal.replyTo(op), m.writeRefusal.status()
	case m.region.state.Merges() && (Region{m}).refuses(op):
		return prefix + errOtherHome, WrongRegion
	case !m.captures.congested():
		return "", Answered
	case tx:
		return m.Captures().backlogRefusal(op.Tx), Refused
	}
	return m.Captures().backlogRefusal([]Op{*op}), Refused
}

func (m *Machine) lacksMemory(op *Op) bool {
	if op.Tx != nil {
		return m.refusesTx(op.Tx)
	}
	// Other replicas run a cross-shard command as a transaction, and must make the same decision.
	return m.refuses(op) || op.Borrowed != nil && m.refusesTx([]Op{*op})
}

// replyTo returns the text of the error that a step gets. A replica of Redis names scripts that might write.
func (b WriteRefusal) replyTo(op *Op) string {
	if b == Follows && op.Cmd != nil && op.Cmd.RunsScript() {
		return refusals[b].script
	}
	return refusals[b].reply
}

// replyInTx is what a script in a transaction gets that might write.
func (b WriteRefusal) replyInTx() string { return refusals[b].script }

// refuseWrites returns the handler of a refusal's line.
func refuseWrites(b WriteRefusal) func(*frame) {
	return func(c *frame) { c.m.writeRefusal = b }
}

// refusesWrite reports whether a step is a write, or runs a script whose flags
// don't say that it isn't. Of a script without flags the writes are refused one
// by one, until the first that is done: see scriptHost.Call.
func (m *Machine) refusesWrite(op *Op) bool {
	if op.Cmd == nil {
		return false
	}
	a, _ := m.Scripting.ScriptAccess(op.Cmd, op.Args)
	return a == command.AccessWrites
}

// anyWrites reports whether a transaction has a write. What its scripts do is looked at when each runs. Sessions have
// refused what Redis refuses as a whole.
func anyWrites(tx []Op) bool {
	for i := range tx {
		if tx[i].Cmd != nil && tx[i].Cmd.Access() == command.AccessWrites {
			return true
		}
	}
	return false
}
