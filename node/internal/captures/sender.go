package captures

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/capture"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/store"
)

// This file is the sending side of change capture (CHANGES). A shard records each operation's
// changes as a numbered item in its outbox, a replicated queue. Its primary sends the items to the
// shard that has the capture's Redis stream. That shard answers with the stream's position: a
// cursor for each outbox, up to which the stream has the items. The sender drops the items that the
// position covers.
//
// A vector names the undelivered items, of any shard, that later ones must follow. If such items
// are lost, all shards enter a new epoch, and a reset entry in the stream tells its readers about
// the gap. See package fsm/capture.

const (
	batchBytes = 1 << 20
	// Delivered items leave the outbox at this interval, because that takes a log entry.
	dropInterval = 50 * time.Millisecond
	// If delivery stalls for this long, the sender checks whether the awaited items still exist.
	stallTimeout = 3 * time.Second
)

// sender delivers one outbox of a shard that this node leads.
type sender struct {
	c   *Captures
	g   *store.Group
	def catalog.Capture

	position      capture.Position // The latest that the stream is known to have reached.
	sent, dropped time.Time
	failed        bool   // The last request got no position.
	mapEpoch      uint64 // The slot map's epoch at the last answered request; see mustSend.

	goal      capture.Position // What was undelivered at goalSince. It detects a stall.
	goalSince time.Time
	announced capture.Epoch // The last epoch that all shards are known to have entered.
}

// outboxView is what a sender reads from the state machine.
type outboxView struct {
	unsent   capture.Batch
	vector   capture.Vector
	outdated bool // The stream's position has yet to be committed to the outbox.
	local    bool // The shard has the stream, so the state machine delivers.
}

func (s *sender) run(ctx context.Context, wake <-chan struct{}) {
	for b := backoff(); ctx.Err() == nil; {
		wait, err := s.step(ctx)
		if err != nil {
			s.c.n.Log.Trace("captured changes were not delivered", "capture", s.def.Name, "shard", s.g.ID(), "error", err)
			b.Sleep(ctx)
			continue
		}
		if b.Reset(); wait > 0 {
			pause(ctx, wake, wait)
		}
	}
}

// view returns false if the shard does not record for the capture.
func (s *sender) view() (v outboxView, ok bool) {
	s.g.View(func(m *fsm.Machine) {
		o := m.Captures().Outbox(s.def.ID)
		if ok = o != nil && m.Captures().Records(); !ok {
			return
		}
		v.vector, v.unsent.Epoch = o.Vector(), o.Epoch
		if stream, _ := m.Captures().Stream(s.def.ID); stream != nil {
			v.local, s.position = true, stream.Position
		} else {
			v.unsent, v.outdated = o.Unsent(&s.position, knob.CaptureBatch.Of(batchBytes))
		}
	})
	return v, ok
}

// step does the next piece of work, or returns how long there will be none.
func (s *sender) step(ctx context.Context) (wait time.Duration, err error) {
	v, ok := s.view()
	if !ok {
		return checkInterval, nil
	}
	epoch := v.unsent.Epoch
	if s.goal.Epoch != epoch || s.position.Cursors.Covers(s.goal.Cursors) {
		s.goal, s.goalSince = capture.Position{Epoch: epoch, Cursors: v.vector}, time.Now()
	}
	untilDrop := dropInterval - time.Since(s.dropped)
	switch {
	case v.outdated && (untilDrop <= 0 || s.position.Epoch > epoch):
		_, err = propose(s.g, fsm.AcknowledgeItems(s.def.ID, &s.position).Op())
		s.dropped = time.Now()
	case v.local && s.announced != epoch: // The stream's shard spreads a new epoch to the others.
		err = s.audit(ctx)
	case time.Since(s.goalSince) > stallTimeout:
		err = s.audit(ctx)
		s.goalSince = time.Now()
	case !v.local && s.mustSend(&v):
		err = s.send(ctx, &v.unsent)
	case v.outdated:
		wait = untilDrop
	default:
		wait = checkInterval
	}
	return wait, err
}

// mustSend reports whether to send a batch. Even an empty one is sent after the slot map's epoch
// has changed, as after an election: the stream's shard compares the batch with its cursor for this
// outbox, and so notices if either side has lost writes. An empty batch is also sent periodically
// while items that the vector names are undelivered, to learn the stream's position.
func (s *sender) mustSend(v *outboxView) bool {
	return len(v.unsent.Items) > 0 || s.mapEpoch != s.c.n.Map().Epoch || len(v.vector) > 0 && time.Since(s.sent) >= checkInterval
}

var errNotDelivered = errors.New("the stream is waiting for other shards")

// send offers a batch to the stream's primary, and learns the position.
func (s *sender) send(ctx context.Context, b *capture.Batch) error {
	mapEpoch := s.c.n.Map().Epoch
	shard, err := s.c.shardOf(s.def.Slot())
	if err != nil {
		return err
	}
	ctx, cancel := s.c.n.TransferContext(ctx, 2*requestTimeout)
	defer cancel()
	err = s.offer(wire.AppendNumbers(nil, uint64(shard), s.def.ID), *b, func(body []byte) ([]byte, error) {
		return s.c.leaders.SendToLeader(ctx, shard, core.SvcCaptureItems, body)
	})
	if !s.failed {
		s.sent, s.mapEpoch = time.Now(), mapEpoch
	}
	return err
}

// offer passes a request to call, and reads the stream's position from the answer. The request is
// head followed by the batch. After a failure it omits the items until the stream answers again, so
// that retries cost no bandwidth.
func (s *sender) offer(head []byte, b capture.Batch, call func([]byte) ([]byte, error)) error {
	if s.failed {
		b.Items = nil
	}
	answer, err := call(b.Append(head))
	if s.failed = err != nil; s.failed {
		return err
	}
	r := wire.Reader{Rest: answer}
	switch p := capture.ReadPosition(&r); {
	case !r.Done():
		return errMalformed
	case p.Epoch > s.position.Epoch:
		s.position = p
	case p.Epoch == s.position.Epoch: // A deposed primary may answer with an older position.
		s.position.Cursors = s.position.Cursors.Max(p.Cursors)
	}
	if len(b.Items) > 0 && s.position.Cursors.Of(b.Base.Source) != b.Last() {
		return errNotDelivered
	}
	return nil
}

// audit brings all shards into one epoch. It begins another if the goal includes items that neither a
// shard nor the stream has: their shard has lost writes or was removed.
func (s *sender) audit(ctx context.Context) error {
	m := s.c.n.Map()
	all, err := s.c.surveyAll(ctx, catalog.Catalog{})
	if err != nil {
		return err
	}
	// If some shards are in an earlier epoch, this moves them to the latest and fails, so that the
	// audit is repeated.
	recorded, err := s.c.recorded(ctx, all, s.def.ID)
	if err != nil {
		return err
	}
	s.announced = recorded.Epoch
	stream, err := s.c.streamOf(ctx, &s.def, s.goal.Epoch)
	if err != nil {
		return err
	}
	existing := stream.Position.Cursors
	for _, shard := range all {
		existing = existing.Max(capture.Vector{shard.Outboxes[s.def.ID].Last})
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	// Items count as lost only if the slot map is current, because an outdated one may omit the
	// shard that has them.
	if existing.Covers(s.goal.Cursors) || s.c.n.Clustered() && !s.c.n.MapIsNewest(ctx, m) {
		return nil
	}
	s.c.n.Log.Warn("captured changes were lost with a shard's writes: the stream gets a reset", "capture", s.def.Name)
	_, err = propose(s.g, fsm.RestartCapture(s.def.ID, s.goal.Epoch).Op())
	return err
}
