package forward

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// FLUSHALL, SWAPDB, changes to functions, and transactions or scripts with a command such as DBSIZE
// or KEYS must appear atomic, although each shard has its own log. Other clients' commands
// therefore wait in all shards while such an operation runs.
//
// This file takes the lock on all keys (store/all_keys_lock.go) in every shard, which the code
// calls a hold. The client's node locks the first shard, with which the server started, before the
// others, so that two operations cannot deadlock. It then checks that each slot is served by
// exactly one of them.

const (
	// SvcHold takes the shard's lock on all keys: hold number (8 bytes) -> the served slots (see
	// fsm.ParseServed), or nothing if the attempt timed out.
	SvcHold byte = iota + 135
	// SvcHeldUnit runs a batch under the lock: hold number (8 bytes), SvcUnit request -> answer.
	SvcHeldUnit
	// SvcLetGo releases the lock: hold number (8 bytes) -> one byte if the lock has rejected a
	// cross-shard transaction. The holder then sends the number wantGap to the first shard, which
	// delays the next lock so that the transaction does not starve.
	SvcLetGo
)

const (
	holdLifetime       = 20 * time.Second
	holdAttemptTimeout = 2 * time.Second // Allows for earlier holders and migrating slots.
	holdRetryInterval  = 200 * time.Millisecond
	holdTimeout        = time.Minute // For all attempts; a script may run for long.
)

// serveHold implements SvcHold.
func (f *Group) serveHold(ctx context.Context, from string, req []byte) ([]byte, error) {
	g, err := f.leading()
	if err != nil || len(req) != 8 {
		return nil, errors.Join(err, fsm.ErrForward)
	}
	number := binary.BigEndian.Uint64(req)
	ctx, cancel := context.WithTimeout(ctx, holdAttemptTimeout)
	defer cancel()
	err = g.LockAllKeys(ctx, store.AllKeysLock{Holder: number, Node: from, Lifetime: holdLifetime})
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if ctx.Err() != nil { // The caller has given up.
		f.releaseHold(number)
		return nil, ctx.Err()
	}
	w := fsm.Unit{Ops: []fsm.Op{fsm.ServedSlots()}, Reply: newReply(3), Held: number}
	if err := g.Do(&w); err != nil {
		f.releaseHold(number)
		return nil, err
	}
	return bulk(w.Reply.Buf), nil
}

// wantGap is sent in place of a hold number to delay the next lock; see SvcLetGo. It cannot be
// mistaken for one, because hold numbers are odd.
const wantGap = 2

// releaseHold releases the lock if it has that number, and returns the response of SvcLetGo.
func (f *Group) releaseHold(number uint64) []byte {
	switch g := f.replica(); {
	case g == nil:
	case number == wantGap:
		g.LeaveGap()
	default:
		if g.UnlockAllKeys(number); g.TakeRejected() {
			return []byte{1}
		}
	}
	return nil
}

// endHold releases the lock if node holds it. An empty node matches any holder.
func (f *Group) endHold(node string) {
	if g := f.replica(); g != nil {
		g.UnlockAllKeysOf(node)
	}
}

// serveLetGo implements SvcLetGo.
func (f *Group) serveLetGo(_ context.Context, _ string, req []byte) ([]byte, error) {
	if len(req) != 8 {
		return nil, fsm.ErrForward
	}
	return f.releaseHold(binary.BigEndian.Uint64(req)), nil
}

// serveHeldUnit implements SvcHeldUnit.
func (f *Group) serveHeldUnit(ctx context.Context, from string, req []byte) ([]byte, error) {
	if len(req) < 8 {
		return nil, fsm.ErrForward
	}
	return f.runUnit(ctx, from, req[8:], binary.BigEndian.Uint64(req), fsm.BatchTicket{})
}

// askHold takes the lock at the shard's primary. at is that primary, or nil for this node.
func (f *Group) askHold(ctx context.Context, number uint64) (at *slots.Node, served fsm.SlotSet, err error) {
	req := binary.BigEndian.AppendUint64(nil, number)
	var b []byte
	if f.Here() != nil {
		b, err = f.serveHold(ctx, f.fw.n.ID(), req)
	} else if at = f.Leader(); at != nil {
		b, err = f.call(ctx, at, SvcHold, req)
	} else {
		err = store.ErrNotLeader
	}
	if err == nil && len(b) == 0 {
		err = errHoldBusy
	}
	if err == nil {
		served, _, err = fsm.ParseServed(b)
	}
	return at, served, err
}

// doHeld runs a batch under the lock on all keys, without retries.
func (f *Group) doHeld(u *fsm.Unit) error {
	return f.atPrimary(func(g *store.Group) error {
		f.breakWatches(u)
		return g.Do(u)
	}, func(to *slots.Node) error { return f.forward(to, u) })
}

// hold is the lock on all keys, taken in every shard for one operation.
type hold struct {
	number uint64
	groups []*Group
	at     []*slots.Node // The primary that granted each lock; nil for this node.
	owners [hashslot.Count]uint32

	firstSlots []uint16 // The lowest slot of each shard that serves any.
}

// hold locks all shards. It retries while a shard has no primary or is busy.
func (s *Shards) hold(budget *retry.Budget) (*hold, error) {
	ctx, cancel := context.WithTimeout(context.Background(), holdTimeout)
	defer cancel()
	var held *hold
	tried := s.fw.n.Map()
	// The pause lets the commands run that an attempt has held back.
	loop := dispatch.Loop{Budget: budget, Pause: dispatch.Every(holdRetryInterval), Stop: s.fw.n.Stopping()}
	err := loop.Run(func() dispatch.Verdict {
		// An unavailable shard must not stop the others, so all have to answer before any is locked.
		probe := &allGroups{s: s, u: &fsm.Unit{Reply: newReply(3), Budget: budget}}
		if _, err := probe.each(s.fw.groups(), fsm.ServedSlots()); errors.Is(err, store.ErrLoading) {
			return dispatch.Final(store.ErrLoading)
		} else if err != nil && !errors.Is(err, errGone) {
			return dispatch.Failed(store.ErrNoQuorum)
		}
		h := &hold{number: rand.Uint64() | 1, groups: s.fw.groups()}
		h.at = make([]*slots.Node, len(h.groups))
		err := h.take(ctx)
		if err == nil {
			held = h
			return dispatch.Final(nil)
		}
		before := tried
		tried = s.fw.n.Map()
		switch h.release(); {
		case ctx.Err() != nil:
			return dispatch.Final(store.ErrOverloaded)
		case errors.Is(err, errHoldBusy), tried.Slots != before.Slots: // A migration that advances is no outage.
			return dispatch.Blocked()
		}
		return dispatch.Failed(store.ErrNoQuorum)
	})
	return held, err
}

var (
	errHoldBusy    = errors.New("the commands of a shard are taking too long")
	errSlotsMoving = errors.New("slots are moving between shards")
)

// take makes one attempt to lock all shards, and checks that exactly one serves each slot.
func (h *hold) take(ctx context.Context) error {
	if h.groups[0].fw.n.Map().Swaps() { // An unfinished SWAPDB must complete first.
		return errSlotsMoving
	}
	ctx, cancel := context.WithTimeout(ctx, retryLimit)
	defer cancel()
	served, errs := make([]fsm.SlotSet, len(h.groups)), make([]error, len(h.groups))
	ask := func(i int) { h.at[i], served[i], errs[i] = h.groups[i].askHold(ctx, h.number) }
	if ask(0); errs[0] != nil {
		return errs[0]
	}
	shardrpc.Each(len(h.groups)-1, func(i int) { ask(1 + i) })
	if err := errors.Join(errs...); err != nil {
		return err
	}
	var covered shardrpc.Coverage
	for i := range served {
		covered.Add(&served[i])
		if slot, err := first(&served[i]); err == nil {
			h.firstSlots = append(h.firstSlots, slot)
		} else if i > 0 { // Only the first shard may serve no slots.
			return err
		}
		served[i].Ranges(func(first, last uint16) {
			for slot := int(first); slot <= int(last); slot++ {
				h.owners[slot] = h.groups[i].id
			}
		})
	}
	if !covered.Exact() {
		return errSlotsMoving
	}
	return nil
}

// release unlocks all shards without waiting. An unreachable primary drops the lock when the
// connection is lost or the lock expires.
func (h *hold) release() {
	for i := range slices.Backward(h.groups) {
		h.sendRelease(i, h.number, func(rejected []byte, _ error) {
			if len(rejected) > 0 {
				h.sendRelease(0, wantGap, func([]byte, error) {})
			}
		})
	}
}

func (h *hold) sendRelease(i int, number uint64, done func([]byte, error)) {
	if f, to := h.groups[i], h.at[i]; to != nil {
		f.send(to, SvcLetGo, binary.BigEndian.AppendUint64(nil, number), time.Second, done)
	} else {
		done(f.releaseHold(number), nil)
	}
}

// groupOf returns the shard that served a slot when it was locked.
func (h *hold) groupOf(slot int) *Group {
	i := 0
	for i < len(h.groups)-1 && h.groups[i].id != h.owners[slot] {
		i++
	}
	return h.groups[i]
}
