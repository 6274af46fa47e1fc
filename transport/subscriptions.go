package transport

import (
	"maps"
	"slices"
	"sync/atomic"

	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/security"
)

// subscriptions is the part of a session that receives Pub/Sub messages. It is safe for concurrent use.
type subscriptions struct {
	hub *hub
	out *outputQueue

	names  [kinds]map[string]struct{} // Guarded by the hub's lock.
	counts [kinds]atomic.Int32
	memory stateAccount
}

// any reports whether there is a subscription: the session is in Redis's
// subscribed mode and of the class pubsub.
func (s *subscriptions) any() bool {
	return s.counts[channels].Load()|s.counts[patterns].Load()|s.counts[shardChannels].Load() != 0
}

// shown returns the subscription count for replies to SUBSCRIBE and related commands. Channels and
// patterns are counted together, and shard channels separately.
func (s *subscriptions) shown(kind int) int64 {
	if kind == shardChannels {
		return int64(s.counts[shardChannels].Load())
	}
	return int64(s.counts[channels].Load()) + int64(s.counts[patterns].Load())
}

// add subscribes to a name, unless that subscription exists.
func (s *subscriptions) add(kind int, name string) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	if _, exists := s.names[kind][name]; exists {
		return
	}
	if s.names[kind] == nil {
		s.names[kind] = map[string]struct{}{}
	}
	s.names[kind][name] = struct{}{}
	s.counts[kind].Add(1)
	s.memory.add(namesCost(name))
	s.hub.addLocked(s, kind, name)
}

// remove ends a subscription, if it exists.
func (s *subscriptions) remove(kind int, name string) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	s.removeLocked(kind, name)
}

func (s *subscriptions) removeLocked(kind int, name string) {
	if _, exists := s.names[kind][name]; exists {
		delete(s.names[kind], name)
		s.counts[kind].Add(-1)
		s.memory.add(-namesCost(name))
		s.hub.removeLocked(s, kind, name)
	}
}

func (s *subscriptions) notify(m *message) { s.out.notify(m) }

func (s *subscriptions) slotLostLocked(channel string) {
	s.removeLocked(shardChannels, channel)
	s.notify(&message{write: func(w *resp.Writer) {
		writeSubscription(w, unsubscribed[shardChannels], channel, s.shown(shardChannels))
	}})
}

// clear ends all subscriptions.
func (s *subscriptions) clear() {
	if !s.any() {
		return
	}
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	for kind, names := range s.names {
		for name := range names {
			s.removeLocked(kind, name)
		}
	}
}

// list returns the sorted names of one kind.
func (s *subscriptions) list(kind int) []string {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	return slices.Sorted(maps.Keys(s.names[kind]))
}

// permittedBy reports whether rules allow all subscriptions.
func (s *subscriptions) permittedBy(rules *security.Rules) bool {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	for kind, names := range s.names {
		for name := range names {
			if !rules.Hears([]byte(name), kind == patterns) {
				return false
			}
		}
	}
	return true
}
