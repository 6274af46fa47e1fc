package fsm

import (
	"bytes"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/script"
	"github.com/quorate/quorate/rules"
)

// This file lets scripts call FLUSHALL, FLUSHDB and SWAPDB, which must affect all shards although a
// script runs in only one.
//
// On a server with several shards, the first attempt of a script that changes all keys has no
// effect, and ends with the status NeedsAllShards. The client's node then locks all keys of all
// shards, and runs the script again (lending_all_keys.go).
//
// Below the feature level rules.AllKeysLock, that node instead pauses all shards (allShardsHeld).
// It runs the script in one of them, in a transaction that reports the flushes (see Everywhere),
// and repeats those in the other shards.

const (
	errScriptAllKeys = "This Redis command is not allowed from script on a server with several shards"
	errScriptHold    = "This Redis command needs all shards, and the script has written before"
	scriptNeedsHold  = "This Redis command needs all shards"
)

var (
	everywhereCommand = &Command{Write: onWrite(everywhere), Level: rules.Shards, Forwardable: true, Spec: command.Spec{Name: "#EVERYWHERE", Arity: 1}}
	flushedCommand    = &Command{Read: onRead(flushedEverywhere), Level: rules.Shards, Forwardable: true, Spec: command.Spec{Name: "#FLUSHED", Arity: 1}}
	scriptCommand     = &Command{Read: onRead(scriptText), Level: rules.Shards, Forwardable: true, Spec: command.Spec{Name: "#SCRIPT", Arity: 2}}
)

// Everywhere wraps a script, or a transaction with scripts, so that it may call FLUSHALL and
// FLUSHDB. The reply is an array of OK, the wrapped replies, and a list of the flushes. Each flush
// is an array of the database index and the command's words.
func Everywhere(script Op) Op {
	begin := Op{Cmd: everywhereCommand, Args: [][]byte{[]byte("#everywhere")}, Slot: -1}
	steps := []Op{script}
	if script.Tx != nil {
		steps = script.Tx
	}
	return Op{Tx: append(append([]Op{begin}, steps...), ScriptFlushes()), Slot: script.Slot, Across: script.Across}
}

// ScriptFlushes returns the last step of Everywhere. From rules.BoundedReplies on, it can be sent again
// alone while the shard remains paused.
func ScriptFlushes() Op {
	return Op{Cmd: flushedCommand, Args: [][]byte{[]byte("#flushed")}, Slot: -1}
}

// everywhere implements #everywhere.
func everywhere(c *frame) {
	c.m.allShardsHeld, c.m.scriptFlushes = true, nil
	c.OK()
}

// flushedEverywhere implements #flushed.
func flushedEverywhere(c *frame) {
	all := c.m.scriptFlushes
	c.Array(len(all))
	for _, op := range all {
		c.Array(1 + len(op.Args))
		c.BulkInt(int64(op.DB))
		for _, a := range op.Args {
			c.Bulk(a)
		}
	}
}

// ScriptText returns the operation that replies with the source of a cached script, or null.
func ScriptText(sha []byte) Op {
	return Op{Cmd: scriptCommand, Args: [][]byte{[]byte(scriptCommand.Name), sha}, Slot: -1}
}

// scriptText implements #script sha1.
func scriptText(c *frame) {
	if s := c.m.Scripting.scripts.find(c.Args[1]); s != nil {
		c.BulkString(s.Body)
	} else {
		c.Null()
	}
}

// checkAllKeys is called before each data command of a script, and returns "" if it may run. It
// restricts the commands that concern all keys, if the server has several shards and is not in
// cluster mode, because clients then expect them to cover every shard.
//
// A read such as KEYS needs the other shards' results for the same command. It may run if those
// were logged with the script, or if the script can still be rolled back to request them
// (script_listing.go). A flush or swap needs the lock on all keys, or below rules.AllKeysLock,
// paused shards. If it lacks that, the script ends and requests it. A script that has written and
// cannot be rolled back gets an error instead.
func (h *scriptHost) checkAllKeys(args [][]byte) (refused string) {
	m := h.read.m
	if m.owned == nil || m.slotted || len(h.cmd.Keys) > 0 || h.cmd.Extract != nil || h.cmd.Name == "HELP" || m.owned.All() {
		return ""
	}
	// w collects what the script requests for its next attempt. It is nil if the script cannot be
	// rolled back for that.
	w := h.wanted()
	switch flushes := h.cmd.Reach == ChangesAll && (h.cmd.Name != "SWAPDB" || h.rules().Has(rules.AllKeysLock) && !m.allShardsHeld); {
	case m.KeyLoans.step.everywhere() && h.cmd.Reach != NamedKeys: // All keys are locked.
	case !flushes && (w != nil || m.inTx && m.shardAnswers != nil) && h.cmd.Reach == SeesAll:
		return ""
	case !flushes:
		return errScriptAllKeys
	case h.readOnly && h.write == nil && !h.read.recorded: // It is refused like any write.
	case !m.allShardsHeld && w != nil:
		w.flushes = true
		return script.Abandon
	case !m.allShardsHeld && h.wrote:
		return errScriptHold
	case !m.allShardsHeld:
		h.read.status = NeedsAllShards
		return scriptNeedsHold
	}
	return ""
}

// noteFlush records a command that is about to run, if the other shards must repeat it.
func (h *scriptHost) noteFlush(args [][]byte) {
	m := h.read.m
	if h.write == nil || !m.allShardsHeld || m.slotted || h.cmd.Name != "FLUSHALL" && h.cmd.Name != "FLUSHDB" {
		return
	}
	op := Op{DB: h.db}
	for _, a := range args {
		op.Args = append(op.Args, bytes.Clone(a))
	}
	m.scriptFlushes = append(m.scriptFlushes, op)
}
