package forward

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// This file is the receiving side of command forwarding, which lets a client use any node. A
// shard's primary runs a batch of one client's commands (fsm.Unit), and returns the replies. A
// command that blocks, such as BLPOP, becomes a wait, whose result is sent to the client's node
// later. A subscription carries the invalidations for CLIENT TRACKING to that node.

// Peer services for forwarded commands, described as request -> response. This file has most of
// their handlers. The client's node chooses the numbers that identify its waits, watches and
// subscriptions. SvcAcked serves WAIT: it counts the other replicas that have a log entry.
const (
	SvcUnit      byte = iota + 32 // wait number, subscription number (8 bytes each), batch -> answer
	SvcEndWait                    // wait number (8 bytes), fsm.End -> nothing
	SvcWaitEnded                  // to the session's node: see reportWait -> nothing
	SvcWatch                      // see appendWatch -> one byte if the watch is new, otherwise nothing
	SvcUnwatch                    // watch number (8 bytes) -> nothing
	SvcAcked                      // index (8 bytes) -> number of replicas (8 bytes)
	SvcServer                     // request of package transport -> its response; see clients.go
	SvcRest                       // reply handle, offset (8 bytes each) -> chunk of a large reply
	SvcReadIndex                  // nothing -> index (8 bytes)
)

// Peer services that wrap a request for any shard but the first, with which a server starts. They
// prefix it with the shard ID (4 bytes) and the wrapped service (1 byte). Nodes that lack them have
// no such shards.
const (
	SvcShard        byte = 133
	SvcShardChanged byte = 134 // Wraps SvcChanged, which runs on the connection's reader.
)

// Offer registers the handlers of this package's peer services.
func (fw *Forwarder) Offer() {
	mux := fw.n.Mux()
	for svc, serve := range fw.first.services() {
		mux.Handle(svc, serve)
	}
	mux.Handle(SvcServer, fw.serveServer)
	mux.Handle(SvcKill, fw.serveKill)
	mux.Handle(svcLeaving, fw.serveLeaving)
	mux.Handle(svcCatchUp, func(context.Context, string, []byte) ([]byte, error) { return nil, fw.Await() })
	mux.HandleInline(SvcChanged, fw.first.serveChanged)
	mux.Handle(SvcShard, func(ctx context.Context, from string, req []byte) ([]byte, error) {
		f, svc, rest, err := fw.addressed(req)
		if err == store.ErrNotLeader && (svc == SvcUnit || svc == SvcHeldUnit || svc == svcTicketUnit) {
			return answer{err: err}.append(nil), nil // A failed call would leave the batch's outcome unknown.
		} else if err != nil {
			return nil, err
		}
		serve := f.services()[svc]
		if serve == nil {
			return nil, fsm.ErrForward
		}
		return serve(ctx, from, rest)
	})
	mux.Classify(SvcShard, func(req []byte) (svc byte) {
		if len(req) > 4 {
			svc = req[4]
		}
		return svc
	})
	mux.HandleInline(SvcShardChanged, func(from string, req, dst []byte) []byte {
		if f, _, rest, err := fw.addressed(req); err == nil {
			return f.serveChanged(from, rest, dst)
		}
		return dst
	})
}

type service = func(ctx context.Context, from string, req []byte) ([]byte, error)

// services returns the shard's handlers by service number.
func (f *Group) services() map[byte]service {
	f.handlersOnce.Do(func() {
		f.handlers = map[byte]service{SvcUnit: f.serveUnit, SvcEndWait: f.serveEndWait, SvcWaitEnded: f.serveWaitEnded, SvcWatch: f.serveWatch, SvcUnwatch: f.serveUnwatch,
			SvcAcked: f.serveAcked, SvcReadIndex: f.serveReadIndex, SvcRest: f.serveRest, SvcSubscribe: f.serveSubscribe, SvcRoom: f.serveRoom,
			SvcHold: f.serveHold, SvcHeldUnit: f.serveHeldUnit, SvcLetGo: f.serveLetGo, SvcDelivered: f.serveDelivered, SvcOrphans: f.serveOrphans,
			svcTicketUnit: f.serveTicketUnit, svcSettle: f.serveSettle}
	})
	return f.handlers
}

// addressed unwraps a request of SvcShard or SvcShardChanged.
func (fw *Forwarder) addressed(req []byte) (f *Group, svc byte, rest []byte, err error) {
	if len(req) < 5 {
		return nil, 0, nil, fsm.ErrForward
	}
	id := binary.BigEndian.Uint32(req)
	if fw.n.Map().Groups[id] == nil && fw.n.Replica(id) == nil {
		return nil, req[4], nil, store.ErrNotLeader
	}
	return fw.Of(id), req[4], req[5:], nil
}

// address wraps a request with the shard's ID, unless it is for the first shard.
func (f *Group) address(svc byte, req []byte) (byte, []byte) {
	if f.id == First {
		return svc, req
	}
	whole := append(binary.BigEndian.AppendUint32(make([]byte, 0, 5+len(req)), f.id), svc)
	if svc == SvcChanged {
		return SvcShardChanged, append(whole, req...)
	}
	return SvcShard, append(whole, req...)
}

// call sends a request for this shard to another node, and waits for the response.
func (f *Group) call(ctx context.Context, to *slots.Node, svc byte, req []byte) ([]byte, error) {
	svc, req = f.address(svc, req)
	return f.fw.n.Mux().Call(ctx, to.ID, to.PeerAddr(), svc, req)
}

// send is the asynchronous form of call.
func (f *Group) send(to *slots.Node, svc byte, req []byte, limit time.Duration, done func([]byte, error)) {
	svc, req = f.address(svc, req)
	f.fw.n.Mux().Go(to.ID, to.PeerAddr(), svc, req, limit, done)
}

// Lost ends the locks, watches and blocked commands that involve a disconnected node. It must not
// wait for a shard's mutex, which a script may hold for long. That node's blocked commands on other
// shards would meanwhile consume elements that no client receives.
func (fw *Forwarder) Lost(id string) {
	fw.replies.byNode.Delete(id)
	fw.destinations.Delete(id)
	for f := range fw.all() {
		f.lost(id)
	}
}

func (f *Group) lost(id string) {
	f.endHold(id)
	f.endWaitsAt(id)
	watches := f.serving.dropNode(id)
	f.serving.large.Drop(id)
	if g := f.replica(); g != nil && len(watches) > 0 {
		f.fw.n.Spawn(func() {
			for _, w := range watches {
				g.Unwatch(w)
			}
		})
	}
}

// leading returns the local replica if it is the primary, and otherwise store.ErrNotLeader.
func (f *Group) leading() (*store.Group, error) {
	if g := f.Here(); g != nil {
		return g, nil
	}
	return nil, store.ErrNotLeader
}

// serveUnit implements SvcUnit.
func (f *Group) serveUnit(ctx context.Context, from string, req []byte) ([]byte, error) {
	return f.runUnit(ctx, from, req, 0, fsm.BatchTicket{})
}

// parseUnit decodes a forwarded batch, and computes the slots of its operations. The other arguments are
// those of fsm.ParseForward.
func (f *Group) parseUnit(b []byte, held func(uint64) *fsm.Watch, notes *fsm.Notification) (*fsm.Unit, error) {
	u, err := fsm.ParseForward(b, fsm.MostDatabases, held, notes)
	if err == nil && f.fw.n.Map().Sharded() {
		for i := range u.Ops {
			Locate(&u.Ops[i])
		}
	}
	return u, err
}

// runUnit runs a forwarded batch, and returns the encoded answer. held is the number of its lock on
// all keys, or 0. If the last command blocks, the answer says so, and reportWait sends its reply
// later.
func (f *Group) runUnit(ctx context.Context, from string, req []byte, held uint64, t fsm.BatchTicket) ([]byte, error) {
	if len(req) < 16 {
		return nil, fsm.ErrForward
	}
	of := remoteID{from, binary.BigEndian.Uint64(req)}
	sub := f.subscribers.of(from, binary.BigEndian.Uint64(req[8:]))
	// notified records what the session would observe if the batch ran on its own node: its reads
	// for CLIENT TRACKING, and the commands that its scripts call. Place gives each read its
	// position among the subscription's invalidations.
	notified := &fsm.Notification{}
	if sub != nil {
		notified.Place = sub.count
	}
	g := f.Here()
	if g == nil || f.fw.draining.Load() && held == 0 {
		return answer{err: store.ErrNotLeader}.append(nil), nil
	}
	s := &f.serving
	u, err := f.parseUnit(req[16:], func(number uint64) *fsm.Watch { return s.watch(remoteID{from, number}) }, notified)
	if err != nil {
		return nil, err
	}
	origin := f.fw.n.Map().Nodes[from]
	if origin == nil && u.Waiter != nil { // A popped element could not be delivered.
		return answer{err: store.ErrNotLeader}.append(nil), nil
	}
	// Decide whether a script is worth trying as a read, which needs no log entry. Only the primary
	// knows which scripts write.
	for i := range u.Ops {
		if op := &u.Ops[i]; op.Cmd != nil && op.Cmd.RunsScript() {
			op.Try = g.WorthTrying(op.Cmd, op.Args)
		}
	}
	var flushed bool
	u.Flushed, u.Held = &flushed, held
	u.SetTicket(t)
	u.Abandoned = func() bool { return ctx.Err() != nil }
	// The meter charges the replies to that node's memory budget until they have been sent.
	meter := f.fw.replies.meter(from, u, f.fw.n.Map().Level)
	w := u.Waiter
	if w != nil {
		w.Wake = func() { // called under a lock
			f.fw.n.Spawn(func() { defer meter.Close(); f.reportWait(of, origin, w, sub, notified) })
		}
		if sub != nil {
			w.Found = func() { sub.found(of.number) }
		}
	}
	kept := false // The batch has left a wait that outlives this call.
	defer abandonWait(w, &kept)
	defer func() {
		if kept {
			meter.Hold(0) // The wait may be long. Its end closes the meter.
		} else {
			meter.CloseAfter(ctx)
		}
	}()
	if !u.Writes() {
		makeRoom(g) // Local sessions also evict before a read.
	}
	if err := g.Do(u); err != nil {
		return answer{err: err}.append(nil), nil
	}
	if origin != nil && f.fw.opt.OnUnit != nil {
		f.fw.opt.OnUnit(u, origin.Addr())
	}
	if u.Measure > 0 && !u.Scripts() {
		u.NeedMemory(meter.Wanted()) // The session waits for that much memory, and repeats the reads.
	}
	a := f.answerOf(u)
	a.noticeMark, a.notifications = sub.noticeMark(), notified.Take()
	// Of long replies, the answer has only the beginning. The node fetches the rest with SvcRest.
	if err := s.keepRest(from, &a, f.fw.replies.of(from)); err != nil {
		if u.Writes() {
			err = store.ErrUncertain
		}
		return answer{err: err}.append(nil), nil
	}
	if a.waits {
		// One goroutine ends the waits that their nodes have forgotten. Start it if necessary.
		if s.keepWait(of, w) {
			f.fw.n.Spawn(f.endOrphans)
		}
		kept = true
		if ctx.Err() != nil { // The client's node will never learn of the wait.
			w.End(fsm.Left)
		}
	}
	return a.append(nil), nil
}

// abandonWait ends a wait that the client's node will not learn of, because its request has failed.
func abandonWait(w *fsm.Waiter, kept *bool) {
	if w != nil && !*kept && w.Blocked() {
		w.End(fsm.Left)
	}
}

// reportWait tells the session's node how a wait has ended. A repeated report has no effect. If none
// arrives, that node gives up; see wait_orphans.go.
//
// The request consists of the wait number (8 bytes), the fsm.End and the error code (1 byte each),
// the log index and answer.noticeMark (8 bytes each), the notifications preceded by their length as
// a uvarint, and the reply.
func (f *Group) reportWait(of remoteID, origin *slots.Node, w *fsm.Waiter, sub *subscriber, notified *fsm.Notification) {
	defer f.serving.dropWait(of) // The other node gives up on a wait that is no longer listed.
	// The reply must not overtake the invalidations and events that the command has caused.
	f.fw.AwaitDelivery()
	end, reply, err := w.TakeResult()
	if w.Moved() {
		end, reply = fsm.Deposed, nil // The session sends the command again.
	}
	req := binary.BigEndian.AppendUint64(nil, of.number)
	req = append(req, byte(end), codeOf(err))
	req = binary.BigEndian.AppendUint64(req, w.Index())
	req = binary.BigEndian.AppendUint64(req, sub.noticeMark())
	req = append(appendSized(req, notified.Take()), reply...)
	shardrpc.ReportTo(f.fw.n, origin, func(to *slots.Node) bool {
		ctx, cancel := f.fw.n.Mux().TransferContext(context.Background(), to.ID, retryLimit)
		defer cancel()
		_, err := f.call(ctx, to, SvcWaitEnded, req)
		return err == nil || errors.Is(err, peer.ErrTooLarge)
	})
}

func (f *Group) serveWaitEnded(_ context.Context, _ string, req []byte) ([]byte, error) {
	if len(req) < 27 {
		return nil, fsm.ErrForward
	}
	length, size := binary.Uvarint(req[26:])
	if size <= 0 || length > uint64(len(req)-26-size) {
		return nil, fsm.ErrForward
	}
	rest := req[26+size:]
	f.finishWait(binary.BigEndian.Uint64(req), &waitEnd{end: fsm.End(req[8]), err: errorOf(req[9]),
		index: binary.BigEndian.Uint64(req[10:]), noticeMark: binary.BigEndian.Uint64(req[18:]), notifications: rest[:length], reply: rest[length:]})
	return nil, nil
}

func (f *Group) serveEndWait(_ context.Context, from string, req []byte) ([]byte, error) {
	if len(req) != 9 {
		return nil, fsm.ErrForward
	}
	// If the wait is unknown, it has ended and reportWait sends the result.
	if w := f.serving.wait(remoteID{from, binary.BigEndian.Uint64(req)}); w != nil {
		w.End(fsm.End(req[8]))
	}
	return nil, nil
}

func (f *Group) serveWatch(_ context.Context, from string, req []byte) ([]byte, error) {
	number, db, keys, err := parseWatch(req)
	if err != nil {
		return nil, err
	}
	g, err := f.leading()
	if err != nil {
		return nil, err
	}
	if db < 0 || db >= fsm.MostDatabases {
		return nil, fmt.Errorf("%w: database %d", fsm.ErrForward, db)
	}
	fresh := &fsm.Watch{}
	if w := f.serving.keepWatch(remoteID{from, number}, fresh); w != fresh {
		return nil, g.Watch(w, db, keys)
	}
	return []byte{1}, g.Watch(fresh, db, keys)
}

func (f *Group) serveUnwatch(_ context.Context, from string, req []byte) ([]byte, error) {
	if len(req) != 8 {
		return nil, fsm.ErrForward
	}
	w := f.serving.dropWatch(remoteID{from, binary.BigEndian.Uint64(req)})
	if g := f.replica(); g != nil && w != nil {
		g.Unwatch(w)
	}
	return nil, nil
}

func (f *Group) serveAcked(_ context.Context, _ string, req []byte) ([]byte, error) {
	g, err := f.leading()
	if err != nil || len(req) != 8 {
		return nil, errors.Join(fsm.ErrForward, err)
	}
	return binary.BigEndian.AppendUint64(nil, uint64(g.Acked(binary.BigEndian.Uint64(req)))), nil
}

// serveReadIndex returns the index that a replica must apply before it answers an earlier read.
func (f *Group) serveReadIndex(context.Context, string, []byte) ([]byte, error) {
	g, err := f.leading()
	if err != nil {
		return nil, err
	}
	index, err := g.ReadIndex()
	if err != nil {
		return nil, err
	}
	return binary.BigEndian.AppendUint64(nil, index), nil
}
