package transport

import (
	"errors"
	"strings"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/store"
)

// This file lets a blocking command, such as BLPOP, survive a failover or a slot migration. The
// command waits at its shard's primary (fsm.Waiter), which may be another node. If that wait ends
// without effect, the session sends the command again, and the client stays blocked.

// unserved reports whether a wait ended without effect, because the primary changed or the keys
// moved to another shard.
func unserved(op *fsm.Op, w *fsm.Waiter, end fsm.End, err error) bool {
	return end == fsm.Deposed || w.Moved() || end == fsm.Failed && withoutEffect(op, err)
}

// withoutEffect reports whether a command has failed for lack of a primary, and can be sent again.
func withoutEffect(op *fsm.Op, err error) bool {
	return noPrimary(err) || errors.Is(err, store.ErrUncertain) && !op.Writes()
}

// endedThere waits for a command that is blocked on another node to end, and reports whether it
// ended in the requested way.
func endedThere(b blockage, end fsm.End) bool {
	w, ok := b.(*fsm.Waiter)
	if !ok || !w.IsElsewhere() {
		return false
	}
	for deadline := time.Now().Add(othersTimeout); !w.Ended() && time.Now().Before(deadline); {
		time.Sleep(time.Millisecond / 2)
	}
	how, _, _ := w.Result()
	return how == end
}

func (s *Session) newWaiter(op *fsm.Op) *fsm.Waiter {
	return &fsm.Waiter{Wake: s.interrupt, Before: op.Before, Found: s.out.queue.holdBack, Client: s.id}
}

// outagePause is how long a blocked command rests between two attempts that find no primary.
const outagePause = 100 * time.Millisecond

// waitAgain retries a command whose wait ended without effect. It returns nil if the command was
// answered immediately. If there is still no primary, it returns a wait that soon ends as fsm.Deposed.
func (s *Session) waitAgain(op fsm.Op, g Group) *fsm.Waiter {
	if !s.router().Cluster() {
		if _, refusal := s.router().Route(0); strings.HasPrefix(refusal, "CLUSTERDOWN") { // The node will never serve again.
			s.Error(refusal)
			return nil
		}
	}
	u := s.newUnit(&s.out.Writer, op)
	u.Waiter, u.Abandoned = s.newWaiter(&op), s.abandoned
	s.endWrite() // The earlier replies were sent before the wait, so the gate may stop this attempt.
	err := store.ErrNotLeader
	if !op.Writes() || s.beginWrite() {
		err = s.doPermitted(g, &u)
	}
	switch {
	case withoutEffect(&op, err) && !s.router().Cluster():
		s.endWrite()
		w := s.newWaiter(&op)
		w.Elsewhere(op.Slot, 0, func(fsm.End) {}) // Finish reports a requested end.
		time.AfterFunc(outagePause, func() { w.Finish(fsm.Deposed, nil, 0, nil) })
		return w
	case err != nil:
		s.Error(s.refusalOf(&fsm.Op{Slot: max(op.Slot, 0)}, err))
	case u.Waiter.Blocked():
		return u.Waiter
	case u.Index > 0:
		s.noteWrite(g, u.Index)
	}
	return nil
}
