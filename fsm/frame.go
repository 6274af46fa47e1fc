package fsm

import (
	"sync"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/resp"
)

// frame is the state of one run of a command on a Machine, a shard's Raft state machine.
//
// The handlers in fsm/commands see only the embedded call. The commands of this package, such as
// EVAL and the internal ones, are part of the machine and get the whole frame. A frame points to
// itself, so a copy must be bound again before it is used.
//
// A command runs either from the log, on every replica, or on the read path: on one replica,
// without a log entry. Most scripts only read, so the primary tries a script on the read path
// first. If it reaches a write, that attempt is discarded and the script is logged (script_try.go).
// A script also runs again if it has needed something that the shard lacks: an undeclared key of
// another shard (undeclared_keys.go), or a reply to PUBSUB or COMMAND, which only the client's
// session can give (script_queries.go).
type frame struct {
	call.WriteCall
	call.Env

	m *Machine

	nested *Nested  // Op.Nested: observes the commands that a script calls.
	as     *RunAs   // Op.RunAs: the user whose permissions apply.
	across []uint16 // Op.Across

	// aged means that the reply treats a key as expired, although the shard has not committed that
	// time yet. The reply must wait, or a later primary with a slower clock could revive the key.
	aged     bool
	sweep    bool // Unit.Sweep: a read that finds an expired key lets its caller delete it.
	readonly bool // Unit.ReadOnly
	recorded bool // ONCE stores the reply, so even a read must give the same one on every replica.
	lagging  bool // The read may miss acknowledged writes.
	stale    bool // Unit.Stale. Only such a read may use the scripts that were loaded on this replica alone.

	attempt *attempt          // Set while a script is tried as a read.
	held    *attempt          // Holds back the events of a read until it is known not to be repeated.
	wanted  *wantedKeys       // Keys that a script on the read path lacks; nil if there are none yet.
	answers map[string][]byte // The session's replies, for a transaction's scripts on the read path.

	status Status // Set by a handler that does not run its command.

	later *Unit // The unit whose Finish can continue a long read, or nil.

	waiter *Waiter // Set if the command may block.
	wants  *Wait   // What the command waits for, once the handler has blocked.
}

// bind prepares the frame to run on m at the time now, and to write to reply.
func (f *frame) bind(m *Machine, now int64, reply *resp.Writer) {
	f.m, f.Host, f.Data, f.Time, f.Writer = m, callHost{f}, m.ks, now, reply
	f.ShardLevel, f.EntryLevel = m.level, m.runs
	call.Bind(&f.ReadCall, &f.Env)
}

// bindWithin prepares a zero frame for a command that runs inside another one.
func (f *frame) bindWithin(outer *frame, db int, args [][]byte, reply *resp.Writer) {
	f.bind(outer.m, outer.Time, reply)
	f.DB, f.Args, f.Access, f.as, f.lagging = db, args, outer.Access, outer.as, outer.lagging
	f.stale = outer.stale
	f.Random = *NewRand(outer.Random.Uint64())
}

// probe returns a frame that discards replies. It is for inspecting the data without running a
// command, as the hooks of a Command do that estimate its memory (Needs) or the bytes that it
// changes (Ranges).
func (m *Machine) probe(db int, args [][]byte, now int64) *frame {
	return &m.borrowProbe(db, args, now).frame
}

// A probeFrame holds a probe and its writer in one allocation.
type probeFrame struct {
	frame
	reply resp.Writer
}

// probes holds only zeroed frames, so their reuse cannot affect a result.
var probes = sync.Pool{New: func() any { return new(probeFrame) }}

// borrowProbe is probe for frequent callers, which release the result.
func (m *Machine) borrowProbe(db int, args [][]byte, now int64) *probeFrame {
	p := probes.Get().(*probeFrame)
	p.reply.Discard = true
	p.bind(m, now, &p.reply)
	p.DB, p.Args = db, args
	return p
}

func (p *probeFrame) release() {
	*p = probeFrame{}
	probes.Put(p)
}

// begin makes op the frame's command.
func (f *frame) begin(op *Op) {
	f.Args, f.DB, f.nested, f.as, f.Access.Skip = op.Args, op.DB, op.Nested, op.RunAs, op.NoTouch
	f.KnownKey, f.across, f.wanted, f.status = nil, op.Across, nil, Answered
	// Routing has computed the hash slot already, so lookups of the first argument can reuse it.
	// With a single shard, the keys need not be in op.Slot. Slot 0 may mean that it is unknown.
	if f.m.owned != nil && op.Slot > 0 && op.Across == nil && len(op.Args) > 1 && len(op.Args[1]) > 0 {
		f.KnownKey, f.KnownSlot = &op.Args[1][0], uint16(op.Slot)
	}
}

// decline writes the error of a command that has had no effect, and records why.
func (f *frame) decline(status Status, text string) {
	f.status = status
	f.Error(text)
}

// holder returns what holds back the command's events and messages, or nil to send them at once.
// They are held back while the run may still be discarded or rolled back, so that clients notice
// only the run that counts.
func (f *frame) holder() *attempt {
	switch {
	case f.attempt != nil:
		return f.attempt
	case f.m.savepoint != nil:
		return &f.m.savepoint.held
	}
	return f.held
}

// frameOf returns the frame that contains c.
func frameOf(c *ReadCall) *frame { return call.HostOf(c).(callHost).f }

// onRead adapts a handler of this package to Command.Read.
func onRead(handler func(*frame)) func(*ReadCall) {
	return func(c *ReadCall) { handler(frameOf(c)) }
}

// onWrite adapts a handler of this package to Command.Write.
func onWrite(handler func(*frame)) func(*WriteCall) {
	return func(c *WriteCall) { handler(frameOf(&c.ReadCall)) }
}
