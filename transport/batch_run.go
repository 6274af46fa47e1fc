package transport

import (
	"errors"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/monotonic"
	"github.com/quorate/quorate/internal/pin"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/store"
)

// addCommand appends a data command to the batch. It runs the batch first if that is for another
// shard, and afterward if it is full.
func (s *Session) addCommand(node *Node, args [][]byte, at *slotLocation) {
	g, stale := at.group, at.stale
	size := 0
	for _, a := range args {
		size += len(a)
	}
	op := fsm.Op{Args: args, Sent: s.in.sentAs(args), DB: s.db, Slot: at.slot, Across: at.slots}
	s.fillOp(&op, node, s.User())
	if op.Cmd.Aside != nil {
		// Run it alone, so that it does not wait for whatever delays other commands.
		s.flush()
		s.addOp(&op, size, g, stale)
		s.flush()
		return
	}
	if op.Cmd.RunsScript() && !s.role.Has(RefusesWrites) && !stale {
		op.Try = g.WorthTrying(op.Cmd, args)
	}
	if op.Cmd.MayWait(args) {
		s.addBlocking(op, size, g, stale)
		return
	}
	s.addOp(&op, size, g, stale)
}

func (s *Session) addOp(op *fsm.Op, size int, g Group, stale bool) {
	s.prepareBatch(op, g, stale)
	s.batch.add(op, size)
	s.flushFull()
}

// prepareBatch makes the batch ready for op. It runs the collected operations first if they go to
// another shard or run in a different way.
func (s *Session) prepareBatch(op *fsm.Op, g Group, stale bool) {
	b := &s.batch
	readOnly := (stale || s.role.Has(RefusesWrites)) && !keepsScripts(op.Cmd)
	if stale && op.Cmd != nil && op.Cmd.RunsHere() {
		readOnly = s.router().Cluster()
	}
	if len(b.unit.Ops) > 0 && (b.group != g || b.stale != stale || b.unit.ReadOnly != readOnly || b.unit.Nearby != s.readonly) {
		s.flush()
	}
	b.unit.ReadOnly, b.unit.Nearby = readOnly, s.readonly
	logged := b.wouldLog(op)
	if b.conflicts(op, logged, &s.srv.largeSeen) {
		s.flush()
	}
	b.noteKind(op, logged)
	b.group, b.stale = g, stale
}

// flushFull runs the batch if it is full.
func (s *Session) flushFull() {
	if s.batch.full(s.srv.opts.Limits) {
		s.flush()
	}
}

// beginSide redirects replies to the side buffer if the batch is not empty, so that they follow the
// replies of the collected commands.
func (s *Session) beginSide() {
	if len(s.batch.unit.Ops) > 0 {
		s.Writer = &s.batch.side
		s.batch.sideMark = len(s.batch.side.Buf)
	}
}

// endSide adds the reply in the side buffer to the batch.
func (s *Session) endSide() {
	b := &s.batch
	if s.Writer == &s.out.Writer {
		return
	}
	s.Writer = &s.out.Writer
	raw := b.side.Buf[b.sideMark:len(b.side.Buf):len(b.side.Buf)]
	if len(raw) == 0 {
		return // replies are off
	}
	b.add(&fsm.Op{Raw: raw, Slot: -1}, len(raw))
	s.flushFull()
}

// replyInOrder writes a reply that is already known, after those of the collected commands.
func (s *Session) replyInOrder(write func()) {
	s.beginSide()
	write()
	s.endSide()
}

// partsTogether is how long the small replies of a batch's parts are collected for one write.
const partsTogether = 5 * time.Millisecond

// flush sends the batch to its shard, waits for the replies and empties it. The shard may run it in
// several parts. After large replies, the next part waits until the client has taken them.
//
// It returns false if the session has been killed. Some of the batch may then have been dropped, so
// no later command may have an effect.
func (s *Session) flush() bool {
	b := &s.batch
	var written time.Time // when the client last got replies of this batch
	for len(b.unit.Ops) > 0 {
		// Skip reads for a client that is gone. Their replies may be large and come from another
		// node.
		if s.killed.Load() || s.gone.Load() && !b.unit.Writes() {
			b.drop(len(b.unit.Ops))
			break
		}
		if s.closes() {
			s.limitDrain()
		}
		if !b.unit.Writes() {
			s.runUnit()
		} else if !s.runWrites() {
			s.killed.Store(true)
			continue
		}
		if written.IsZero() {
			written = s.used
		}
		if len(b.unit.Ops) == 0 || !s.out.due() && s.out.large.charged == 0 && s.used.Sub(written) < partsTogether {
			continue
		}
		if written = s.used; !s.write() {
			s.killed.Store(true)
		}
	}
	return !s.killed.Load()
}

// runUnit runs the batch. A read-only batch may stop early if its replies are large.
func (s *Session) runUnit() {
	b := &s.batch
	s.admitted.forget()
	if b.evictsFirst() {
		b.group.MakeRoom()
		s.out.placeMessages() // notifications of evictions precede the replies
	}
	mark := len(s.out.Buf)
	b.budget, s.out.Errors = retry.Budget{}, 0
	s.report.nestedError = s.report.nestedError[:0]
	b.unit.Room, b.unit.Index = largeData(), 0
	s.out.large.claimRoom(b, &s.out.Writer)
	start := time.Now()
	s.used = start
	s.sentUnit.Store(monotonic.Of(start))
	s.publish(false)
	var err error
	muted := s.out.Discard
	s.out.Discard = muted && !b.unit.Scripts() // A script without a reply does not count as busy.
	for again := true; again; {
		err = s.runMetered(mark)
		large := b.unit.Missing > 0 || len(s.out.Buf)-mark+b.unit.Missing > largeData()
		again = err == nil && large && s.out.large.awaitRoom(&b.unit, &s.out.Writer, &s.out.buffer, mark)
	}
	if err == nil && b.unit.FirstRetryable() >= 0 {
		s.complete(&b.unit, mark, b.send)
	}
	s.out.Discard = muted
	took := time.Since(start)
	// A command that waits is reported when its wait is over, as in Redis.
	waits := b.unit.Waiter != nil && err == nil && b.unit.Waiter.Blocked()
	if err != nil {
		b.unit.ClearResults()
	}
	ops, ran := b.unit.Ops, len(b.unit.Attempted())
	b.unit.Ops = ops[:ran]
	if answered := s.srv.opts.Answered; answered != nil && err == nil && !s.auth.operator {
		answered(b.unit.Ops, took)
	}
	var last fsm.Op
	if waits {
		last = ops[len(ops)-1]
		b.unit.Ops = ops[:len(ops)-1]
	}
	if err == nil {
		s.verifyReplies(&b.unit, mark)
		s.reportUnit()
		s.reportSizes(mark)
	}
	if err == nil && b.unit.Index > 0 {
		s.noteWrite(b.group, b.unit.Index)
	}
	if !noPrimary(err) && !errors.Is(err, store.ErrAbandoned) && b.unit.Writes() {
		s.noteEffect(start)
	}
	if err != nil {
		s.out.Buf = s.out.Buf[:mark]
		s.answerAll(err, took)
	} else if s.out.Errors > 0 && !s.out.Discard {
		s.report.countErrors(&b.unit, mark, took)
	} else {
		s.report.observeRuns(b.unit.Ops, took)
	}
	b.perOp = max((len(s.out.Buf)-mark+len(s.out.attached.value))/ran, b.perOp/4*3)
	if s.out.Discard {
		s.out.Buf = s.out.Buf[:mark]
	}
	w, g := b.unit.Waiter, b.group
	b.unit.Ops = ops
	b.drop(ran)
	if s.flushed {
		s.flushed = false
		if f := s.srv.opts.Flushed; f != nil {
			f()
		}
	}
	if s.delays > 0 {
		time.Sleep(s.delays)
		s.delays = 0
	}
	if waits {
		s.waited(last, took, w, g)
	}
}

// doUnit passes the batch to its shard.
func (s *Session) doUnit() error {
	if s.batch.unit.ClearResults(); s.pipeline.refusing() {
		return store.ErrNotLeader
	}
	attaches := s.out.Attacher != nil && s.out.large.charged <= pin.MaxBytes
	if s.out.large.charged > 0 && !s.batch.logged && !attaches {
		s.srv.copying <- struct{}{}
		defer func() { <-s.srv.copying }()
	}
	if s.batch.stale {
		return s.batch.group.DoStale(&s.batch.unit)
	}
	if err := s.doPermitted(s.batch.group, &s.batch.unit); err != nil {
		return s.withoutMaster(err)
	}
	return nil
}

// answerAll replies to every operation of the batch with the shard's error.
func (s *Session) answerAll(err error, took time.Duration) {
	for i := range s.batch.unit.Ops {
		op := &s.batch.unit.Ops[i]
		if op.Raw != nil {
			s.out.Raw(op.Raw)
			continue
		}
		s.refuse(err, op.Slot)
		if errors.Is(err, store.ErrUncertain) {
			s.report.observe(s.srv.specs.of(op), 1, took, true)
		} else {
			s.report.observeFailure(s.srv.specs.of(op), false) // not executed
		}
	}
}

// observed runs a connection command and reports it.
func (s *Session) observed(spec *command.Spec, run func()) {
	if s.report.observer == nil {
		run()
		return
	}
	before := s.errors
	start := time.Now()
	run()
	s.report.observe(spec, 1, time.Since(start), s.errors != before)
}
