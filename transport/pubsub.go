package transport

import (
	"maps"
	"slices"
	"sync"

	"github.com/quorate/quorate/glob"
	"github.com/quorate/quorate/internal/panics"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
)

// The three kinds of subscriptions.
const (
	channels = iota
	patterns
	shardChannels
	kinds
)

// What Redis calls the kinds' events.
var (
	subscribed   = [kinds]string{"subscribe", "psubscribe", "ssubscribe"}
	unsubscribed = [kinds]string{"unsubscribe", "punsubscribe", "sunsubscribe"}
)

// subscriber is a client of the hub. Its methods are called under the hub's lock, and must not block.
type subscriber interface {
	notify(*message)
	// slotLostLocked ends the subscription to a shard channel that this node no longer serves.
	slotLostLocked(channel string)
}

// topic is what at least one session subscribes to.
type topic struct {
	name        []byte
	subscribers map[subscriber]struct{}
	at          int // place in hub.patterns
}

// hub knows who subscribes to what on this node. Safe for concurrent use. One
// lock for everything: all subscribers of the node see all messages in the same
// order.
type hub struct {
	mu       sync.Mutex
	topics   [kinds]map[string]*topic
	patterns []*topic    // those of topics[patterns], for publish
	slots    map[int]int // shard channels by slot

	events eventMask
}

// addLocked makes s a subscriber of a topic.
func (h *hub) addLocked(s subscriber, kind int, name string) {
	t := h.topics[kind][name]
	if t == nil {
		t = &topic{name: []byte(name), subscribers: map[subscriber]struct{}{}}
		if h.topics[kind] == nil {
			h.topics[kind] = map[string]*topic{}
		}
		h.topics[kind][name] = t
		switch kind {
		case patterns:
			t.at = len(h.patterns)
			h.patterns = append(h.patterns, t)
		case shardChannels:
			if h.slots == nil {
				h.slots = map[int]int{}
			}
			h.slots[int(hashslot.Of(t.name))]++
		}
		h.listenLocked()
	}
	t.subscribers[s] = struct{}{}
}

// removeLocked undoes addLocked.
func (h *hub) removeLocked(s subscriber, kind int, name string) {
	t := h.topics[kind][name]
	delete(t.subscribers, s)
	if len(t.subscribers) > 0 {
		return
	}
	delete(h.topics[kind], name)
	switch kind {
	case patterns:
		last := len(h.patterns) - 1
		h.patterns[t.at] = h.patterns[last]
		h.patterns[t.at].at = t.at
		h.patterns[last] = nil
		h.patterns = h.patterns[:last]
	case shardChannels:
		slot := int(hashslot.Of(t.name))
		if h.slots[slot]--; h.slots[slot] == 0 {
			delete(h.slots, slot)
		}
	}
	h.listenLocked()
}

// publish delivers a message to this node's subscribers and returns how many
// deliveries that were.
func (h *hub) publish(kind int, channel, payload []byte) (n int64) {
	defer panics.Exit() // The apply loop calls this, and a rebuild keeps the subscriptions.
	h.mu.Lock()
	defer h.mu.Unlock()
	if t := h.topics[kind][string(channel)]; t != nil {
		word := "message"
		if kind == shardChannels {
			word = "smessage"
		}
		m := &message{write: func(w *resp.Writer) {
			w.Push(3)
			w.BulkString(word)
			w.Bulk(channel)
			w.Bulk(payload)
		}}
		for s := range t.subscribers {
			s.notify(m)
			n++
		}
	}
	if kind == shardChannels {
		return n
	}
	for _, t := range h.patterns {
		if string(t.name) != "*" && !glob.Match(t.name, channel, false) {
			continue
		}
		m := &message{write: func(w *resp.Writer) {
			w.Push(4)
			w.BulkString("pmessage")
			w.Bulk(t.name)
			w.Bulk(channel)
			w.Bulk(payload)
		}}
		for s := range t.subscribers {
			s.notify(m)
			n++
		}
	}
	return n
}

// receivers returns how many deliveries a message to a channel would be.
func (h *hub) receivers(channel []byte) (n int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if t := h.topics[channels][string(channel)]; t != nil {
		n = int64(len(t.subscribers))
	}
	for _, t := range h.patterns {
		if string(t.name) == "*" || glob.Match(t.name, channel, false) {
			n += int64(len(t.subscribers))
		}
	}
	return n
}

// active returns the names with subscribers that match a pattern, all for nil.
func (h *hub) active(kind int, pattern []byte) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var found []string
	for name := range h.topics[kind] {
		if pattern == nil || string(pattern) == "*" || glob.Match(pattern, []byte(name), false) {
			found = append(found, name)
		}
	}
	slices.Sort(found)
	return found
}

// subscribers returns how many sessions subscribe to a name.
func (h *hub) subscribers(kind int, name []byte) int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if t := h.topics[kind][string(name)]; t != nil {
		return int64(len(t.subscribers))
	}
	return 0
}

// size returns how many names of a kind have subscribers.
func (h *hub) size(kind int) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.topics[kind])
}

// dropLost notifies the subscribers of shard channels whose slots this node doesn't
// hear any more that their subscriptions have ended.
func (h *hub) dropLost(hears func(slot int) bool) {
	h.mu.Lock()
	held := slices.Collect(maps.Keys(h.slots))
	h.mu.Unlock()
	lost := map[int]bool{}
	for _, slot := range held {
		if !hears(slot) {
			lost[slot] = true
		}
	}
	if len(lost) == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for name, t := range h.topics[shardChannels] {
		if !lost[int(hashslot.Of(t.name))] {
			continue
		}
		for s := range t.subscribers {
			s.slotLostLocked(name)
		}
	}
}

// writeSubscription writes what answers one name of SUBSCRIBE and the like.
func writeSubscription(w *resp.Writer, word, name string, count int64) {
	w.Push(3)
	w.BulkString(word)
	w.BulkString(name)
	w.Int(count)
}

// Publish delivers a message that was published on another node.
func (s *Server) Publish(channel, payload []byte) {
	s.showStreamed([]byte("publish"), channel, payload)
	s.hub.publish(channels, channel, payload)
}

// Listened reports whether a client has subscribed to a channel, or to any pattern.
func (s *Server) Listened(channel string) bool {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	return s.hub.topics[channels][channel] != nil || len(s.hub.patterns) > 0
}

// PublishShard delivers a message that was published on another node of the channel's shard.
func (s *Server) PublishShard(channel, payload []byte) {
	s.hub.publish(shardChannels, channel, payload)
}

func (s *Server) spreadShard(channel, payload []byte) error {
	if s.opts.SpreadShard == nil || !s.opts.Router.Cluster() {
		return nil
	}
	return s.opts.SpreadShard(int(hashslot.Of(channel)), channel, payload)
}

// PublishHere publishes what a script on this node says, to the other nodes too
// unless the channel is a shard's. It doesn't wait.
func (s *Server) PublishHere(shard bool, channel, payload []byte) {
	if shard {
		if err := s.spreadShard(channel, payload); err != nil {
			s.log.Warn("cannot send a script's message to the other nodes", "reason", err)
		}
		s.hub.publish(shardChannels, channel, payload)
		s.publishElsewhere(channel, payload)
		return
	}
	if s.opts.Spread != nil {
		if err := s.opts.Spread(channel, payload); err != nil {
			s.log.Warn("cannot send a script's message to the other nodes", "reason", err)
		}
	}
	s.hub.publish(channels, channel, payload)
}

// CheckSlots ends the subscriptions to shard channels of slots that this node
// doesn't serve any more and the waits of blocked clients that are in vain now, and closes replicas if it leads other groups than before. It returns at once; the work is the janitor's.
func (s *Server) CheckSlots() {
	select {
	case s.recheck <- struct{}{}:
	default:
	}
}

func (s *Server) dropLost() {
	s.checkFeeds()
	s.endHopeless()
	if s.opts.StillHears != nil {
		s.hub.dropLost(s.opts.StillHears)
		s.retireMapFollowers()
	} else if s.opts.Hears != nil {
		s.hub.dropLost(s.opts.Hears)
	}
}
