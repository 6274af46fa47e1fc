package regions

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport"
)

// Other regions forward their clients' writes and WATCH commands to the primary region of the keys.
// This file executes them, and returns marks: the replication positions that the sender must reach
// before its clients can read the result locally.
//
// An error reply to a batch means that nothing was executed, so the sender retries. Otherwise the
// answer is:
//
//	uvarint operations executed (0: all), uvarint error replies, bytes replies, marks, results
//
// The results tell the sender which operations did not run, and what they need for a retry
// (fsm.Unit.AppendResults). Releases up to 0.7.0 send no results, and ignore them.

var errNotPrimary = errors.New("this region is not the primary region")

// requirePrimary returns the membership and the local shards if this region executes writes. When
// several regions write, fits must also confirm that the request belongs here.
func (r *Regions) requirePrimary(fits func(*state) bool) (*state, transport.Group, error) {
	s, local := r.membership.now(), r.opt.Server.Groups()
	is := func() bool { return s.hasRegions() && r.sessions.writesHere(s) && (!s.Merges || fits(s)) }
	if !is() {
		s, _ = r.membership.fresh() // The sender may know of a change before this node does.
	}
	if !is() || local == nil || r.Asleep() {
		return nil, nil, errNotPrimary
	}
	return s, local, nil
}

// readAnywhere filters keys, in place, to those that other regions read locally and must therefore
// wait for. It omits the keys that a pattern assigns to one region while several regions write,
// because reads of those are normally forwarded too.
func readAnywhere(s *state, keys []namedKey) []namedKey {
	return slices.DeleteFunc(keys, func(k namedKey) bool {
		h := s.HomeOf(k.key)
		return s.Merges && h != nil && h.Region != 0
	})
}

// serveWatch implements callWatch. The request is a uvarint database number followed by
// length-prefixed keys. The answer is the marks of the keys.
func (r *Regions) serveWatch(g *inboundLink, request []byte) ([]byte, error) {
	in := wire.Reader{Rest: request}
	db := in.Number()
	var keys [][]byte
	var named []namedKey
	for len(in.Rest) > 0 {
		keys = append(keys, in.Bytes())
		named = append(named, namedKey{int(db), keys[len(keys)-1]})
	}
	if in.Bad || db >= uint64(r.opt.Config.Current().DatabaseCount()) {
		return nil, pieces.ErrForm
	}
	s, local, err := r.requirePrimary(func(s *state) bool { at, ready := watchesAt(s, keys); return at == s.ID && ready })
	if err != nil {
		return nil, err
	}
	if g.watch == nil {
		g.watch, g.watched = &fsm.Watch{}, local
	}
	if g.watched != local { // The server has gained other nodes since the watch began.
		return nil, errNotPrimary
	}
	if err := watchHere(local, g.watch, int(db), keys); err != nil {
		return nil, err
	}
	newest, err := vectorsOf(r.opt.Server, readAnywhere(s, named))
	return (&marks{slots: newest}).append(nil), err
}

// serveRun implements callRun: it executes a forwarded batch for the other region's client. A
// transaction uses the watch that serveWatch has stored with the connection g. The reply
// errNotPrimary makes the sender retry.
func (r *Regions) serveRun(s *transport.Session, g *inboundLink, request []byte) ([]byte, error) {
	held := func(uint64) *fsm.Watch {
		if g.watched != r.opt.Server.Groups() {
			return nil
		}
		return g.watch
	}
	u, err := fsm.ParseForward(request, r.opt.Config.Current().DatabaseCount(), held, &fsm.Notification{})
	if err != nil || slices.ContainsFunc(u.Ops, isNodeOnly) || u.Waiter != nil && len(u.Ops) > 1 {
		return nil, errors.Join(err, pieces.ErrForm)
	}
	var its route
	now, local, err := r.requirePrimary(func(now *state) bool {
		var n int
		its, n = r.sessions.routeOfUnit(now, u)
		return n == len(u.Ops) && its.to == now.ID && !its.waits
	})
	if err != nil {
		return nil, err
	}
	u.Client, u.Room, u.Measure = s.ID(), 0, 0
	over := make(chan struct{}, 1)
	if u.Waiter != nil {
		u.Waiter = &fsm.Waiter{Client: s.ID(), Wake: func() { over <- struct{}{} }}
	}
	for i := range u.Ops {
		op := &u.Ops[i]
		// A single script is first tried as a read, which needs no log entry if it does not write.
		op.Try = len(u.Ops) == 1 && op.Cmd != nil && op.Cmd.RunsScript() && local.WorthTrying(op.Cmd, op.Args)
	}
	var written writtenKeys
	written.observe(u.Ops)
	if now.Merges {
		err = r.sessions.run(now, local, u, its)
	} else {
		err = local.Do(u)
	}
	if err == nil && u.Waiter != nil && u.Waiter.Blocked() {
		err = r.wait(s, u, over)
	}
	if _, refused := errors.AsType[notRun](err); refused || errors.Is(err, errNotPrimary) || err == nil && misdirected(u) {
		return nil, errNotPrimary
	}
	var after marks
	if err == nil {
		for i := range u.Attempted() {
			written.add(&u.Ops[i])
		}
		if after, err = written.marks(r.ctx, r.opt.Server); err != nil {
			after, err = marks{}, store.ErrUncertain // without marks the client could miss its write
		}
	}
	if err != nil {
		u.Rewind(fsm.ReplyMark{})
		u.Fail(u.Ops, transport.ErrorReply(err))
	}
	if !u.ReadsResults() {
		u.EscapeReplies()
	}
	answer := wire.AppendBytes(binary.AppendUvarint(binary.AppendUvarint(nil, uint64(u.Ran)), uint64(u.Reply.Errors)), u.Reply.Buf)
	return u.AppendResults(after.append(answer)), nil
}

// isNodeOnly reports whether an operation may be sent only between the nodes of one server.
func isNodeOnly(op fsm.Op) bool {
	return op.Internal() && !op.AnswersQuery() || op.Borrowed != nil || op.Before != nil || op.Nested != nil || slices.ContainsFunc(op.Tx, isNodeOnly)
}

// wait lets a blocking command wait, as a session would, and writes its reply.
func (r *Regions) wait(s *transport.Session, u *fsm.Unit, over <-chan struct{}) error {
	w := u.Waiter
	var timeout <-chan time.Time
	if ms := w.Timeout(); ms > 0 {
		timeout = time.After(time.Duration(min(ms, 1<<42)) * time.Millisecond)
	}
	look := time.NewTicker(guardEvery / 2)
	defer look.Stop()
	for !w.Ended() {
		select {
		case <-over:
		case <-timeout:
			w.End(fsm.TimedOut)
		case <-look.C:
			if s.Left() {
				w.End(fsm.Left)
			}
		}
	}
	switch end, reply, err := w.Result(); {
	case end == fsm.Served && !w.Moved():
		u.Reply.Raw(reply)
	case end == fsm.TimedOut && u.Ops[len(u.Ops)-1].AcquiresLease():
		u.Reply.Null()
	case end == fsm.TimedOut:
		u.Reply.NullArray()
	case end == fsm.Failed && !errors.Is(err, store.ErrNotLeader):
		return err
	default:
		return errNotPrimary // The sender retries.
	}
	return nil
}
