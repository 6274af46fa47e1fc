package transport

import (
	"errors"
	"os"
	"time"

	"github.com/quorate/quorate/fsm"
)

const (
	errUnblocked = "UNBLOCKED client unblocked via CLIENT UNBLOCK"
	errDeposed   = "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)"
)

// blockage is what a session waits for. Safe for concurrent use.
type blockage interface {
	// End ends the wait and returns true, unless it has already ended.
	End(fsm.End) bool
	// Ended reports whether the wait has ended.
	Ended() bool
}

// addBlocking appends a command that may block, and runs the batch, because the client's later
// commands must wait too.
func (s *Session) addBlocking(op fsm.Op, size int, g Group, stale bool) {
	s.prepareBatch(&op, g, stale)
	s.batch.add(&op, size)
	s.batch.unit.Waiter = s.newWaiter(&op)
	s.auth.blocking.set(&op, nil)
	s.flush()
	s.auth.blocking.set(&fsm.Op{}, nil)
}

// waited waits for a blocked command, replies, and then reports it as Redis does: with the duration
// of its first attempt, as failed if it ended in an error, and to the slow log only if it was
// served.
func (s *Session) waited(op fsm.Op, took time.Duration, w *fsm.Waiter, g Group) {
	args := make([][]byte, len(op.Args)) // further reads may move the input buffer
	for i, a := range op.Args {
		args[i] = append([]byte(nil), a...)
	}
	op.Args, op.Sent = args, nil
	if !op.Writes() { // The writes before it have their replies.
		s.endWrite()
	}
	before := s.errors
	began, timeout := time.Now(), w.Timeout()
	if !s.blockPermitted(&op, w, timeout) {
		return
	}
	end, reply, err := w.TakeResult()
	// A client that is still connected sees fsm.Left only if its command was withdrawn.
	for end == fsm.Left || s.stopsInDoubt(err) || (g.OutlivesLeader() || s.retired.Load()) && unserved(&op, w, end, err) {
		if s.closes() {
			if s.mayResendAll() {
				s.ending = true // Its client sends the command to another node.
				return
			}
			if s.stopsInDoubt(err) {
				break
			}
			end = fsm.TimedOut // Without this reply, a library would repeat the pipeline's earlier write.
			break
		}
		if args := w.Args(); args != nil {
			op.Args = args // The wait continues, so "$" keeps its meaning.
		}
		if refusal := s.reauthorize(&op); refusal != "" {
			s.rejectBlocked(&op, refusal)
			return
		}
		if timeout > 0 && time.Since(began).Milliseconds() >= timeout {
			end = fsm.TimedOut
			break
		}
		s.auth.blocking.set(&op, nil)
		if w = s.waitAgain(op, g); w == nil {
			s.noteEffect(began)
			s.report.observe(s.srv.specs.of(&op), 1, took, s.errors != before)
			return
		}
		left := max(timeout-time.Since(began).Milliseconds(), min(timeout, 1)) // 0 means no limit.
		if !s.blockPermitted(&op, w, left) {
			return
		}
		end, reply, err = w.TakeResult()
	}
	if d := s.srv.opts.Delivery; d != nil && end == fsm.Served {
		d.Await()
	}
	if end == fsm.Served && !op.Writes() {
		if refusal := s.checkDelivery(op, g); refusal != "" {
			s.rejectBlocked(&op, refusal)
			return
		}
	}
	if end != fsm.TimedOut && op.Writes() {
		s.noteEffect(began)
	}
	if end == fsm.TimedOut && op.AcquiresLease() {
		s.Null() // The same reply as without WAIT.
	} else {
		s.answerWait(w, g, end, reply, err)
	}
	s.out.placeMessages() // the commands that arrived during the wait
	spec := s.srv.specs.of(&op)
	s.report.observe(spec, 1, took, s.errors != before)
	if end == fsm.Served {
		s.reportSize(spec, args, int64(len(reply)))
	}
	if o, took := s.srv.opts.Slow, time.Duration(op.Took()); o != nil && end == fsm.Served && o.Wants(took) {
		o.Slow(SlowCommand{spec, args, took, s.addr, s.name, s.auth.operator})
	}
}

// answerWait writes the reply of a blocking command.
func (s *Session) answerWait(w *fsm.Waiter, g Group, end fsm.End, reply []byte, err error) {
	router := s.router()
	redirect := func() string { return router.Redirect(w.Slot()) }
	switch end {
	case fsm.Served:
		if len(reply) > 0 && reply[0] == '-' {
			s.errors++
			s.counts.countError(errorCode(reply[1:]))
		}
		if len(s.out.Buf) == 0 && len(reply) > keepOutput() && !s.out.Discard {
			s.out.Buf = reply // A copy would double the memory of all clients that one write serves.
		} else {
			s.out.Raw(reply)
		}
		if i := w.Index(); i > 0 {
			s.noteWrite(g, i)
		}
	case fsm.Failed:
		s.Error(replyFor(err, router.Cluster(), redirect))
	case fsm.TimedOut:
		s.NullArray()
	case fsm.Unblocked:
		s.Error(errUnblocked)
	case fsm.Deposed:
		if router.Cluster() {
			if problem := s.srv.downFor(w.Slot()); problem != "" {
				s.Error(problem)
				return
			}
			s.Error(redirect())
			return
		}
		s.Error(errDeposed)
		s.ending = true // as Redis does
	}
}

// downFor returns why a command that is blocked on a slot must stop waiting, or "".
func (s *Server) downFor(slot int) string {
	if down := s.opts.ClusterDown; down != nil && slot >= 0 {
		return down(slot, Waits)
	}
	return ""
}

// endHopeless unblocks clients whose keys can no longer be written because the cluster is down.
func (s *Server) endHopeless() {
	if s.blocked.Load() == 0 || s.opts.ClusterDown == nil {
		return
	}
	for _, c := range s.sessions.all() {
		if b := c.blocked.Load(); b != nil {
			if w, ok := (*b).(*fsm.Waiter); ok && s.downFor(w.Slot()) != "" {
				w.End(fsm.Deposed)
			}
		}
	}
}

// block waits for b for at most timeout ms, or indefinitely if timeout is 0. Meanwhile push
// messages are sent, and input is read up to the query buffer limit to detect a disconnection. It
// returns false if the session must end.
func (s *Session) block(b blockage, timeout int64) bool {
	defer func(start time.Time) { s.waitTime += time.Since(start) }(time.Now())
	if !s.write() || s.gone.Load() { // send the earlier replies
		b.End(fsm.Left)
		s.killed.Store(true)
		return false
	}
	var deadline time.Time
	if timeout > 0 {
		s.srv.timed.Add(1)
		defer s.srv.timed.Add(-1)
		deadline = time.Now().Add(time.Duration(min(timeout, maxTimeout)) * time.Millisecond)
	}
	s.srv.blocked.Add(1)
	s.blocked.Store(&b)
	if s.retired.Load() { // Retire may have just missed this wait
		b.End(fsm.Deposed)
	}
	s.publish(false)
	alive := s.blockedRead(b, deadline)
	if !alive && !b.End(fsm.Left) {
		// Do this while the client still counts as blocked, so that later pushes do not go to it.
		endedThere(b, fsm.Left)
	}
	s.out.queue.begin()
	s.blocked.Store(nil)
	s.srv.blocked.Add(-1)
	s.conn.SetReadDeadline(time.Time{})
	if !alive {
		s.killed.Store(true)
	}
	return alive
}

// maxTimeout is longer than any process runs, and fits into a time.Duration.
const maxTimeout = int64(100*365*24*time.Hour) / int64(time.Millisecond)

// blockedRead queues input until b has ended. Whatever ends b, including the deadline, interrupts
// the read.
func (s *Session) blockedRead(b blockage, deadline time.Time) (alive bool) {
	s.in.pooled = nil // the waiting command's arguments point into it, so no other session may get it
	s.in.compact()
	s.out.queue.rest()
	for {
		// Set the deadline before the checks, so that it cannot overwrite a later interruption.
		s.conn.SetReadDeadline(deadline)
		switch {
		case b.Ended():
			return true
		case s.killed.Load(), s.gone.Load():
			return false
		case s.srv.closing.Load() && b.End(fsm.Left): // Otherwise it is being served, or waits elsewhere.
			return true
		case !deadline.IsZero() && !time.Now().Before(deadline):
			if b.End(fsm.TimedOut) {
				return true
			}
			deadline = time.Time{} // it is being served
			continue
		}
		if err := s.in.enqueue(); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return false
		}
	}
}

// clientUnblock implements CLIENT UNBLOCK client-id [TIMEOUT | ERROR].
func clientUnblock(s *Session, args [][]byte) {
	end := fsm.TimedOut
	switch len(args) {
	case 3:
	case 4:
		switch {
		case equalFold(args[3], "TIMEOUT"):
		case equalFold(args[3], "ERROR"):
			end = fsm.Unblocked
		default:
			s.Error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
			return
		}
	default:
		s.Error("ERR unknown subcommand or wrong number of arguments for '" + cString(args[1], 128) + "'. Try CLIENT HELP.")
		return
	}
	id, ok := parseLength(args[2])
	if !ok {
		s.Error(errNotInteger)
		return
	}
	c := s.srv.sessions.find(id)
	if c == nil {
		s.Int(s.others.count("CLIENT UNBLOCK", args))
		return
	}
	if !s.reaches(c) {
		s.Int(0)
		return
	}
	if b := c.blocked.Load(); b != nil && ((*b).End(end) || endedThere(*b, end)) {
		s.Int(1)
		return
	}
	s.Int(0)
}
