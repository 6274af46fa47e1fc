package lending

import (
	"container/list"
	"sync"
)

// waitQueues orders this node's clients that are blocked on the same keys of several shards, as
// with BLPOP (block.go). Only the first few in each queue are active, which means that they contact
// the shards. Otherwise one pushed element would wake a thousand clients, and each shard would
// repeatedly scan all their transactions. It is safe for concurrent use.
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

// leave removes the client. If it was active, the next one becomes active.
func (p *queuePosition) leave() {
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
