package transport

import (
	"bytes"
	"errors"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/store"
)

// batch collects commands that came together, so that they are one entry in the log or one read.
type batch struct {
	s         *Session
	sideMark  int  // where the running command's reply begins in side
	stale     bool // the unit runs on a local replica that may lag
	unitBytes int
	unitLogs  bool // it has writes
	unitAsks  bool // it has read-only scripts, which cannot keep later writes from running: see fsm.Order
	unitTries bool // it has scripts that are to be tried as reads: see separate
}

// add puts a data command behind what the unit holds, and sends the unit when
// it is for another group or full.
func (b *batch) add(node *Node, args [][]byte, at *slotLocation) {
	g, stale := at.group, at.stale
	size := 0
	for _, a := range args {
		size += len(a)
	}
	op := fsm.Op{Cmd: node.Item.Data.For(args), Args: args, Sent: b.s.in.sentAs(args), DB: b.s.db, Slot: at.slot, Across: at.slots, NoTouch: b.s.leavesAlone(node)}
	if b.s.tracking.track != nil {
		op.Before = b.s.tracking.remember(node, args)
	}
	op.Nested, op.RunAs = b.s.tracking.nestedOf(node), b.s.auth.as(b.s.User(), node)
	if op.Cmd.Aside != nil {
		// Alone, so that it need not wait for what others hold up.
		b.flush()
		b.addOp(&op, size, g, stale)
		b.flush()
		return
	}
	if op.Cmd.RunsScript() && !b.s.role.Has(RefusesWrites) && !stale {
		op.Try = g.WorthTrying(op.Cmd, args)
	}
	if op.Cmd.MayWait(args) {
		b.s.blocking.addBlocking(op, size, g, stale)
		return
	}
	b.addOp(&op, size, g, stale)
}

func (b *batch) addOp(op *fsm.Op, size int, g Group, stale bool) {
	b.join(op, g, stale)
	b.s.unit.Ops = append(b.s.unit.Ops, *op)
	b.unitBytes += size
	b.flushFull()
}

// join makes the unit one that a step can be put into: what is there is sent if it is for another group, or goes there in
// another way.
func (b *batch) join(op *fsm.Op, g Group, stale bool) {
	readOnly := (stale || b.s.role.Has(RefusesWrites)) && !keepsScripts(op.Cmd)
	if stale && op.Cmd != nil && op.Cmd.RunsHere() {
		readOnly = b.s.router().Cluster()
	}
	if len(b.s.unit.Ops) > 0 && (b.s.group != g || b.stale != stale || b.s.unit.ReadOnly != readOnly || b.s.unit.Nearby != b.s.readonly) {
		b.flush()
	}
	b.s.unit.ReadOnly, b.s.unit.Nearby = readOnly, b.s.readonly
	b.separate(op)
	b.s.group, b.stale = g, stale
}

// separate sends the unit if it must not go together with op: scripts that are
// tried as reads and what is to be logged don't mix, or the scripts would be logged, too.
func (b *batch) separate(op *fsm.Op) {
	logged := !op.Try && !b.s.unit.ReadOnly && (op.Tx != nil || op.Writes())
	if len(b.s.unit.Ops) > 0 && (b.unitTries && logged || b.unitAsks && op.Writes() || b.unitLogs && op.Try || b.unitLogs != logged && b.s.large.mayBeLarge()) {
		b.flush()
	}
	b.unitTries, b.unitLogs = b.unitTries || op.Try, b.unitLogs || logged
	b.unitAsks = b.unitAsks || !op.Writes() && op.ReadsByScript()
}

// unitReply is how many bytes of replies a unit should lead to at the most, as
// far as the units before it show. A session's first has at most firstUnit steps.
const (
	unitReply = 4 << 20
	firstUnit = 64
)

// flushFull sends the unit if it is large enough.
func (b *batch) flushFull() {
	lim := b.s.srv.opts.Limits
	n := len(b.s.unit.Ops)
	if int64(n) >= lim.UnitOps.Load() || int64(b.unitBytes) >= lim.UnitBytes.Load() || n*b.s.perOp >= unitReply {
		b.flush()
	}
}

// beginSide redirects replies to the side if a unit is waiting: they take their
// place among its replies.
func (b *batch) beginSide() {
	if len(b.s.unit.Ops) > 0 {
		b.s.Writer = &b.s.side
		b.sideMark = len(b.s.side.Buf)
	}
}

// endSide puts what was written on the side into the unit.
func (b *batch) endSide() {
	if b.s.Writer == &b.s.out {
		return
	}
	b.s.Writer = &b.s.out
	raw := b.s.side.Buf[b.sideMark:len(b.s.side.Buf):len(b.s.side.Buf)]
	if len(raw) == 0 {
		return // replies are off
	}
	b.s.unit.Ops = append(b.s.unit.Ops, fsm.Op{Raw: raw, Slot: -1})
	b.unitBytes += len(raw)
	b.flushFull()
}

// direct writes a reply that is known already in its place.
func (b *batch) direct(write func()) {
	b.beginSide()
	write()
	b.endSide()
}

// partsTogether is for how long the small replies of a unit's parts are collected for one write.
const partsTogether = 5 * time.Millisecond

// flush sends the unit to its group, waits for the replies and empties it. The group may run it in several
// parts. After large replies, the next part waits until the client has taken them.
func (b *batch) flush() {
	var written time.Time // when the client last got replies of this unit
	for len(b.s.unit.Ops) > 0 {
		if b.s.gone.Load() && !b.s.unit.Writes() { // nobody takes the replies, and they may be large and come from another node
			b.emptyUnit(len(b.s.unit.Ops))
			return
		}
		b.runUnit()
		if written.IsZero() {
			written = b.s.used
		}
		if len(b.s.unit.Ops) == 0 || len(b.s.out.Buf) < flushAt && b.s.large.charged == 0 && b.s.used.Sub(written) < partsTogether {
			continue
		}
		if written = b.s.used; !b.s.write() {
			b.s.killed.Store(true)
			b.emptyUnit(len(b.s.unit.Ops))
		}
	}
}

// emptyUnit drops the unit's first n steps, which have their replies.
func (b *batch) emptyUnit(n int) {
	ops := b.s.unit.Ops
	left := copy(ops, ops[n:])
	clear(ops[left:])
	b.s.unit.Ops = ops[:left]
	if left > 0 {
		return
	}
	b.s.unit.Waiter = nil
	b.s.side.Buf = b.s.side.Buf[:0]
	b.unitBytes = 0
	b.unitTries, b.unitLogs, b.unitAsks = false, false, false
	b.s.group = nil
}

// runUnit runs the unit, or of one that only reads as much as there is room for the replies.
func (b *batch) runUnit() {
	b.s.again.forget()
	if !b.stale && b.s.group.Short() && !b.s.unit.Writes() {
		b.s.group.MakeRoom()
		b.s.pushes.drain() // the client hears what is evicted before the replies
	}
	mark := len(b.s.out.Buf)
	b.s.out.Errors = 0
	b.s.tracking.nestedError = b.s.tracking.nestedError[:0]
	b.s.unit.Reply, b.s.unit.Client, b.s.unit.Index, b.s.unit.Flushed = &b.s.out, b.s.id, 0, &b.s.flushed
	b.s.unit.Room, b.s.unit.Ran = largeData, 0
	b.s.large.claimRoom()
	start := time.Now()
	b.s.used = start
	b.s.sentUnit.Store(start.UnixNano())
	b.s.publish(false)
	var err error
	muted := b.s.out.Discard
	b.s.out.Discard = muted && !b.s.unit.Scripts() // a script's reply may ask for another run
	for again := true; again; {
		err = b.doUnit()
		again = err == nil && len(b.s.out.Buf)-mark+b.s.unit.Missing > largeData && b.s.large.awaitRoom(mark)
	}
	if err == nil && b.s.out.Errors > 0 {
		b.answerQueries(mark)
	}
	b.s.out.Discard = muted
	took := time.Since(start)
	// A command that waits is reported when its wait is over, as in Redis.
	waits := b.s.unit.Waiter != nil && err == nil && b.s.unit.Waiter.Blocked()
	ops := b.s.unit.Ops
	ran := len(ops)
	if b.s.unit.Ran > 0 && err == nil {
		ran = b.s.unit.Ran
	}
	b.s.unit.Ops = ops[:ran]
	if answered := b.s.srv.opts.Answered; answered != nil && err == nil && !b.s.auth.operator {
		answered(b.s.unit.Ops, took)
	}
	var last fsm.Op
	if waits {
		last = ops[len(ops)-1]
		b.s.unit.Ops = ops[:len(ops)-1]
	}
	if err == nil {
		b.reportUnit()
		b.reportSizes(b.s.out.Buf[mark:])
	}
	if err == nil && b.s.unit.Index > 0 {
		b.s.noteWrite(b.s.group, b.s.unit.Index)
	}
	if err != nil {
		b.s.out.Buf = b.s.out.Buf[:mark]
		b.answerAll(err, took)
	} else if b.s.out.Errors > 0 && !b.s.out.Discard {
		b.countErrors(b.s.out.Buf[mark:], took)
	} else {
		b.observeRuns(took)
	}
	b.s.perOp = max((len(b.s.out.Buf)-mark)/ran, b.s.perOp/4*3)
	if b.s.out.Discard {
		b.s.out.Buf = b.s.out.Buf[:mark]
	}
	w, g := b.s.unit.Waiter, b.s.group
	b.s.unit.Ops = ops
	b.emptyUnit(ran)
	if b.s.flushed {
		b.s.flushed = false
		if f := b.s.srv.opts.Flushed; f != nil {
			f()
		}
	}
	if b.s.delays > 0 {
		time.Sleep(b.s.delays)
		b.s.delays = 0
	}
	if waits {
		b.s.blocking.waited(last, took, w, g)
	}
}

// doUnit has the group run the unit.
func (b *batch) doUnit() error {
	if b.s.large.charged > 0 && !b.unitLogs {
		b.s.srv.copying <- struct{}{}
		defer func() { <-b.s.srv.copying }()
	}
	if b.stale {
		return b.s.group.DoStale(&b.s.unit)
	}
	if err := b.s.group.Do(&b.s.unit); err != nil {
		return b.s.withoutMaster(err)
	}
	return nil
}

// answerAll gives every step of the unit the reply for an error of its group.
func (b *batch) answerAll(err error, took time.Duration) {
	router := b.s.router()
	for i := range b.s.unit.Ops {
		op := &b.s.unit.Ops[i]
		if op.Raw != nil {
			b.s.out.Raw(op.Raw)
			continue
		}
		b.s.Error(replyFor(err, router.Cluster(), func() string { return router.Redirect(op.Slot) }))
		if errors.Is(err, store.ErrUncertain) {
			b.observe(b.s.srv.specOf(op), 1, took, true)
		} else {
			b.observeFailure(b.s.srv.specOf(op), false) // not executed
		}
	}
}

// observer returns who wants to know of the session's commands, nil if nobody does.
func (b *batch) observer() Observer {
	if b.s.auth.operator {
		return nil
	}
	return b.s.srv.opts.Observer
}

// observeRuns reports the unit's commands, equal neighbours together.
func (b *batch) observeRuns(took time.Duration) {
	if b.observer() == nil {
		return
	}
	ops := b.s.unit.Ops
	for i := 0; i < len(ops); {
		n := 1
		for ops[i].Cmd != nil && i+n < len(ops) && ops[i+n].Cmd == ops[i].Cmd {
			n++
		}
		b.observe(b.s.srv.specOf(&ops[i]), n, took, false)
		b.observeTx(ops[i].Tx, took)
		i += n
	}
}

// observeTx reports the commands of a transaction.
func (b *batch) observeTx(tx []fsm.Op, took time.Duration) {
	for i := range tx {
		if tx[i].Cmd != nil {
			b.observe(b.s.srv.specOf(&tx[i]), 1, took, false)
		}
	}
}

// countErrors looks into replies that contain errors: which commands failed,
// and with which codes. Replies without errors are never looked at.
func (b *batch) countErrors(replies []byte, took time.Duration) {
	for i := range b.s.unit.Ops {
		n := resp.Len(replies)
		if n <= 0 {
			return
		}
		one := replies[:n]
		replies = replies[n:]
		if b.s.unit.Ops[i].Raw != nil {
			continue
		}
		if b.s.unit.Ops[i].Tx != nil && one[0] == '*' {
			b.countNested(one, b.s.unit.Ops[i].Tx, took)
		}
		b.observeReply(b.s.srv.specOf(&b.s.unit.Ops[i]), one, took)
	}
}

// countNested does the same for a transaction.
func (b *batch) countNested(array []byte, tx []fsm.Op, took time.Duration) {
	rest := array[resp.HeadLen(array):]
	for i := range tx {
		n := resp.Len(rest)
		if n <= 0 {
			return
		}
		if tx[i].Cmd != nil {
			b.observeReply(b.s.srv.specOf(&tx[i]), rest[:n], took)
		} else if rest[0] == '-' {
			b.s.counts.countError(errorCode(rest[1:n]))
		}
		rest = rest[n:]
	}
}

// observed runs a command of the session and reports it.
func (b *batch) observed(spec *command.Spec, run func()) {
	if b.observer() == nil {
		run()
		return
	}
	before := b.s.errors
	start := time.Now()
	run()
	b.observe(spec, 1, time.Since(start), b.s.errors != before)
}

func (b *batch) observeFailure(spec *command.Spec, ran bool) {
	if o := b.observer(); o != nil && spec != nil {
		o.Failure(spec, ran)
	}
}

// rejection reports whether an error that a group replied says that the command
// wasn't run for the state the server is in.
func rejection(reply []byte) bool {
	for _, code := range [...]string{"-OOM ", "-NOREPLICAS ", "-MOVED ", "-MISCONF "} {
		if bytes.HasPrefix(reply, []byte(code)) {
			return true
		}
	}
	return false
}

// observeReply reports a command with its reply. A script's error that was one
// of its commands' has been counted.
func (b *batch) observeReply(spec *command.Spec, reply []byte, took time.Duration) {
	failed := reply[0] == '-'
	if failed && fsm.IsPanicReply(reply) {
		b.s.kill() // see panics.go
	}
	script := spec != nil && spec.Group == "scripting"
	if failed && !(script && len(b.s.tracking.nestedError) > 0 && bytes.HasPrefix(reply[1:], b.s.tracking.nestedError)) {
		b.s.counts.countError(errorCode(reply[1:]))
	}
	if failed && !script && rejection(reply) {
		b.observeFailure(spec, false)
		return
	}
	b.observe(spec, 1, took, failed)
}

func (b *batch) observe(spec *command.Spec, n int, took time.Duration, failed bool) {
	if o := b.observer(); o != nil && spec != nil {
		o.Commands(spec, n, took, failed)
	}
}
