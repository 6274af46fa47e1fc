package forward

import (
	"sync"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/shardrpc"
)

// A client's session stays on the node to which it is connected, but its WATCH and its blocking
// commands, such as BLPOP, are forwarded to the shard's primary. This file is the primary's
// registry of them. It lets later requests refer to them by number, and lets the primary end them
// when the client's node disconnects.

// serving holds the watches, blocked commands and large replies that a primary keeps for other
// nodes' sessions. A large reply is kept while the other node fetches it in pieces.
type serving struct {
	mu      sync.Mutex
	watches map[remoteID]*fsm.Watch
	waits   map[remoteID]*fsm.Waiter
	guarded bool // endOrphans is running.
	large   shardrpc.Messages
}

// watch returns a registered watch, or nil.
func (s *serving) watch(of remoteID) *fsm.Watch {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.watches[of]
}

// keepWatch registers w unless the ID is in use, and returns the registered watch.
func (s *serving) keepWatch(of remoteID, w *fsm.Watch) *fsm.Watch {
	s.mu.Lock()
	defer s.mu.Unlock()
	if held := s.watches[of]; held != nil {
		return held
	}
	if s.watches == nil {
		s.watches = map[remoteID]*fsm.Watch{}
	}
	s.watches[of] = w
	return w
}

// dropWatch unregisters a watch and returns it, or nil if there was none.
func (s *serving) dropWatch(of remoteID) *fsm.Watch {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.watches[of]
	delete(s.watches, of)
	return w
}

// wait returns a registered blocked command, or nil.
func (s *serving) wait(of remoteID) *fsm.Waiter {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.waits[of]
}

// keepWait registers a wait unless it has ended. It reports whether the caller must start
// endOrphans. That goroutine periodically ends the waits whose clients are gone, which would
// otherwise consume an element and lose it.
func (s *serving) keepWait(of remoteID, w *fsm.Waiter) (guard bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waits == nil {
		s.waits = map[remoteID]*fsm.Waiter{}
	}
	if s.waits[of] = w; w.Ended() {
		delete(s.waits, of)
	}
	guard, s.guarded = !s.guarded, true
	return guard
}

func (s *serving) dropWait(of remoteID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.waits, of)
}

// dropNode ends the blocked commands of a disconnected node, and unregisters and returns its watches.
func (s *serving) dropNode(id string) (watches []*fsm.Watch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for of, w := range s.watches {
		if of.node == id {
			watches = append(watches, w)
			delete(s.watches, of)
		}
	}
	for of, w := range s.waits {
		if of.node == id {
			w.End(fsm.Left) // Under the lock, so that endWaits cannot miss a wait that is still open.
			delete(s.waits, of)
		}
	}
	return watches
}

// endWaits ends a node's blocked commands that have one of the numbers, so that it sends them again.
func (s *serving) endWaits(node string, numbers span) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for of, w := range s.waits {
		if of.node == node && numbers.has(of.number) {
			w.End(fsm.Deposed)
		}
	}
}

// remoteID identifies a watch or blocked command by its session's node and the number assigned
// there.
type remoteID struct {
	node   string
	number uint64
}
