package lending

import (
	"context"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/internal/knob"
)

// A cross-shard read copies its values (read.go), and any number of clients can read the same large
// key at once. Copies are therefore charged to a budget. If they do not fit, they are dropped, and
// the keys are read again when enough memory is free.

// smallCopy is the size up to which the values from one shard are not charged, so that small reads
// never wait for large ones.
const smallCopy = 16 << 10

// lookAt is like lookOnce, but waits for memory if necessary.
func (l *Coordinator) lookAt(meter *budget.Meter, parts []part, touched func(), place *fsm.Place) (looks []*look, ok bool, err error) {
	meter.Repeat(l.stopping, func() { looks, ok, err = l.lookOnce(meter, parts, touched, place) })
	return looks, ok, err
}

// serveLook implements svcLook.
func (l *Coordinator) serveLook(ctx context.Context, from string, r *reader) (answer []byte, err error) {
	meter := l.servedReads.NewMeter(budget.Repeatable)
	defer meter.CloseAfter(ctx)
	meter.Repeat(func() bool { return ctx.Err() != nil }, func() {
		request := *r
		answer, err = l.serveLookOnce(meter, from, &request)
	})
	return answer, err
}

// charge drops the look's copies unless they fit into the budget.
func (k *look) charge(meter *budget.Meter) {
	if !charge(meter, k.values, k.answers) {
		k.values, k.answers = nil, nil
	}
}

// charge reports whether the copies from one shard fit into the budget.
func charge(meter *budget.Meter, values []fsm.HeldKey, answers [][]byte) bool {
	n := int(sizeOf(values))
	for _, a := range answers {
		n += len(a)
	}
	return n <= knob.SmallCopy.Of(smallCopy) || meter.Take(n)
}

// stopping reports whether the node is shutting down.
func (l *Coordinator) stopping() bool {
	select {
	case <-l.n.Stopping():
		return true
	default:
		return false
	}
}
