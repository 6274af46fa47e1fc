package regions

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/monotonic"
	"github.com/quorate/quorate/resp"
)

// This file lets clients read their own writes in a region that forwards writes to another. A write
// is pending if it was acknowledged before it was replicated back (pending.go). Its marks are the
// version vectors that the local slots must reach to include it.
//
// A read that depends on a pending write is sent to the primary region if possible, unless several
// regions write. Otherwise it waits briefly for the write, and then fails. All other reads run here
// as usual.

const errWritePending = "TRYAGAIN This region has not yet received an acknowledged write that the command may read, " +
	"nothing was executed: retry, or check REGIONS"

// neededBy returns the marks that an operation of a batch needs before it may run in this region,
// and how long it may wait for them. Clients that accept stale data, after READONLY (u.Nearby) or
// in an active-active database (s.All), need marks only if they have made a pending write
// themselves. Keys that a pattern assigns to this region need none, whatever else is pending in
// their slots, so they stay available while the other regions are unreachable.
func (ss *sessions) neededBy(s *state, u *fsm.Unit, op *fsm.Op) (marks, time.Time) {
	if op.Raw != nil || op.Internal() || op.Writes() && !u.ReadOnly {
		return marks{}, time.Time{}
	}
	return ss.forwarder.pending.neededBy(op, u.Client, u.Nearby || s.All, func(key []byte) bool {
		h := s.HomeOf(key)
		return h != nil && h.Region == s.ID && h.Ready && !u.ReadOnly
	})
}

// afterOwnWrites calls run for a batch, or for its first operations, unless they could miss a
// pending write.
func (ss *sessions) afterOwnWrites(s *state, u *fsm.Unit, run func(*fsm.Unit) error) error {
	if !ss.forwarder.pending.some.Load() {
		return run(u)
	}
	var need marks
	var until time.Time
	n := slices.IndexFunc(u.Ops, func(op fsm.Op) bool {
		need, until = ss.neededBy(s, u, &op)
		return !need.empty() && !need.reached(ss.forwarder.ctx, ss.opt.Server)
	})
	if n < 0 {
		return run(u)
	}
	deadline := time.Now().Add(arrivalTimeout)
	if !s.Merges && !u.ReadOnly && s.Ready && !s.Out && !ss.forwarder.primaryUnreachable(s) && !slices.ContainsFunc(u.Ops, staysHere) {
		err := ss.forwarder.read(s, u, deadline)
		if _, refused := errors.AsType[notRun](err); !refused {
			return err
		}
	}
	if n > 0 {
		return u.RunFirst(n, run)
	}
	if until.After(deadline) {
		until = deadline
	}
	switch arrived := ss.forwarder.awaitUntil(&need, until); {
	case !arrived:
		u.Reply.Error(errWritePending)
		u.EndAt(1)
		return nil
	case len(u.Ops) > 1:
		return u.RunFirst(1, run)
	}
	return run(u)
}

// read sends a batch of reads to the primary region, whose answer must begin by the deadline. After
// a timeout, pipelines are not sent for a while: each of their reads would wait again.
func (t *forwarder) read(s *state, u *fsm.Unit, deadline time.Time) error {
	switch last := len(u.Ops) - 1; {
	case last == 0:
	case monotonic.Since(t.stalled.Load()) < arrivalTimeout:
		return notRun(errPrimaryUnreachable)
	case u.Waiter != nil: // the other replies must not wait for a blocking read
		return u.RunFirst(last, func(part *fsm.Unit) error { return t.read(s, part, deadline) })
	}
	ctx, cancel := context.WithDeadline(t.ctx, deadline)
	defer cancel()
	l, err := t.connect(ctx, s, s.Home)
	if err == nil {
		defer t.links.give(l)
		l.timeout = max(time.Until(deadline), time.Millisecond)
		err = t.send(s, l, u)
	}
	if err != nil && !time.Now().Before(deadline) {
		t.stalled.Store(monotonic.Now())
	}
	return err
}

// staysHere reports whether an operation keeps its batch from being sent to the primary region as a
// read. Writes, watched transactions and reads of the script cache (opNeedsPrimary) are not plain
// reads, and the session routes them separately. A cursor is valid only in the region that returned
// it.
func staysHere(op fsm.Op) bool {
	return opNeedsPrimary(op) || anyCommand(&op, func(c *fsm.Command) bool { return strings.HasSuffix(c.Name, "SCAN") })
}

// readLocally answers a batch of reads from this region's data.
func (ss *sessions) readLocally(s *state, u *fsm.Unit) error {
	return ss.afterOwnWrites(s, u, func(part *fsm.Unit) error { return readHere(ss.groups(), part) })
}

// missesPendingWrite reports whether a batch depends on a pending write. It is for a replica that
// has lost its shard's primary, and so cannot find out whether the write has arrived. Such a
// replica refuses the batch instead of answering from stale data.
func (ss *sessions) missesPendingWrite(s *state, u *fsm.Unit) bool {
	return s.hasRegions() && ss.forwarder.pending.some.Load() && slices.ContainsFunc(u.Ops, func(op fsm.Op) bool {
		need, _ := ss.neededBy(s, u, &op)
		return !need.empty()
	})
}

// AwaitAllKeys prepares for a read of all keys that can run only in this region, and that does not
// go through Sessions, such as FT.SEARCH or TS.MRANGE. It waits for pending writes as a SCAN would,
// which also depends on all keys and is never forwarded. It returns the error reply, or "" if the
// read may proceed.
func (r *Regions) AwaitAllKeys(client int64, nearby bool) string {
	ss := r.sessions
	if r.Sessions() == nil {
		return ""
	}
	if ss.starting() && ss.awaitStartupCheck() != nil || ss.loads(ss.membership.now()) {
		return "LOADING This region does not have all data yet"
	}
	s, scan := ss.membership.now(), fsm.Op{Cmd: fsm.CommandOf("SCAN"), Args: [][]byte{[]byte("SCAN"), []byte("0")}, Slot: -1}
	u := &fsm.Unit{Ops: []fsm.Op{scan}, Reply: &resp.Writer{Proto: 2}, Client: client, Nearby: nearby}
	if !s.hasRegions() || !s.Merges && ss.writesHere(s) {
		return ""
	}
	if ss.afterOwnWrites(s, u, func(*fsm.Unit) error { return nil }) != nil || u.Reply.Errors > 0 {
		return errWritePending
	}
	return ""
}
