package fsm

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/internal/local"
	"github.com/quorate/quorate/fsm/script"
	"github.com/quorate/quorate/internal/knob"
)

// A script may write, so EVAL, EVALSHA and FCALL are writes. Most don't, though,
// and one that never ends must not get into the log. So the leader tries them
// first, as a read: the script runs on the state as it is, up to the first
// command that would change it. If it ends without one, that was its run.
// Otherwise the attempt has never been: whatever others would have seen of it is
// held back till its end, and the unit goes through the log. To go by a script's flags would
// help few, as most have none. To log what a script has written on the leader, as Redis does,
// would mean taking it back when leadership is lost before the commit.
//
// Such a script holds the group's read lock, so entries wait until it ends. No replica repeats it: it may run for
// longer than one from the log, and SCRIPT KILL, which needs no lock (Command.Aside), ends it.

// attempt is what a unit that is tried as a read has come to.
type attempt struct {
	wrote bool        // a script has reached a write
	loads scriptCache // scripts that aren't cached and have run
	held  []func()    // statistics, MONITOR lines and client tracking
	bytes int         // of held
	kept  []func()    // messages and changes for WATCH

	declaredOnly bool // a script ends like at a write if it uses a key that it has not declared
	logsMessages bool // publishing counts as a write, because the sender repeats what is not in the log
}

// maxHeld bounds what is held back. An attempt that has more to report has run for
// long, and reports it at once.
const maxHeld = 1 << 20

// hold keeps what others see of an attempt until it is known to count. It is for reports that do no
// harm if the attempt is dropped after they were made.
func (a *attempt) hold(bytes int, report func()) {
	if a.bytes += bytes + 64; a.bytes > knob.HeldEvents.Of(maxHeld) {
		a.held, a.bytes = callAll(a.held), 0
	}
	a.held = append(a.held, report)
}

// keep is hold for a report that must never be made early. The script's budget bounds their number.
func (a *attempt) keep(report func()) { a.kept = append(a.kept, report) }

func (a *attempt) notify() {
	a.held, a.bytes = callAll(a.held), 0
	a.kept = callAll(a.kept)
}

// callAll calls functions in order and returns their slice, emptied.
func callAll(reports []func()) []func() {
	for i, f := range reports {
		f()
		reports[i] = nil
	}
	return reports[:0]
}

// Tries reports whether the unit is to be tried as a read: but for steps that are to
// be tried it only reads.
func (u *Unit) Tries() bool {
	tries := false
	for i := range u.Ops {
		op := &u.Ops[i]
		switch {
		case op.Tx != nil:
			return false
		case op.Cmd == nil || op.Cmd.Write == nil:
		case !op.Try || !op.Cmd.RunsScript():
			return false
		default:
			tries = true
		}
	}
	return tries && u.Waiter == nil
}

// WorthTrying reports whether a command runs a script that didn't write the last
// time. Where memory is short the log decides what may run. The number of
// arguments must fit the command.
func (sc *Scripting) WorthTrying(cmd *Command, args [][]byte) bool {
	return cmd.RunsScript() && !hooksOf(cmd).wrote(sc.m, args) && !sc.m.OutOfMemory()
}

// Tried is what came of an attempt.
type Tried int

const (
	TriedRead  Tried = iota // the unit is answered
	TriedAged               // as where Read returns false: commit the time and try again
	TriedWrite              // the unit writes
)

// Try runs a unit that Tries as Read would. With TriedRead come the steps that
// must be committed before the answer is given: scripts for the cache, which EVALSHA must find after a
// change of leader, too.
func (sc *Scripting) Try(u *Unit, now int64, seed uint64) (Tried, []Op) {
	a := &attempt{logsMessages: u.ticket.Number != 0}
	if !sc.m.read(u, now, seed, a) {
		if a.wrote || u.storesReads() {
			return TriedWrite, nil
		}
		return TriedAged, nil
	}
	a.notify()
	return TriedRead, a.load(sc.m.level)
}

// storesReads reports whether a read of the unit has become a write.
func (u *Unit) storesReads() bool {
	for i := range u.Ops {
		if c := u.Ops[i].Cmd; c != nil && c.Write != nil && !c.RunsScript() {
			return true
		}
	}
	return false
}

func evalTried(c *frame) {
	nkeys, ok := scriptNumKeys(&c.Request)
	if !ok {
		return
	}
	s, known := c.scriptOf(c.Args[1], c.m.level, false)
	if s == nil {
		return
	}
	if !known && c.m.Scripting.scripts.room(s) {
		c.attempt.loads.add(s)
	}
	c.tryScript(s, nkeys)
}

func evalshaTried(c *frame) {
	if s, nkeys, ok := c.cachedScript(); ok {
		c.tryScript(s, nkeys)
	}
}

func (c *frame) tryScript(s *script.Script, nkeys int) {
	if !c.checkFlags(s.Flags, false) {
		return
	}
	finished := c.runRead(c.scriptCall(c.host(s.Flags, nkeys, false), nkeys), &local.Script{Command: c.Args}, func(call *script.Call) bool {
		return c.m.interp.Run(s, call, c.Writer)
	})
	if !finished {
		s.Wrote.Store(true)
	}
}

func fcallTried(c *frame) {
	f, nkeys, ok := c.function()
	if !ok || !c.checkFlags(f.Flags, false) {
		return
	}
	if !c.readFunction(f, c.scriptCall(c.host(f.Flags, nkeys, false), nkeys)) {
		f.Wrote.Store(true)
	}
}

func evalWrote(m *Machine, args [][]byte) bool {
	s := m.Scripting.scripts.byBody[string(args[1])]
	return s != nil && s.Wrote.Load()
}

func evalshaWrote(m *Machine, args [][]byte) bool {
	s := m.Scripting.scripts.find(args[1])
	return s != nil && s.Wrote.Load()
}

func fcallWrote(m *Machine, args [][]byte) bool {
	f := m.libraries.byName(args[1])
	return f != nil && f.Wrote.Load()
}

// mustLog reports whether a command that a tried script calls has to go through
// the log. One that may need memory does where that is limited: whether there is
// some, the log decides.
func (h *scriptHost) mustLog(args [][]byte) bool {
	return h.cmd.For(args).Write != nil || h.cmd.Flags.Has(command.DenyOOM) && h.read.m.memory.Load().Max > 0
}
