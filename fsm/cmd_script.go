package fsm

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/internal/local"
	"github.com/quorate/quorate/fsm/script"
	"github.com/quorate/quorate/fsm/shebang"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

const scriptComplexity = "Depends on the script that is executed."

// scriptKeys is the key specification of the commands that run scripts.
func scriptKeys(flags command.KeyFlags, notes string) []command.KeySpec {
	return []command.KeySpec{{Flags: flags, Notes: notes, Pos: 2, NumKeys: true, FirstKey: 1, Step: 1}}
}

const (
	evalFlags   = command.NoScript | command.Stale | command.SkipMonitor | command.NoMandatoryKeys | command.MovableKeys
	evalRW      = command.KeyRW | command.KeyAccess | command.KeyUpdate
	evalRO      = command.KeyRO | command.KeyAccess
	evalNotesRW = "What the script does with the keys isn't known: anything is possible."
	evalNotesRO = "What the script does with the keys isn't known: any read is possible."
)

// scriptCommands are EVAL and its variants, and SCRIPT.
//
// EVAL and EVALSHA run on every replica from the log, unless a first attempt has
// shown that the script only reads (script_try.go).
// The read-only variants run on the read path, where nothing can be kept: a
// script that EVAL_RO brings is not added to the cache (SCRIPT LOAD does that).
var scriptCommands = []*Command{
	{Write: onWrite(eval), Script: call.ScriptBody, Spec: command.Spec{
		Name: "EVAL", Arity: -3, Flags: evalFlags | command.MayReplicate, ACL: command.Scripting, Keys: scriptKeys(evalRW, evalNotesRW),
		Group: "scripting", Since: "2.6.0", Complexity: scriptComplexity,
		Syntax:  "script numkeys [key ...] [arg ...]",
		Summary: "Runs a Lua script.",
		Differs: "Each script or function has a limit on execution steps and on memory. " +
			"Memory that commands such as `SETBIT` allocate counts toward the limit.\n" +
			"A script runs with the permissions that its user had when it was sent.\n" +
			"`server.SERVER_NAME` is `redis`.\n" +
			"[Lua](lua.md) lists the limits, and differences such as the order of `pairs`.",
	}},
	{Read: onRead(evalReadOnly), Spec: command.Spec{
		Name: "EVAL_RO", Arity: -3, Flags: evalFlags | command.ReadOnly, ACL: command.Scripting, Keys: scriptKeys(evalRO, evalNotesRO),
		Group: "scripting", Since: "7.0.0", Complexity: scriptComplexity,
		Syntax:  "script numkeys [key ...] [arg ...]",
		Summary: "Runs a read-only Lua script.",
		Differs: "The script is not added to the script cache.",
	}},
	{Write: onWrite(evalsha), Script: call.ScriptDigest, Spec: command.Spec{
		Name: "EVALSHA", Arity: -3, Flags: evalFlags | command.MayReplicate, ACL: command.Scripting, Keys: scriptKeys(evalRW, ""),
		Group: "scripting", Since: "2.6.0", Complexity: scriptComplexity,
		Syntax:  "sha1 numkeys [key ...] [arg ...]",
		Summary: "Runs a cached Lua script.",
	}},
	{Read: onRead(evalshaRO), Bound: true, Spec: command.Spec{
		Name: "EVALSHA_RO", Arity: -3, Flags: evalFlags | command.ReadOnly, ACL: command.Scripting, Keys: scriptKeys(evalRO, ""),
		Group: "scripting", Since: "7.0.0", Complexity: scriptComplexity,
		Syntax:  "sha1 numkeys [key ...] [arg ...]",
		Summary: "Runs a cached read-only Lua script.",
	}},
	scriptContainer,
}

const errNoScript = "NOSCRIPT No matching script. Please use EVAL."

// eval implements EVAL script numkeys [key ...] [arg ...].
//
// Source: Redis 7.0 docs for EVAL.
func eval(c *frame) {
	nkeys, ok := scriptNumKeys(&c.Request)
	if !ok {
		return
	}
	s, known := c.scriptOf(c.Args[1], c.Rules(), c.m.Scripting.dryRun == nil)
	if s == nil {
		return
	}
	if !known {
		c.m.Scripting.remember(s) // where there is no room, it runs all the same
	}
	c.runScript(s, nkeys)
}

// evalsha implements EVALSHA sha1 numkeys [key ...] [arg ...].
func evalsha(c *frame) {
	if s, nkeys, ok := c.cachedScript(); ok {
		c.runScript(s, nkeys)
	} else if m := c.m; m.owned != nil && !m.owned.All() && m.Scripting.scripts.find(c.Args[1]) == nil {
		// Another shard may have the script.
		m.KeyLoans.step.stopPipeline()
		if !m.inTx {
			m.ordering.stop(StopOnRetry)
		}
	}
}

// evalReadOnly implements EVAL_RO script numkeys [key ...] [arg ...].
func evalReadOnly(c *frame) {
	nkeys, ok := scriptNumKeys(&c.Request)
	if !ok {
		return
	}
	if s, _ := c.scriptOf(c.Args[1], c.m.level, c.recorded); s != nil {
		c.readScript(s, nkeys)
	}
}

// scriptOf returns a script by its text, and whether it is cached. If it does not compile at the
// given level, scriptOf writes the error and returns nil. For logged, see compileIfAffordable.
func (c *frame) scriptOf(body []byte, level rules.Level, logged bool) (s *script.Script, known bool) {
	s = c.m.Scripting.scripts.byBody[string(body)]
	if s == nil && c.attempt != nil {
		s = c.attempt.loads.byBody[string(body)] // it will be cached
	}
	if s == nil && c.stale {
		s = c.m.brought.withBody(body)
	}
	var err error
	if known = s != nil; known {
		err = s.Compile(level)
	} else if s, err = script.New(string(body)); err == nil {
		err = c.m.compileIfAffordable(s.CompileBytes, logged, func() error { return s.Compile(level) })
	}
	if err != nil {
		c.Error(err.Error())
		return nil, false
	}
	return s, known
}

// evalshaRO implements EVALSHA_RO sha1 numkeys [key ...] [arg ...].
func evalshaRO(c *frame) {
	if s, nkeys, ok := c.cachedScript(); ok {
		c.readScript(s, nkeys)
	}
}

// cachedScript finds the script and the number of keys of EVALSHA, or writes
// the error.
func (c *frame) cachedScript() (*script.Script, int, bool) {
	if len(c.Args[1]) != 40 {
		c.Error(errNoScript)
		return nil, 0, false
	}
	nkeys, ok := scriptNumKeys(&c.Request)
	if !ok {
		return nil, 0, false
	}
	s := c.findScript(c.Args[1])
	if s == nil {
		c.decline(NeedsScript, errNoScript)
		return nil, 0, false
	}
	return s, nkeys, true
}

// findScript returns a script by its SHA1 in any case, or nil: one that is cached, or
// that a step in front of this one brings, which isn't in the log yet.
func (c *frame) findScript(sha []byte) *script.Script {
	s := c.m.Scripting.scripts.find(sha)
	if s == nil && c.attempt != nil {
		s = c.attempt.loads.find(sha)
	}
	if s == nil && c.stale {
		s = c.m.brought.find(sha)
	}
	return s
}

// scriptNumKeys reads the number of keys, or writes the error.
func scriptNumKeys(c *Request) (int, bool) {
	n, ok := c.IntArg(2)
	switch {
	case !ok:
		return 0, false
	case n > int64(len(c.Args)-3):
		c.Error(call.ErrNumKeysArgs)
		return 0, false
	case n < 0:
		c.Error("ERR Number of keys can't be negative")
		return 0, false
	}
	return int(n), true
}

// checkFlags writes an error if a script's flags don't let it run.
func (c *frame) checkFlags(f shebang.Flags, readOnly bool) bool {
	if f.Has(shebang.Compat) {
		return true
	}
	if f.Has(shebang.NoCluster) && c.m.slotted {
		c.Error("ERR Can not run script on cluster, 'no-cluster' flag is set.")
		return false
	}
	if readOnly && !f.Has(shebang.NoWrites) {
		c.Error("ERR Can not execute a script with write flag using *_ro command.")
		return false
	}
	return true
}

// host returns what a script of the given flags runs on.
func (c *frame) host(f shebang.Flags, nkeys int, readOnly bool) *scriptHost {
	h := c.m.Scripting.hosts.take()
	h.read, h.db, h.slot = c, c.DB, -1
	h.readOnly = readOnly || !f.Has(shebang.Compat) && f.Has(shebang.NoWrites)
	h.crossSlot = f.Has(shebang.Compat) || f.Has(shebang.AllowCrossSlot)
	if nkeys > 0 {
		h.slot = int(hashslot.Of(c.Args[3]))
	}
	return h
}

// writeHost is host for a script from the log.
func (c *frame) writeHost(f shebang.Flags, nkeys int) *scriptHost {
	h := c.host(f, nkeys, false)
	h.write = c
	h.full = !f.Has(shebang.AllowOOM) && c.m.Full()
	return h
}

func (c *frame) scriptCall(h *scriptHost, nkeys int) *script.Call {
	seed := c.Random.Uint64()
	if c.m.Scripting.verbatim() {
		seed = verbatimSeed
	}
	h.script = script.Call{Host: h, Keys: c.Args[3 : 3+nkeys], Args: c.Args[3+nkeys:], Seed: seed}
	h.give(&h.script)
	return &h.script
}

// runScript runs a script from the log.
func (c *frame) runScript(s *script.Script, nkeys int) {
	if !c.checkFlags(s.Flags, false) {
		return
	}
	h := c.writeHost(s.Flags, nkeys)
	defer h.free()
	run := &local.Script{Command: c.Args, Logged: true}
	defer c.enter(run)()
	mark := c.Mark()
	c.m.interp.Run(s, c.scriptCall(h, nkeys), c.Writer)
	h.conclude(mark)
	s.Wrote.Store(h.wrote)
}

// readScript runs a script that may only read.
func (c *frame) readScript(s *script.Script, nkeys int) {
	if !c.checkFlags(s.Flags, true) {
		return
	}
	c.runRead(c.scriptCall(c.host(s.Flags, nkeys, true), nkeys), &local.Script{Command: c.Args}, func(call *script.Call) bool {
		return c.m.interp.Run(s, call, c.Writer)
	})
}

// runRead runs a read-only script or function. It can be killed unless it is inside ONCE.
func (c *frame) runRead(call *script.Call, s *local.Script, run func(*script.Call) bool) (finished bool) {
	h := call.Host.(*scriptHost)
	defer h.free()
	if s.Logged = call.Logged; !call.Logged && c.m.Scripting.dryRun == nil && c.m.admitScript(&c.m.running.Reads) {
		defer c.m.running.Reads.Leave()
	}
	defer c.enter(s)()
	if !call.Logged {
		if call.Stop = &s.Stop; c.m.receipt != nil { // SCRIPT KILL may have stopped it at the primary.
			call.Stop = &c.m.receipt.answered
		}
		defer c.m.Scripting.inTurn(call, s)()
	}
	mark := c.Mark()
	wanted := c.wanted.any()
	finished = run(call)
	concludeAbort(s, c, mark, wanted)
	h.conclude(mark)
	return finished
}

// conclude finalizes the status of a script and its reply, which starts at mark. A script that has
// written is never retried, even if it caught a retryable error earlier.
func (h *scriptHost) conclude(mark int) {
	if h.wrote {
		h.read.status = Answered
	}
	h.distinguishResult(mark)
}

// enter enters a script into those that run; what it returns removes it.
func (c *frame) enter(s *local.Script) (leave func()) {
	if c.Discard && s.Logged || c.m.receipt != nil {
		return func() {} // of another replica, or of another time
	}
	s.Shard = c.m.Stats
	s.Entered = c.m.running.Begin(s)
	return func() {
		if s.Entered {
			c.m.running.End(s)
		}
	}
}
