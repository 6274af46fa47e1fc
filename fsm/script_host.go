package fsm

import (
	"bytes"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/script"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/slots/hashslot"
)

// scriptHost runs the commands of one run of a script. In a read of the group
// write is nil and only reads can run.
type scriptHost struct {
	read  *frame // of the command that runs the script
	write *frame // the same, if it is a write

	readOnly   bool // writes are refused although the command could do them
	crossSlot  bool // keys of several slots are allowed in cluster mode
	full       bool // what may need memory is refused, unless the script wrote before
	wrote      bool
	sawAccess  bool // It is logged, and has called OBJECT IDLETIME or FREQ; see script_access_times.go.
	slot       int  // of the keys so far in cluster mode; -1: none
	db         int
	reply      resp.Writer
	call       frame // of the command that runs
	left       int64 // bytes that the script may still allocate
	usedBefore int64 // Keyspace.Used before its first write
	owed       int64 // the call.Env.Work of the previous command
	micros     int64 // what TIME replies; 0 until the script calls it
	script     script.Call
	large      *largeScript // Set once a logged script holds much memory.

	// Of the command that is about to run.
	cmd     *Command
	session *sessionCommand
}

// scriptHosts are those that nobody uses: to make one for each run took half of the memory that a short script allocates. Runs beside each
// other may take and free them.
type scriptHosts [4]atomic.Pointer[scriptHost]

func (p *scriptHosts) take() *scriptHost {
	for i := range p {
		if h := p[i].Swap(nil); h != nil {
			return h
		}
	}
	h := new(scriptHost)
	h.reply.Room = h.affords
	return h
}

// keepScriptReply is how large a buffer for replies stays.
const keepScriptReply = 4 << 10

// free keeps the host for another run. Nobody may know it any more.
func (h *scriptHost) free() {
	if h.large != nil {
		h.large.end() // A panic may have skipped Call.Returned.
	}
	hosts := &h.read.m.Scripting.hosts
	*h = scriptHost{reply: resp.Writer{Buf: h.reply.Buf[:0], Room: h.reply.Room}}
	if cap(h.reply.Buf) > knob.KeptBuffer.Of(keepScriptReply) {
		h.reply.Buf = nil
	}
	for i := range hosts {
		if hosts[i].CompareAndSwap(nil, h) {
			return
		}
	}
}

// Errors of commands in scripts, as in redis-server 7.0.15.
const (
	errScriptUnknown   = "Unknown Redis command called from script"
	errScriptArity     = "Wrong number of args calling Redis command from script"
	errScriptForbidden = "This Redis command is not allowed from script"
	errScriptReadOnly  = "Write commands are not allowed from read-only scripts."
	errScriptNonLocal  = "Script attempted to access a non local key in a cluster node"
	errScriptFar       = "Script attempted to access a key that it hasn't declared and that another shard or a transaction has"
	errScriptCrossSlot = "Script attempted to access keys that do not hash to the same slot"
)

// resolve finds the command.
func (h *scriptHost) resolve(args [][]byte) {
	h.cmd, h.session = nil, nil
	if !h.original(args) {
		return
	}
	if h.cmd = lookupCommand(args); h.cmd != nil && h.cmd.Level > h.rules() {
		if QueriesLabels(h.cmd) && h.rules().Has(rules.Search) {
			h.session = refusedLabelQuery
		}
		h.cmd = nil
	} else if h.cmd == nil {
		var buf [64]byte
		name := appendUpper(buf[:0], args[0])
		h.session = sessionCommands[string(name)]
		if h.session == nil && h.rules().Has(rules.Search) && bytes.HasPrefix(name, []byte("FT.")) {
			h.session = &sessionCommand{arity: -1}
		}
	}
}

// QueriesLabels reports whether a command selects time series by label.
func QueriesLabels(c *Command) bool { return c.Reach == SeesAll && c.ACL&command.TimeSeries != 0 }

// refusedLabelQuery stands for such a command below rules.StandaloneSeries, where it had the flag
// NoScript.
var refusedLabelQuery = &sessionCommand{arity: -1}

// logged reports whether every replica runs the script and keeps its result, which may therefore not
// depend on a replica's own settings, memory or clock.
func (h *scriptHost) logged() bool {
	return h.write != nil || h.read.recorded && h.read.m.runs.Has(rules.RecordedScripts)
}

// databases returns how many there are: on the read path those of this node.
func (h *scriptHost) databases() int {
	if !h.logged() {
		return h.read.m.Databases.own
	}
	return h.read.m.Databases.number()
}

// Cost implements script.Host. It includes the work that the previous command has reported.
func (h *scriptHost) Cost(args [][]byte) int64 {
	h.resolve(args)
	steps := h.owed + h.estimate(args)
	h.owed = 0
	return steps
}

// estimate assumes that a command that is not fast reads all of its keys, or all keys if it has none.
func (h *scriptHost) estimate(args [][]byte) int64 {
	if h.cmd == nil || h.cmd.Flags.Has(command.Fast) || h.cmd.Metered || h.wrongArity(&h.cmd.Spec, args) {
		return 0
	}
	if h.cmd.Seeks && h.rules().Has(rules.Allowances) || h.rules().Has(rules.ScriptCostIfAllowed) && !h.Permitted(args) {
		return 0
	}
	const bytesPerStep = 64
	var buf [16]int
	keys, _ := h.cmd.AppendKeys(buf[:0], args)
	if len(keys) == 0 {
		total := 0
		for i := range h.read.m.ks.Databases() {
			total += h.read.m.ks.DB(i).Len()
		}
		return int64(total)
	}
	product, total := int64(1), int64(0)
	for _, k := range keys {
		if e := h.read.m.ks.DB(h.db).Find(hashslot.Of(args[k]), args[k]); e != nil {
			n := int64(e.MemUsage()) / bytesPerStep
			total += n
			product = min(product*(n+1), 1<<40)
		}
	}
	if h.cmd.Quadratic {
		return product * bytesPerStep
	}
	return total
}

// wrongArity reports whether a command's keys must not be looked for. Below rules.LuaEngine they
// always are: the old engine turns the panic into an error, which is part of the entry's effect.
func (h *scriptHost) wrongArity(spec *command.Spec, args [][]byte) bool {
	return !spec.ArityOK(len(args)) && h.rules().Has(rules.LuaEngine)
}

// Needs implements script.Host: a script from the log pays for what its commands need.
func (h *scriptHost) Needs(args [][]byte) int64 {
	if h.write == nil || h.cmd == nil || h.cmd.Needs == nil || !h.cmd.ArityOK(len(args)) || !h.rules().Has(rules.ScriptBudget) || !h.Permitted(args) {
		return 0
	}
	price := h.read.m.scriptPrice(h.cmd, args, h.db, h.read.Time)
	switch {
	case price == 0 || !h.rules().Has(rules.Allowances):
	case h.cmd.Allocates != nil:
		return min(price, h.read.m.needs(h.cmd, args, h.db, h.read.Time))
	case h.cmd.Ranges != nil: // The price is the new length, but a string is only rarely copied as it grows.
		if e := h.read.m.probe(h.db, args, h.read.Time).Peek(args[1]); e != nil && e.Kind() == keyspace.KindString {
			return min(price, 2*(price-int64(e.StrLen())))
		}
	}
	return price
}

// lacksMemory reports whether a command needs too much. A logged write is checked when it runs.
func (h *scriptHost) lacksMemory(op *Op) bool {
	if h.logged() {
		return h.read.m.disallowsRead(op)
	}
	return h.read.m.lacksRoom(op)
}

// outgrows reports whether a command may add data, and the script has added all that its entry
// allows. It leaves a quarter of the allowance for the script's own values. A savepoint has its own
// check, which can refuse the script as a whole.
func (h *scriptHost) outgrows(cmd *Command) bool {
	m := h.read.m
	if h.write == nil || !m.runs.Has(rules.CountedMemory) {
		return false
	}
	if !h.wrote {
		h.usedBefore = m.ks.Used()
	}
	added := max(m.ks.Used()-h.usedBefore, 0)
	return mayAddData(cmd) && (m.savepoint == nil || m.savepoint.wanted.final) && !m.allowsAfter(added/3, added)
}

// affords reports whether the script may allocate as much as its reply needs. It is asked only when the room for replies has to grow, and so
// not at the same length on all replicas: it says no only where the script fails on all of them when it gets the reply.
func (h *scriptHost) affords(bytes int64) bool {
	const beside = 64 // what the writer adds, and rounding
	if bytes/5*4-beside > h.left {
		return false
	}
	if h.logged() {
		h.makeRoom(bytes)
		return true
	}
	return h.read.m.room == nil || h.read.m.room(2*bytes)
}

// rules returns the level by which the script runs: its entry's, or the group's for one that is
// tried as a read.
func (h *scriptHost) rules() rules.Level {
	if !h.logged() {
		return h.read.m.level
	}
	return h.read.m.runs
}

// Known implements script.Host.
func (h *scriptHost) Known(args [][]byte) bool {
	h.resolve(args)
	return h.cmd != nil || h.session != nil
}

// Permitted implements script.Host.
func (h *scriptHost) Permitted(args [][]byte) bool {
	if h.read.as == nil {
		return true
	}
	d, _ := h.mayUser(args)
	return d.Reason == security.Allowed
}

// Log implements script.Host.
func (h *scriptHost) Log(level int, text string) {
	f := h.read.m.ScriptLog
	switch {
	case f == nil || h.read.Discard || h.read.m.receipt != nil:
	case h.read.holder() != nil:
		h.read.holder().hold(len(text), func() { f(level, text) })
	default:
		f(level, text)
	}
}

// dispatch runs a command, or says why not. The order of the checks is Redis's.
func (h *scriptHost) dispatch(args [][]byte, proto int) (reply []byte, refused string) {
	h.reply.Buf, h.reply.Proto = h.reply.Buf[:0], proto
	if h.cmd == nil {
		return h.callSession(args)
	}
	cmd := h.cmd
	switch {
	case !cmd.ArityOK(len(args)) || len(cmd.Sub) > 0:
		return nil, errScriptArity
	case h.denies(cmd.Flags, cmd.Group):
		return nil, errScriptForbidden
	}
	if refused := h.checkUser(args); refused != "" {
		return nil, refused
	}
	if h.mayDiverge() {
		return nil, errScriptAccessTimes
	}
	if a := h.read.m.leases.attaching; a != nil {
		if refused := a.check(h.read.m.Leases(), &Op{Cmd: cmd, Args: args, DB: h.db}); refused != "" {
			return nil, refused
		}
	}
	if QueriesLabels(cmd) && (h.read.Shard().Partial || h.read.m.Scripting.dryRun != nil) {
		return nil, errScriptAllKeys
	}
	if refused := h.checkAllKeys(args); refused != "" {
		return nil, refused
	}
	switch {
	case (cmd.Write != nil || cmd.Logged != nil) && (h.readOnly || h.write == nil && h.read.attempt == nil):
		return nil, errScriptReadOnly // PFCOUNT counts as a write here, too
	case h.read.readonly && (cmd.Access() == command.AccessWrites || cmd.For(args).Write != nil):
		return nil, "-" + errFollows
	case h.write != nil && h.read.m.writeRefusal != NoRefusal && !h.wrote && cmd.Access() == command.AccessWrites:
		h.read.status = h.read.m.writeRefusal.status()
		return nil, "-" + h.read.m.writeRefusal.Reply()
	case h.full && !h.wrote && h.read.m.deniedWhenFull(cmd) &&
		(cmd.Flags.Has(command.DenyOOM) || !h.read.m.inPlace(&Op{Cmd: cmd, Args: args, DB: h.db})):
		return nil, "-" + errOOM
	case h.write != nil && !h.wrote && h.read.m.captures.congested():
		if refusal := h.read.m.Captures().backlogRefusal([]Op{{Cmd: cmd, Args: args, DB: h.db}}); refusal != "" {
			return nil, "-" + refusal
		}
	}
	if h.read.attempt != nil && !h.read.readonly && h.mustLog(args) {
		h.read.attempt.wrote = !h.read.wanted.any() // else it runs again anyway
		return nil, script.Abandon
	}
	if h.beyond(args) || h.write != nil && !h.read.m.savepoint.allows(cmd) {
		return nil, script.Abandon
	}
	if d := h.read.m.Scripting.dryRun; d != nil && !d.load(h.read.m, cmd, args, h.db) {
		return nil, script.Abandon
	}
	if cmd.HasEstimate() && h.lacksMemory(&Op{Cmd: cmd, Args: args, DB: h.db}) || h.outgrows(cmd) {
		return nil, "-" + errNoMemory
	}
	h.wrote = h.wrote || cmd.Write != nil
	if refused := h.checkSlots(args); refused != "" {
		return nil, refused
	}
	h.sawAccess = h.sawAccess || h.readsAccessTimes()
	h.announce(args)
	h.noteFlush(args)
	if !h.run(args) {
		h.read.attempt.wrote = true
		return nil, script.Abandon
	}
	return h.reply.Buf, ""
}

// run runs the command as a step of its own would (Machine.runCmd), but that it
// never waits: as in a transaction, nobody is there who could. False: in an attempt,
// the command would have had something to store.
func (h *scriptHost) run(args [][]byte) bool {
	cmd, c := h.cmd.For(args), h.read
	if cmd.Options != nil && cmd.LaterOption(args, h.rules()) != nil {
		h.reply.Error(call.ErrSyntax)
		return true
	}
	if cmd.Logged != nil && c.attempt == nil {
		cmd = cmd.Logged
	}
	inner := &h.call
	*inner = frame{}
	inner.bindWithin(c, h.db, args, &h.reply)
	inner.Scripted, inner.attempt, inner.held, inner.wanted = true, c.attempt, c.held, h.wanted()
	inner.Unlogged = c.Unlogged
	if cmd.Reach == SeesAll && (c.m.owned != nil && !c.m.slotted && !c.m.owned.All() || c.m.Scripting.dryRun != nil) {
		h.runAll(inner)
	} else if cmd.Write == nil {
		inner.readIfAllowed(cmd)
		c.aged = c.aged || inner.aged
		if c.m.Scripting.verbatim() && sortedForScripts[cmd.Name] {
			sortReply(&h.reply)
		}
	} else {
		c.m.writeIfAffordable(inner, h.cmd, cmd, false)
		c.m.ks.Settle()
	}
	c.Hits, c.Misses = c.Hits+inner.Hits, c.Misses+inner.Misses
	h.owed = inner.Work
	return c.attempt == nil || c.readonly || !inner.NeedsLog
}

// checkSlots makes sure that a command's keys are the group's, or notes that they are wanted.
func (h *scriptHost) checkSlots(args [][]byte) (refused string) {
	m := h.read.m
	if w := h.wanted(); w != nil {
		return w.note(m, h.cmd, args, h.db)
	}
	if m.KeyLoans.step.everywhere() { // It can request no more keys.
		var missing wantedKeys
		if missing.note(m, h.cmd, args, h.db); missing.any() {
			return errScriptFar
		}
		return ""
	}
	lends := m.KeyLoans.busy()
	if m.owned == nil && !lends {
		return ""
	}
	var buf [16]int
	keys, _ := h.cmd.AppendKeys(buf[:0], args)
	if lends {
		if keys, refused = m.KeyLoans.checkScript(h.cmd, args, h.db, keys); refused != "" || m.owned == nil {
			return refused
		}
	}
	if !m.slotted {
		if slices.ContainsFunc(keys, func(k int) bool { return !m.serves(int(hashslot.Of(args[k]))) }) {
			return errScriptFar
		}
		return ""
	}
	if len(h.read.across) > 0 {
		if refused = h.checkDeclared(args, keys); refused == "" || !h.crossSlot {
			return refused
		}
	}
	slot := -1
	for _, k := range keys {
		s := int(hashslot.Of(args[k]))
		if slot >= 0 && s != slot && !h.joinsSlots() || !m.serves(s) {
			return errScriptNonLocal
		}
		slot = s
	}
	if slot >= 0 && !h.crossSlot {
		if h.slot >= 0 && h.slot != slot {
			return errScriptCrossSlot
		}
		h.slot = slot
	}
	return ""
}

// joinsSlots reports whether one command of the script may use keys in several slots that the script
// has not declared. That must not depend on whether the slots happen to be in one shard.
func (h *scriptHost) joinsSlots() bool {
	m, stored := h.read.m, h.write != nil || h.read.recorded
	return h.crossSlot && m.Scripting.anySlot(stored) && (!stored || m.runs.Has(rules.ScriptSlots))
}

// checkDeclared makes sure that a command's keys are in the slots of those that the script was called with: nobody has looked
// whether the others are about to leave the group.
func (h *scriptHost) checkDeclared(args [][]byte, keys []int) (refused string) {
	for _, k := range keys {
		switch slot := hashslot.Of(args[k]); {
		case !h.read.m.serves(int(slot)):
			return errScriptNonLocal
		case !slices.Contains(h.read.across, slot):
			return errScriptCrossSlot
		}
	}
	return ""
}

// sessionCommand is a command that a session runs and not the state machine.
type sessionCommand struct {
	arity int
	run   func(h *scriptHost, args [][]byte) // nil: not allowed in scripts
	level rules.Level                        // from which run is allowed
	flags command.Flags                      // NoScript: allowed only if DEBUG SET-DISABLE-DENY-SCRIPTS says so
}

// callSession runs one of the few commands about the connection that make sense
// in a script.
func (h *scriptHost) callSession(args [][]byte) (reply []byte, refused string) {
	s := h.session
	switch {
	case s == nil:
		return nil, errScriptUnknown
	case s.arity > 0 && len(args) != s.arity || len(args) < -s.arity:
		return nil, errScriptArity
	case h.denies(s.flags, ""):
		return nil, errScriptForbidden
	}
	if spec := h.read.m.commands.Find(args); spec == nil || !spec.Flags.Has(command.NoScript) && s != refusedLabelQuery {
		if refused := h.checkUser(args); refused != "" {
			return nil, refused
		}
	}
	switch {
	case s.flags.Has(command.MayReplicate) && (h.readOnly || h.write == nil && h.read.attempt == nil):
		return nil, errScriptReadOnly
	case s.run == nil || s.level > h.rules():
		return nil, errScriptForbidden
	}
	s.run(h, args)
	return h.reply.Buf, ""
}

// sessionCommands are those of Redis 7.0 that are no data commands. Those that
// Redis lets scripts call and that are refused here are about the server or the
// connection: replicas would answer each something else.
var sessionCommands = map[string]*sessionCommand{
	"PING": {arity: -1, run: func(h *scriptHost, args [][]byte) {
		switch len(args) {
		case 1:
			h.reply.Simple("PONG")
		case 2:
			h.reply.Bulk(args[1])
		default:
			h.reply.Error(call.ErrArity("ping"))
		}
	}},
	"ECHO": {arity: 2, run: func(h *scriptHost, args [][]byte) { h.reply.Bulk(args[1]) }},
	"TIME": {arity: 1, run: func(h *scriptHost, _ [][]byte) {
		micros := h.time()
		h.reply.Array(2)
		h.reply.BulkInt(micros / 1e6)
		h.reply.BulkInt(micros % 1e6)
	}},
	"SELECT": {arity: 2, run: func(h *scriptHost, args [][]byte) {
		n, err := strconv.ParseInt(string(args[1]), 10, 64)
		switch {
		case err != nil:
			h.reply.Error("ERR value is not an integer or out of range")
		case h.read.m.slotted && n != 0 && h.databases() == 1:
			h.reply.Error("ERR SELECT is not allowed in cluster mode")
		case n < 0 || n >= int64(h.databases()):
			h.reply.Error(call.ErrDBIndex)
		default:
			h.db = int(n)
			h.reply.OK()
		}
	}},
	"ACL": {arity: -2}, "ASKING": {arity: 1}, "AUTH": {arity: -2}, "BGREWRITEAOF": {arity: 1}, "BGSAVE": {arity: -1},
	"CLIENT": {arity: -2}, "CLUSTER": {arity: -2}, "COMMAND": {arity: -1, run: query, level: rules.ServerQueries}, "CONFIG": {arity: -2}, "DEBUG": {arity: -2, run: debugInScript, flags: command.NoScript},
	"DISCARD": {arity: 1}, "EXEC": {arity: 1}, "FAILOVER": {arity: -1}, "HELLO": {arity: -1}, "INFO": {arity: -1},
	"LASTSAVE": {arity: 1}, "LATENCY": {arity: -2}, "LOLWUT": {arity: -1}, "MIGRATE": {arity: -6}, "MODULE": {arity: -2},
	"MONITOR": {arity: 1}, "MULTI": {arity: 1}, "PFSELFTEST": {arity: 1}, "PSUBSCRIBE": {arity: -2}, "PSYNC": {arity: -3},
	"PUBLISH": {arity: 3, run: func(h *scriptHost, args [][]byte) { h.publish(false, args[1], args[2]) }, flags: command.MayReplicate}, "PUBSUB": {arity: -2, run: query, level: rules.ServerQueries}, "PUNSUBSCRIBE": {arity: -1}, "QUIT": {arity: -1}, "READONLY": {arity: 1},
	"READWRITE": {arity: 1}, "REPLCONF": {arity: -1}, "REPLICAOF": {arity: 3}, "RESET": {arity: 1}, "RESTORE-ASKING": {arity: -4},
	"ROLE": {arity: 1}, "SAVE": {arity: 1}, "SHUTDOWN": {arity: -1}, "SLAVEOF": {arity: 3}, "SLOWLOG": {arity: -2},
	"SPUBLISH": {arity: 3, run: publishShard, flags: command.MayReplicate}, "SSUBSCRIBE": {arity: -2}, "SUBSCRIBE": {arity: -2}, "SUNSUBSCRIBE": {arity: -1}, "SYNC": {arity: 1},
	"UNSUBSCRIBE": {arity: -1}, "UNWATCH": {arity: 1}, "WAIT": {arity: 3}, "WATCH": {arity: -2},
}

var _ script.Host = (*scriptHost)(nil)
