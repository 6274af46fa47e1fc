package fsm

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/resp"
)

// frame is the machine's state for one run of a command.
//
// The handlers in fsm/commands see only the embedded call. The commands of this package, such as
// EVAL and the internal ones, are part of the machine and get the whole frame. A frame points to
// itself, so a copy must be bound again before it is used.
type frame struct {
	call.WriteCall
	call.Env

	m *Machine

	nested *Nested  // Op.Nested
	as     *RunAs   // Op.RunAs
	across []uint16 // Op.Across

	// aged means that the reply treats a key as expired, although the shard has not committed that
	// time yet. The reply must wait, or a later primary with a slower clock could revive the key.
	aged     bool
	sweep    bool // Unit.Sweep
	readonly bool // Unit.ReadOnly
	recorded bool // ONCE stores the reply, so even a read must give the same one on every replica.
	lagging  bool // The read may miss acknowledged writes.
	stale    bool // Unit.Stale. Only such a read may use the scripts that were loaded on this replica alone.

	attempt *attempt          // Set while a script is tried as a read.
	held    *attempt          // Holds back the events of a read until it is known not to be repeated.
	wanted  *wantedKeys       // Keys that a script on the read path lacks; nil if there are none yet.
	answers map[string][]byte // Server queries for the scripts of a transaction on the read path.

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

// probe returns a frame that discards replies, for the hooks of a table entry.
func (m *Machine) probe(db int, args [][]byte, now int64) *frame {
	p := new(struct { // One allocation holds both.
		frame frame
		reply resp.Writer
	})
	p.reply.Discard = true
	p.frame.bind(m, now, &p.reply)
	p.frame.DB, p.frame.Args = db, args
	return &p.frame
}

// begin makes op the frame's command.
func (f *frame) begin(op *Op) {
	f.Args, f.DB, f.nested, f.as, f.Access.Skip = op.Args, op.DB, op.Nested, op.RunAs, op.NoTouch
	f.KnownKey, f.across, f.wanted, f.status = nil, op.Across, nil, Answered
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
