package fsm

import (
	"fmt"
	"slices"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/security"
)

// A capture (CHANGES CREATE) records the changes to selected keys in a stream. Clients must not add
// to that stream, or use it to read keys that their ACL rules forbid. Writes to the keys must also
// stop while the outbox, the shard's queue of undelivered changes, is full.
//
// This file refuses commands on account of captures. Permissions are checked here and not in the
// session, because the session's node may not know a capture yet, or may have no replica at all.

// mayRun reports whether a command may use the capture streams among its keys, and otherwise writes
// the error. No check is needed if the shard has no streams, unless a cross-shard transaction is
// running (KeyLoans.step), which may have brought one from another shard.
func (c *frame) mayRun(cmd *Command) bool {
	return c.m.captures.streams == nil && c.m.KeyLoans.step == nil || c.checkStreams(cmd)
}

// readIfAllowed runs a read command, unless mayRun refuses it. Only permissions can forbid a read,
// and c.as is nil if the user may do everything. If the command can estimate its memory needs, it
// may first wait for that memory.
func (c *frame) readIfAllowed(cmd *Command) {
	if c.as == nil || c.mayRun(cmd) {
		var needed int64
		if cmd.HasEstimate() && c.m.room != nil {
			needed = c.m.needs(cmd, c.Args, c.DB, c.m.now)
		}
		if end := c.m.awaitMemory(needed); end != nil {
			defer end()
		}
		cmd.Read(&c.ReadCall)
	}
}

// checkStreams is the slow path of mayRun. It exempts internal commands, and writes that come from
// a slot migration or from another server or region. Scripts, ONCE and FENCE are exempt too,
// because the commands within them are checked one by one.
func (c *frame) checkStreams(cmd *Command) bool {
	m := c.m
	if m.Transfer.bringing || m.streaming || isInternal(cmd) || cmd.RunsScript() || Wraps(cmd) {
		return true
	}
	if !cmd.ArityOK(len(c.Args)) || !m.Captures().namesStream(c.Args[1:]) {
		return true
	}
	refusal, op := "", Op{Cmd: cmd, Args: c.Args, DB: c.DB}
	op.commandUses(seesValue, func(db int, key []byte, use Use) {
		switch def := m.Captures().StreamAt(db, key); {
		case def == nil || refusal != "":
		// Clients may write only to trim the stream or to use consumer groups (Consumes). FENCE
		// ATTACH may not even do that, because the written key would be deleted when the lease
		// ends.
		case use.Writes && (cmd.Capture&call.Consumes == 0 || m.leases.attaching != nil):
			refusal = fmt.Sprintf("ERR %.80q is the stream of a capture: you can only read it, trim it, "+
				"use consumer groups, or remove it with CHANGES DROP", key)
		case cmd.Capture&call.ReadsEntries != 0 && !c.mayReadCapture(def):
			refusal = fmt.Sprintf("NOPERM this user has no permissions to read all keys that capture %.80q records", key)
		}
	})
	if refusal != "" {
		c.Error(refusal)
	}
	return refusal == ""
}

// namesStream reports whether an argument may be the key of a stream. It is faster than finding a
// command's keys. It returns true if streamNames may be incomplete: a cross-shard transaction has
// brought streams, or the list is out of date.
func (c Captures) namesStream(args [][]byte) bool {
	if b := c.m.KeyLoans.step; b != nil && b.hasStreams || len(c.stale) > 0 {
		return true
	}
	for _, arg := range args {
		if slices.Contains(c.streamNames, string(arg)) {
			return true
		}
	}
	return false
}

func (c *frame) mayReadCapture(def *catalog.Capture) bool {
	if c.as == nil {
		return true
	}
	spec := c.m.commands.Find(c.Args)
	if spec != nil && c.m.rulesOf(c.as).ReadsCapture(spec, c.Args, c.DB, def.Name, def.Prefixes) {
		return true
	}
	if c.as.Denied != nil {
		c.as.Denied(security.Key, def.Name)
	}
	return false
}

// backlogRefusal returns the error reply if one of the commands writes a key whose outbox is full,
// and otherwise "".
func (c Captures) backlogRefusal(ops []Op) string {
	for _, sc := range c.all {
		if sc.outbox.Bytes() > knob.CaptureBacklog.Of(MaxBacklog) && c.writesTo(sc, ops) {
			c.m.Stats.CaptureRejections.Add(1)
			return fmt.Sprintf("TRYAGAIN the backlog of capture %.80q is full, nothing was executed: "+
				"check CHANGES LIST, and restore the unavailable shard or drop the capture", sc.Name)
		}
	}
	return ""
}

// congested reports whether backlogRefusal can refuse anything.
func (c *captureState) congested() bool {
	for _, sc := range c.all {
		if sc.outbox.Bytes() > knob.CaptureBacklog.Of(MaxBacklog) {
			return true
		}
	}
	return false
}

func (c Captures) writesTo(sc *shardCapture, ops []Op) (writes bool) {
	c.eachWritten(sc, ops, func([]byte) { writes = true })
	return writes
}

// eachWritten visits the captured keys that the commands declare as written. It skips internal
// commands and LEASE RELEASE, so that a full outbox neither delays nor refuses them.
func (c Captures) eachWritten(sc *shardCapture, ops []Op, visit func(key []byte)) {
	for i := range ops {
		op := &ops[i]
		if op.Cmd == nil || op.Cmd.Write == nil || op.Internal() || nameOf(op.Cmd) == "LEASE RELEASE" {
			continue
		}
		if inner, ok := op.Wrapped(); ok {
			c.eachWritten(sc, inner, visit)
			continue
		}
		op.commandUses(seesValue, func(db int, key []byte, use Use) {
			if use.Writes && sc.Matches(db, key) && c.StreamAt(db, key) == nil {
				visit(key)
			}
		})
	}
}
