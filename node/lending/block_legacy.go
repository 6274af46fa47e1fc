package lending

import (
	"container/list"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
)

// Below rules.OneWait, a shard is not told which command waits for its keys from another node
// (block.go). It queues the commands that pop lists and sorted sets by the type that they wait for.
// For others, it reports every change of a key, and the client's node then tries the command. This
// file has the queue with which that node keeps one change from waking all of its clients.

// activePops is how many pops of one waitQueue also queue at the shards.
const activePops = 16

// enterLegacy joins this node's queue.
func (b *blocked) enterLegacy() {
	together := 1 // Only the first is active, to preserve the order.
	if place := b.what.Place(time.Now().UnixMilli(), b.waiter.Client); place != nil && b.l.n.Map().Level.Has(rules.LendsToClients) {
		b.place, place.Turn, together = place, b.call, activePops
	}
	b.position = b.l.waitQueues.enter(b.queueName(), together)
}

// awaitLegacy waits until the command is active in this node's queue, if it is in one.
func (b *blocked) awaitLegacy() (e fsm.End, err error) {
	if b.position == nil {
		return e, nil
	}
	select {
	case <-b.position.turn:
	case e = <-b.endRequest:
	case <-b.l.n.Stopping():
		err = store.ErrClosed
	}
	return e, err
}

// privateQueues numbers the queues that hold a single command.
var privateQueues atomic.Uint64

// queueName returns the name of the command's waitQueue. Commands that compete for the same
// elements share one.
func (b *blocked) queueName() string {
	op := &b.what.Op
	var s strings.Builder
	fmt.Fprintf(&s, "%s %d ", op.Cmd.Group, op.DB)
	switch op.Cmd.Name {
	case "XREAD": // It consumes nothing, so it competes with no other command.
		fmt.Fprintf(&s, "%d", privateQueues.Add(1))
		return s.String()
	case "XREADGROUP":
		fmt.Fprintf(&s, "%q ", op.Args[2])
	}
	for _, k := range b.what.Keys {
		fmt.Fprintf(&s, "%q ", k)
	}
	return s.String()
}

// waitQueues orders this node's clients that are blocked on the same keys. Only the first few in each
// queue are active, which means that they contact the shards. It is safe for concurrent use.
type waitQueues struct {
	mu sync.Mutex
	of map[string]*waitQueue
}

type waitQueue struct {
	active  int        // number of active clients
	waiting *list.List // the others, as *queuePosition, in order of arrival
}

// queuePosition is a client's position in a waitQueue.
type queuePosition struct {
	queues *waitQueues
	name   string
	elem   *list.Element // nil once the client is active
	turn   chan struct{} // closed when the client becomes active
}

// enter appends a client to the named queue. together is the maximum number of active clients.
func (s *waitQueues) enter(name string, together int) *queuePosition {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.of == nil {
		s.of = map[string]*waitQueue{}
	}
	n := s.of[name]
	if n == nil {
		n = &waitQueue{waiting: list.New()}
		s.of[name] = n
	}
	p := &queuePosition{queues: s, name: name, turn: make(chan struct{})}
	if n.active < together {
		n.active++
		close(p.turn)
	} else {
		p.elem = n.waiting.PushBack(p)
	}
	return p
}

// leave removes the client. If it was active, the next one becomes active. p may be nil.
func (p *queuePosition) leave() {
	if p == nil {
		return
	}
	s := p.queues
	s.mu.Lock()
	defer s.mu.Unlock()
	n := s.of[p.name]
	if p.elem != nil {
		n.waiting.Remove(p.elem)
		return
	}
	first := n.waiting.Front()
	if first == nil {
		if n.active--; n.active == 0 {
			delete(s.of, p.name)
		}
		return
	}
	next := n.waiting.Remove(first).(*queuePosition)
	next.elem = nil
	close(next.turn)
}
