package forward

import (
	"sync"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/node/internal/shardrpc"
)

// serving is what this node holds for sessions of others, by node and number.
type serving struct {
	mu      sync.Mutex
	watches map[foreign]*fsm.Watch
	waits   map[foreign]*fsm.Waiter
	guarded bool // endOrphans is running.
	large   shardrpc.Messages
}

// watch returns the watch that is held under a name, nil if there is none.
func (s *serving) watch(of foreign) *fsm.Watch {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.watches[of]
}

// keepWatch holds a watch under a name, unless there is one, and returns the one that is held.
func (s *serving) keepWatch(of foreign, w *fsm.Watch) *fsm.Watch {
	s.mu.Lock()
	defer s.mu.Unlock()
	if held := s.watches[of]; held != nil {
		return held
	}
	if s.watches == nil {
		s.watches = map[foreign]*fsm.Watch{}
	}
	s.watches[of] = w
	return w
}

// dropWatch holds a watch no longer, and returns it; nil: there was none.
func (s *serving) dropWatch(of foreign) *fsm.Watch {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.watches[of]
	delete(s.watches, of)
	return w
}

// wait returns who waits under a name, nil if nobody does any more.
func (s *serving) wait(of foreign) *fsm.Waiter {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.waits[of]
}

// keepWait registers a wait unless it has ended. It reports whether the caller must start endOrphans.
func (s *serving) keepWait(of foreign, w *fsm.Waiter) (guard bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waits == nil {
		s.waits = map[foreign]*fsm.Waiter{}
	}
	if s.waits[of] = w; w.Ended() {
		delete(s.waits, of)
	}
	guard, s.guarded = !s.guarded, true
	return guard
}

func (s *serving) dropWait(of foreign) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.waits, of)
}

// dropNode forgets a node that is gone, and returns what it had here.
func (s *serving) dropNode(id string) (watches []*fsm.Watch, waits []*fsm.Waiter) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for of, w := range s.watches {
		if of.node == id {
			watches = append(watches, w)
			delete(s.watches, of)
		}
	}
	for of, w := range s.waits {
		if of.node == id && !planted.On(planted.WaitOutlivesNode) {
			waits = append(waits, w)
			delete(s.waits, of)
		}
	}
	return watches, waits
}

// foreign names something of a session of another node.
type foreign struct {
	node   string
	number uint64
}
