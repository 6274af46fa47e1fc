package transport

import (
	"bytes"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/store"
)

// A command such as BLPOP or XREAD can block for long, and must not deliver data after its user has
// lost the ACL permission for it. This file applies changes of permissions to blocked commands.
//
// A blocked command may be served on another node, which does not know its user. Checking only the
// reply would lose the element that a pop has already removed. Therefore:
//
//   - A change of users withdraws the commands that it forbids. It waits for that before it is
//     acknowledged, but at most for withdrawTimeout. A write that was already being served precedes
//     the change, and keeps its reply.
//   - A command is checked before each further attempt.
//   - A read is checked again before its reply is sent.
//
// Only the shard knows whether a stream belongs to a capture, which reveals changes of other keys,
// so stream readers carry their rules (fsm.RunAs). If these are outdated, XREADGROUP is withdrawn
// and sent again. XREAD stays, because below rules.Tickets a second attempt with the ID "$" could
// skip entries.

// withdrawTimeout limits how long a change of users waits for blocked commands to end.
const withdrawTimeout = 500 * time.Millisecond

// blockingCall is the blocking command that a session is running. It is safe for concurrent use.
type blockingCall struct {
	mu     sync.Mutex
	op     fsm.Op      // Cmd is nil if there is none.
	waiter *fsm.Waiter // It is nil until the shard reports that the command waits.

	withdrawn atomic.Bool // See fsm.Unit.Withdrawn.
}

func (c *blockingCall) set(op *fsm.Op, w *fsm.Waiter) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.op, c.waiter = *op, w
	c.withdrawn.Store(false)
}

// satisfies reports whether there is a command, and f returns true for it. The session cannot reuse
// the command's arguments while f runs.
func (c *blockingCall) satisfies(f func(*fsm.Op, *fsm.Waiter) bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.op.Cmd != nil && f(&c.op, c.waiter)
}

// withdrawForbidden ends the blocked commands that may no longer be served, and waits for that.
func (s *Server) withdrawForbidden() {
	pending := s.sessions.all()
	for deadline := time.Now().Add(withdrawTimeout); ; time.Sleep(time.Millisecond) {
		pending = slices.DeleteFunc(pending, (*Session).withdrawIfForbidden)
		if len(pending) == 0 || time.Now().After(deadline) {
			return
		}
	}
}

// withdrawIfForbidden ends the session's wait with fsm.Left if its command may no longer be served.
// It returns false while such a command is still running. It is safe for concurrent use.
func (s *Session) withdrawIfForbidden() (done bool) {
	return !s.auth.blocking.satisfies(func(op *fsm.Op, w *fsm.Waiter) (running bool) {
		_, d := s.currentDenial(op)
		checkedLater := w != nil && !op.Writes()
		switch {
		case d.Reason == security.Allowed && (checkedLater || !s.carriesOutdatedRules(op)):
			return false
		case w != nil:
			return !w.End(fsm.Left) && !w.Ended()
		}
		s.auth.blocking.withdrawn.Store(true)
		return true
	})
}

// withdraws implements fsm.Unit.Withdrawn.
func (s *Session) withdraws() bool { return s.auth.blocking.withdrawn.Load() || s.srv.closing.Load() }

// doPermitted runs a batch. A blocking command that waits in another region does so inside Do, as
// the batch's only operation. If it is withdrawn there, it is refused or sent with the new rules. If
// the server is closing, it ends like a local wait instead.
func (s *Session) doPermitted(g Group, u *fsm.Unit) error {
	for {
		err := g.Do(u)
		if !errors.Is(err, store.ErrAbandoned) || u.Waiter == nil || !s.withdraws() || s.killed.Load() {
			return err
		}
		if s.srv.closing.Load() {
			u.Waiter = u.Waiter.Again()
			u.Waiter.Elsewhere(u.Ops[0].Slot, 0, func(fsm.End) {})
			u.Waiter.Finish(fsm.Left, nil, 0, nil)
			return nil
		}
		if refusal := s.reauthorize(&u.Ops[0]); refusal != "" {
			u.Reply.Error(refusal)
			return nil
		}
		s.auth.blocking.set(&u.Ops[0], nil)
		s.withdrawIfForbidden() // The rules may have changed again.
		u.Waiter = u.Waiter.Again()
	}
}

// currentDenial checks a command against the current rules of the session's user.
func (s *Session) currentDenial(op *fsm.Op) (*command.Spec, security.Denial) {
	spec, u := s.srv.specs.of(op), s.User()
	if u.Gone() {
		return spec, security.Denial{Reason: security.Command}
	}
	return spec, u.Rules().Check(spec, op.Args, op.DB)
}

// carriesOutdatedRules reports whether a command may read a capture under rules that have changed.
func (s *Session) carriesOutdatedRules(op *fsm.Op) bool {
	may := s.User().Rules()
	return s.limitsCaptures(may, op.Cmd) && (op.RunAs == nil || op.RunAs.Rules != may.Permissions())
}

// blockPermitted is like block, and also ends the wait if the user loses the permission for op.
func (s *Session) blockPermitted(op *fsm.Op, w *fsm.Waiter, timeout int64) bool {
	s.auth.blocking.set(op, w)
	s.withdrawIfForbidden() // The rules may have changed since the command was admitted.
	return s.block(w, timeout)
}

// reauthorize returns the error reply if a blocked command is no longer permitted. Otherwise, it
// gives op the current rules.
func (s *Session) reauthorize(op *fsm.Op) (refusal string) {
	spec, d := s.currentDenial(op)
	if d.Reason != security.Allowed {
		s.logDenied(d.Reason, security.TopLevel, d.Object(spec, op.Args), s.User().Name, s.currentInfo())
		return errNoPerm(d.Reason, spec)
	}
	if s.carriesOutdatedRules(op) {
		s.renewRules(op)
	}
	return ""
}

// renewRules gives a command the current rules of the session's user, if it needs them to run.
func (s *Session) renewRules(op *fsm.Op) {
	node := s.srv.opts.Table.Find(op.Args[0])
	if node != nil && node.IsContainer() && len(op.Args) > 1 {
		node = node.Sub(op.Args[1])
	}
	if node != nil {
		op.RunAs = s.runAs(s.User(), node)
	}
}

// reauthorizeBatch replaces the commands that have been forbidden since their admission with errors.
// A client can delay the rest of a batch for minutes, by not reading the replies to its first part.
func (s *Session) reauthorizeBatch() {
	if b := &s.batch; b.rules != s.User().Rules() {
		if s.reauthorizeAll(b.unit.Ops); b.unit.Ops[len(b.unit.Ops)-1].Raw != nil {
			b.unit.Waiter = nil
		}
	}
}

// reauthorizeAll is reauthorizeBatch for the operations of a batch or the steps of a transaction.
func (s *Session) reauthorizeAll(ops []fsm.Op) {
	for i := range ops {
		op := &ops[i]
		// A transaction with connection commands is not checked again, because one such as AUTH may
		// change the user midway. Its client cannot delay it, because it is a batch of its own.
		if !slices.ContainsFunc(op.Tx, func(step fsm.Op) bool { return bytes.Equal(step.Raw, placeholder) }) {
			s.reauthorizeAll(op.Tx)
		}
		spec := s.srv.specs.of(op)
		if spec == nil {
			continue
		}
		if refusal := s.firstRefusal(op); refusal != "" {
			s.counts.countError(errorCode([]byte(refusal)))
			s.report.observeFailure(spec, false)
			*op = fsm.Op{Raw: []byte("-" + refusal + "\r\n"), Slot: -1}
		} else {
			s.renewRules(op)
		}
	}
}

// firstRefusal calls reauthorize for a command, or for the commands that it wraps.
func (s *Session) firstRefusal(op *fsm.Op) (refusal string) {
	if !fsm.Wraps(op.Cmd) {
		return s.reauthorize(op)
	}
	inner, _ := op.Wrapped()
	// Wrapped represents the check of FENCE as a LEASE INFO, which the client has not sent.
	if len(inner) > 1 && inner[0].Cmd == leaseInfo {
		inner = inner[1:]
	}
	for i := 0; i < len(inner) && refusal == ""; i++ {
		if s.srv.specs.of(&inner[i]) != nil {
			refusal = s.reauthorize(&inner[i])
		}
	}
	return refusal
}

var leaseInfo = fsm.CommandOf("LEASE INFO")

// checkDelivery returns the error that replaces the reply of a blocked read, or "". If the read
// carried outdated rules, it runs again without blocking, so that the shard checks the new ones.
func (s *Session) checkDelivery(op fsm.Op, g Group) (refusal string) {
	carried := op.RunAs
	if refusal = s.reauthorize(&op); refusal != "" || op.RunAs == carried {
		return refusal
	}
	op.Before = nil
	u := s.newUnit(&resp.Writer{Proto: 2}, op)
	if err := g.Do(&u); err != nil {
		router := s.router()
		return replyFor(err, router.Cluster(), func() string { return router.Redirect(max(op.Slot, 0)) })
	}
	if reply := u.Reply.Buf; len(reply) > 0 && reply[0] == '-' {
		return string(reply[1 : len(reply)-2])
	}
	return ""
}

// rejectBlocked replies with an error to a command that has waited, and counts it as rejected.
func (s *Session) rejectBlocked(op *fsm.Op, refusal string) {
	s.Error(refusal)
	s.out.placeMessages()
	s.report.observeFailure(s.srv.specs.of(op), false)
}
