package regions

import (
	"cmp"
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

// The home runs what a copy sends. An error says that nothing was executed, and the copy tries again; else the answer is
//
//	uvarint steps that have run (0: all), uvarint errors among the replies, bytes replies, marks, results
//
// Releases up to 0.7.0 send no results, and ignore them.

var errNotHome = errors.New("this region is not the primary region")

// atHome returns this region's roster and groups if it takes writes, and fits says that it is the one for them.
func (r *Regions) atHome(fits func(*state) bool) (*state, transport.Group, error) {
	s, local := r.ledger.now(), r.opt.Server.Groups()
	is := func() bool { return s.has() && r.sessions.writesHere(s) && (!s.Merges || fits(s)) }
	if !is() {
		s, _ = r.ledger.fresh() // the other region may have heard of it sooner than this node
	}
	if !is() || local == nil || r.Asleep() {
		return nil, nil, errNotHome
	}
	return s, local, nil
}

// readAnywhere returns those of some keys that other regions read by themselves, and so have to wait for.
func readAnywhere(s *state, keys []namedKey) []namedKey {
	return slices.DeleteFunc(keys, func(k namedKey) bool {
		h := s.HomeOf(k.key)
		return s.Merges && h != nil && h.Region != 0
	})
}

// serveWatch has keys watched for a copy's client: uvarint database and the bytes of each -> marks.
func (r *Regions) serveWatch(g *guest, request []byte) ([]byte, error) {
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
	s, local, err := r.atHome(func(s *state) bool { at, ready := watchesAt(s, keys); return at == s.ID && ready })
	if err != nil {
		return nil, err
	}
	if g.watch == nil {
		g.watch, g.watched = &fsm.Watch{}, local
	}
	if g.watched != local { // the server has got other nodes
		return nil, errNotHome
	}
	if err := local.Watch(g.watch, int(db), keys); err != nil {
		return nil, err
	}
	newest, err := vectorsOf(r.opt.Server, readAnywhere(s, named))
	return (&marks{slots: newest}).append(nil), err
}

func (r *Regions) serveRun(s *transport.Session, g *guest, request []byte) ([]byte, error) {
	held := func(uint64) *fsm.Watch {
		if g.watched != r.opt.Server.Groups() {
			return nil
		}
		return g.watch
	}
	u, err := fsm.ParseForward(request, r.opt.Config.Current().DatabaseCount(), held, &fsm.Notification{})
	if err != nil || slices.ContainsFunc(u.Ops, notOfClients) || u.Waiter != nil && len(u.Ops) > 1 {
		return nil, errors.Join(err, pieces.ErrForm)
	}
	var its route
	now, local, err := r.atHome(func(now *state) bool {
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
	if _, refused := errors.AsType[notRun](err); refused || errors.Is(err, errNotHome) || err == nil && misdirected(u) {
		return nil, errNotHome
	}
	var after marks
	if err == nil {
		for i := range cmp.Or(u.Ran, len(u.Ops)) {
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

// notOfClients reports whether a step is one that only the nodes of a server send each other.
func notOfClients(op fsm.Op) bool {
	return op.Internal() && !op.AnswersQuery() || op.Borrowed != nil || op.Before != nil || op.Nested != nil || slices.ContainsFunc(op.Tx, notOfClients)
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
		return errNotHome // it begins again
	}
	return nil
}
