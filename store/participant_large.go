package store

import (
	"errors"
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
)

// In a cross-shard transaction, the participating shards send their values to a coordinating shard,
// which runs the commands and returns the changed values as write-backs. Each receiver must log
// what it gets, but the size of an entry is limited. Large values are therefore logged in parts,
// before the entry that uses them (fsm/lending_large.go).

// errRefused means that the shard rejected a part, because its transaction can no longer run.
var errRefused = errors.New("the transaction that this large value belongs to has ended")

// stageLargeValues commits the large values of keys to this shard's log. It returns the keys for
// the following entry, with placeholders for those values. lender is the participant that the
// values come from, or 0 for a write-back to this shard.
func (l *Participant) stageLargeValues(tx *fsm.Across, lender uint32, number uint64, keys []fsm.HeldKey) (left []fsm.HeldKey, err error) {
	left = keys
	for i := range keys {
		if !keys[i].InParts() {
			continue
		}
		if &left[0] == &keys[0] {
			left = slices.Clone(keys) // The caller's slice is shared.
		}
		err := keys[i].Grow(tx, lender, number, func(op fsm.Op) error {
			reply, err := l.always(op)
			if err == nil && len(reply) > 0 {
				err = errRefused
			}
			return err
		})
		if lags := new(rules.NeededError); errors.As(err, &lags) {
			err = ErrNotLeader // Retryable: this node will soon learn the new feature level.
		}
		if err != nil {
			return nil, err
		}
		left[i] = keys[i].Apart()
	}
	return left, nil
}

// stageTransferred calls stageLargeValues for the keys from each participant of a transaction.
func (l *Participant) stageTransferred(b *fsm.Borrowed) error {
	for i := range b.Loans {
		lo := &b.Loans[i]
		left, err := l.stageLargeValues(&b.Tx, lo.Group, lo.Number, lo.Keys)
		if err != nil {
			return err
		}
		lo.Keys = left
	}
	return nil
}
