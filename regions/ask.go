package regions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// This file queries how far a region has replicated. A region is a separate server with its own
// shards, and regions exchange their writes asynchronously, as deltas ("pieces"). Each hash slot
// has a version vector, which tells which writes of each region it contains. A view is a hash of
// the region membership. If a question has one, only answers with the same view are accepted.
//
// The results serve the status and heartbeats of a region, and decisions such as whether a region
// has caught up enough to become the primary region.

// runOne executes an operation in this region, and returns its string or integer reply.
func runOne(server Server, op fsm.Op) ([]byte, error) {
	groups := server.Groups()
	if groups == nil {
		return nil, store.ErrLoading
	}
	u := &fsm.Unit{Ops: []fsm.Op{op}, Reply: &resp.Writer{Proto: 2}}
	if err := groups.Do(u); err != nil {
		return nil, err
	}
	return contentOf(u.Reply.Buf)
}

// contentOf returns the content of a RESP string or integer. An error reply becomes an error.
func contentOf(reply []byte) ([]byte, error) {
	head := resp.HeadLen(reply)
	switch {
	case head < 3:
		return nil, errors.New("no reply")
	case reply[0] == '-':
		return nil, errors.New(string(reply[1 : head-2]))
	case reply[0] == '$' && len(reply) >= head+2:
		return reply[head : len(reply)-2], nil
	}
	return reply[1 : head-2], nil
}

// asker sends an encoded pieces.Question to the shard that serves a slot, in this region
// (askLocal) or in another (links.at). Its methods query replication state, such as version
// vectors, without knowing how that region is sharded.
type asker func(ctx context.Context, slot uint16, question []byte) (answer []byte, err error)

// askLocal returns an asker for this region.
func askLocal(server Server) asker {
	return func(_ context.Context, slot uint16, question []byte) ([]byte, error) {
		return runOne(server, fsm.Ask(slot, question))
	}
}

// writeBackTimeout limits the wait in afterWriteBacks.
const writeBackTimeout = 10 * time.Second

// afterWriteBacks returns an asker that repeats a question until the shard has released the key
// locks that it held at the first answer. A cross-shard transaction is acknowledged before it
// writes the new values back to the shards in which it has locked keys. Only those write-backs
// produce the deltas of those keys, so an earlier answer could omit acknowledged writes.
// Answer.Loan is the log index of the shard's oldest such lock, or 0.
func (ask asker) afterWriteBacks() asker {
	return func(ctx context.Context, slot uint16, question []byte) ([]byte, error) {
		var first uint64
		for b, began := backoff(time.Millisecond, pollFast), time.Now(); time.Since(began) < writeBackTimeout; {
			text, err := ask(ctx, slot, question)
			if err != nil {
				return nil, err
			}
			a, err := pieces.ParseAnswer(text)
			if err != nil {
				return nil, err
			}
			if first = cmp.Or(first, a.Index); a.Loan == 0 || a.Loan > first {
				return text, nil
			}
			if !b.Sleep(ctx) {
				break
			}
		}
		return nil, errors.New("keys are locked by a cross-shard transaction")
	}
}

// errOtherView means that a shard currently uses a different membership (see roster.Roster.View).
var errOtherView = errors.New("the regions do not agree yet on the membership and the primary region")

// one asks the shard that serves the first of the question's slots.
func (ask asker) one(ctx context.Context, q *pieces.Question) (*pieces.Answer, error) {
	slot, _ := q.Slots.First()
	b, err := ask(ctx, slot, q.Append(nil))
	if err != nil {
		return nil, err
	}
	a, err := pieces.ParseAnswer(b)
	switch {
	case err != nil:
		return nil, err
	case q.View != 0 && a.View != q.View:
		return nil, errOtherView
	case !a.Serves.Has(slot):
		return nil, fmt.Errorf("slot %d is moving to another shard", slot)
	}
	return a, nil
}

// all asks each shard that serves any slot in left. question builds the request for the remaining
// slots. visit receives each answer and the slots that it covers.
func (ask asker) all(ctx context.Context, left pieces.Slots, question func(left *pieces.Slots) *pieces.Question, visit func(*pieces.Answer, pieces.Slots) error) error {
	for left != (pieces.Slots{}) {
		a, err := ask.one(ctx, question(&left))
		if err != nil {
			return err
		}
		if err := visit(a, left.And(&a.Serves)); err != nil {
			return err
		}
		left = left.Without(&a.Serves)
	}
	return nil
}

// asking returns a question builder for asker.all.
func asking(kind pieces.Kind, view uint64) func(*pieces.Slots) *pieces.Question {
	return func(left *pieces.Slots) *pieces.Question {
		return &pieces.Question{Kind: kind, View: view, Slots: *left}
	}
}

// latestComplete returns the latest plausible pieces.Answer.Complete, which is the time (Unix ms)
// up to which a shard has received all writes of the primary region. A later value was recorded
// while the clock was wrong.
func latestComplete() int64 { return time.Now().Add(time.Second).UnixMilli() }

// regionTotals holds the combined answers of a region's shards.
type regionTotals struct {
	pieces.Answer
	librariesDiffer bool // The shards do not all have the same function libraries.
}

// hasLibrariesOf reports whether the function libraries of source have arrived in all shards. If
// the source's own shards differ, only the first counts: only an active primary region repairs the
// others, so a switchover would wait forever.
func (t *regionTotals) hasLibrariesOf(source *regionTotals) bool {
	return t.Libraries == source.Libraries && (!t.librariesDiffer || source.librariesDiffer)
}

// totals sums the metrics of all shards: Keys, Writes (the sum of the version vectors) and Missing
// (the slots that have not been replicated to the region yet). Complete is the earliest of their
// times, or 0 if one is unknown. Libraries is the digest of the function libraries in the shard
// with slot 0. During a slot migration, keys may be counted twice.
func (ask asker) totals(ctx context.Context, view uint64) (sum regionTotals, err error) {
	first := true
	err = ask.all(ctx, pieces.AllSlots(), asking(pieces.Totals, view), func(a *pieces.Answer, its pieces.Slots) error {
		if its != a.Serves { // The shard has since received slots that were already counted.
			if err := ask.recount(ctx, view, a, its); err != nil {
				return err
			}
		}
		if a.Complete > latestComplete() { // The region's time is then unknown too.
			a.Complete = 0
		}
		if first {
			sum.Complete, sum.Libraries, first = a.Complete, a.Libraries, false
		}
		sum.librariesDiffer = sum.librariesDiffer || a.Libraries != sum.Libraries
		sum.Keys, sum.Writes, sum.Missing, sum.Complete = sum.Keys+a.Keys, sum.Writes.Plus(a.Writes), sum.Missing+a.Missing, min(sum.Complete, a.Complete)
		if a.View == 0 { // A shard that has no membership yet must not look up to date.
			sum.Missing++
		}
		return nil
	})
	return sum, err
}

// recount recomputes total.Writes and total.Missing from the given slots only.
func (ask asker) recount(ctx context.Context, view uint64, total *pieces.Answer, slots pieces.Slots) error {
	total.Writes, total.Missing = nil, 0
	return ask.all(ctx, slots, asking(pieces.Vectors, view), func(a *pieces.Answer, _ pieces.Slots) error {
		for _, c := range a.Copies {
			if total.Writes = total.Writes.Plus(c.Vector); len(c.Vector) == 0 {
				total.Missing++
			}
		}
		return nil
	})
}

// vectors returns the version vectors of all slots, indexed by slot.
func (ask asker) vectors(ctx context.Context, view uint64) (all []stamp.Vector, err error) {
	all = make([]stamp.Vector, hashslot.Count)
	err = ask.all(ctx, pieces.AllSlots(), asking(pieces.Vectors, view), func(a *pieces.Answer, _ pieces.Slots) error {
		for _, c := range a.Copies {
			all[c.Slot] = c.Vector
		}
		return nil
	})
	return all, err
}

// vectorQuestion asks for the vector of one slot.
func vectorQuestion(slot uint16) *pieces.Question {
	q := &pieces.Question{Kind: pieces.Vectors}
	q.Slots.Add(slot)
	return q
}

// vector returns the version vector of a slot.
func (ask asker) vector(ctx context.Context, slot uint16) (stamp.Vector, error) {
	a, err := ask.one(ctx, vectorQuestion(slot))
	if err != nil || len(a.Copies) != 1 {
		return nil, errors.Join(err, errOtherView)
	}
	return a.Copies[0].Vector, nil
}
