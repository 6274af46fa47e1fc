package store

import (
	"errors"
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
)

// Large values of a transaction over several groups go ahead of the entry that needs them (fsm/lending_large.go).

// errRefused says that a group has no use for a value: its transaction can't run any more.
var errRefused = errors.New("the transaction that this large value belongs to has ended")

// bring has the large values of keys grow in this group, and returns the keys as the entry names them that comes next. lender is who has lent them, 0 if
// this group has.
func (l *Participant) bring(tx *fsm.Across, lender uint32, number uint64, keys []fsm.HeldKey) (left []fsm.HeldKey, err error) {
	left = keys
	for i := range keys {
		if !keys[i].InParts() {
			continue
		}
		if &left[0] == &keys[0] {
			left = slices.Clone(keys) // others have these
		}
		err := keys[i].Grow(tx, lender, number, func(op fsm.Op) error {
			reply, err := l.always(op)
			if err == nil && len(reply) > 0 {
				err = errRefused
			}
			return err
		})
		if lags := new(rules.NeededError); errors.As(err, &lags) {
			err = ErrNotLeader // it hears of the level in a moment
		}
		if err != nil {
			return nil, err
		}
		left[i] = keys[i].Apart()
	}
	return left, nil
}

// bringLoans is bring for all that a transaction has borrowed.
func (l *Participant) bringLoans(b *fsm.Borrowed) error {
	for i := range b.Loans {
		lo := &b.Loans[i]
		left, err := l.bring(&b.Tx, lo.Group, lo.Number, lo.Keys)
		if err != nil {
			return err
		}
		lo.Keys = left
	}
	return nil
}
