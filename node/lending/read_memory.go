package lending

import (
	"context"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/internal/knob"
)

// A cross-shard read takes no locks at first. It copies its values from each shard and watches the
// keys there, which is called a look, and then checks that none has changed (read.go). Any number
// of clients can read the same large key at once, so the copies are charged to a memory budget,
// through one meter for each read. If they do not fit, they are dropped, and the keys are read
// again when enough memory is free.

// smallCopy is the size up to which the values from one shard are not charged, so that small reads
// never wait for large ones.
const smallCopy = 16 << 10

// lookAt takes a look at each shard in parts, for the client's node. If the copies exceed the
// budget, it waits for memory and looks once more. See lookOnce for the other arguments and the
// results.
func (l *Coordinator) lookAt(meter *budget.Meter, parts []part, touched func(), place *fsm.Place) (looks []*look, ok bool, err error) {
	meter.Repeat(l.stopping, func() { looks, ok, err = l.lookOnce(meter, parts, touched, place) })
	return looks, ok, err
}

// serveLook implements svcLook: it takes a look at a shard that this node leads, for another node.
// Like lookAt, it waits for memory if necessary. The copies stay charged until the request ends.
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

// charge charges the copies from one shard to the budget, and reports whether they fit. answers
// holds the replies to commands that the shard has run on its own.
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
