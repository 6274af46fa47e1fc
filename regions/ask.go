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

// runOne runs a step at this region, and returns its reply, a string or a number.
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

// contentOf returns what a reply says that is a string or a number.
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

// asker has the group of a slot in some region answer a question.
type asker func(ctx context.Context, slot uint16, question []byte) (answer []byte, err error)

// here asks this region.
func here(server Server) asker {
	return func(_ context.Context, slot uint16, question []byte) ([]byte, error) {
		return runOne(server, fsm.Ask(slot, question))
	}
}

// loansWithin is how long settled waits.
const loansWithin = 10 * time.Second

// settled returns an asker that waits for the keys that a group has lent: a transaction over several groups is answered before its pieces are made.
func (ask asker) settled() asker {
	return func(ctx context.Context, slot uint16, question []byte) ([]byte, error) {
		var first uint64
		for b, began := backoff(time.Millisecond, lookSoon), time.Now(); time.Since(began) < loansWithin; {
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

// errOtherView says that a group goes by another roster, so far.
var errOtherView = errors.New("the regions do not agree yet on the membership and the primary region")

// one asks the group that has the first of a question's slots.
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

// all asks each group that has some of the slots. question returns what is asked about those that are left; visit gets the answer, and those that it is about.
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

// asking returns a question of a kind for all.
func asking(kind pieces.Kind, view uint64) func(*pieces.Slots) *pieces.Question {
	return func(left *pieces.Slots) *pieces.Question {
		return &pieces.Question{Kind: kind, View: view, Slots: *left}
	}
}

// latestComplete returns the time, in Unix ms, behind which only a clock that was wrong has said that a group is complete.
func latestComplete() int64 { return time.Now().Add(time.Second).UnixMilli() }

// totals returns the figures of all groups together. While slots move, keys may count twice.
func (ask asker) totals(ctx context.Context, view uint64) (sum pieces.Answer, err error) {
	first := true
	err = ask.all(ctx, pieces.AllSlots(), asking(pieces.Totals, view), func(a *pieces.Answer, its pieces.Slots) error {
		if its != a.Serves { // it has got slots meanwhile that were counted
			if err := ask.recount(ctx, view, a, its); err != nil {
				return err
			}
		}
		if a.Complete > latestComplete() { // the other groups' times don't hold for this one
			a.Complete = 0
		}
		if first {
			sum.Complete, sum.Libraries, first = a.Complete, a.Libraries, false
		}
		sum.Keys, sum.Writes, sum.Missing, sum.Complete = sum.Keys+a.Keys, sum.Writes.Plus(a.Writes), sum.Missing+a.Missing, min(sum.Complete, a.Complete)
		if a.View == 0 {
			sum.Missing++
		}
		return nil
	})
	return sum, err
}

// recount has the writes of an answer be those of some of its slots.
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

// vectors returns those of all slots.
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

// vector returns that of a slot.
func (ask asker) vector(ctx context.Context, slot uint16) (stamp.Vector, error) {
	a, err := ask.one(ctx, vectorQuestion(slot))
	if err != nil || len(a.Copies) != 1 {
		return nil, errors.Join(err, errOtherView)
	}
	return a.Copies[0].Vector, nil
}
