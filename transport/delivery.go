package transport

import "errors"

// This file connects Pub/Sub to the other nodes, because a subscriber may be connected to any of
// them. In plain (non-cluster) mode, several nodes appear as one Redis server, and Delivery
// preserves the order of messages. If it is unavailable, as in cluster mode, they are sent without
// that guarantee. The hub holds this node's own subscriptions.

// Delivery carries messages to the clients of all nodes of a plain server, in order. Safe for
// concurrent use.
type Delivery interface {
	// Ordered reports whether Publish and Request can be used. That takes several nodes, and a
	// feature level that all of them know.
	Ordered() bool
	// Listen returns once the other nodes send their messages to this one.
	Listen()
	// Wanted reports whether another node may have subscribers.
	Wanted() bool
	// Publish delivers a message at all nodes, this one included, and returns the number of
	// receivers.
	Publish(shard bool, channel, payload []byte) int64
	// Request sends a CLIENT TRACKING invalidation to the node that has the connection named by
	// REDIRECT. The client receives it as a message, so it must keep its order among the others.
	// done gets the result of Listeners.Execute at that node, or 0, and must not block.
	Request(node string, request []byte, done func(result int64))
	// Await waits until the messages, keyspace events and requests that this node has sent so far
	// have reached the other nodes.
	Await()
}

// maxDelivered is the size limit of a message for Delivery, in bytes. It is half of Delivery's
// queue for one node, and the default output limit of a subscriber.
const maxDelivered = 32 << 20

// messageLimit returns the size limit of a published message. The lower limit for messages without
// Delivery also applies if there are other regions, because those pass a message on to their nodes
// without it.
func (s *Server) messageLimit() int {
	if s.orderedDelivery() == nil || s.opts.InRegions != nil && s.opts.InRegions() {
		return maxElsewhere
	}
	return maxDelivered
}

var errMessageSize = errors.New("The message is too large to be sent to the other nodes") //lint:ignore ST1005 a released reply

// orderedDelivery returns the server's Delivery if it can be used, else nil.
func (s *Server) orderedDelivery() Delivery {
	if d := s.opts.Delivery; d != nil && d.Ordered() {
		return d
	}
	return nil
}

// listenToOthers precedes whatever makes a session receive messages of other nodes.
func (s *Server) listenToOthers() {
	if d := s.opts.Delivery; d != nil {
		d.Listen()
	}
}

// publishMessage delivers the message of a PUBLISH command and returns the number of its receivers.
func (s *Session) publishMessage(args [][]byte) (int64, error) {
	srv, channel, payload := s.srv, args[1], args[2]
	if d := srv.orderedDelivery(); d != nil {
		if len(channel)+len(payload) > srv.messageLimit() {
			return 0, errMessageSize
		}
		return d.Publish(false, channel, payload), nil
	}
	if srv.opts.Spread != nil {
		if err := srv.opts.Spread(channel, payload); err != nil {
			return 0, err
		}
	}
	return srv.hub.publish(channels, channel, payload) + s.others.count("PUBLISH", args[:2]), nil
}

// publishShardMessage is publishMessage for SPUBLISH.
func (s *Session) publishShardMessage(args [][]byte) (int64, error) {
	srv, channel, payload := s.srv, args[1], args[2]
	if d := srv.orderedDelivery(); d != nil {
		if len(channel)+len(payload) > srv.messageLimit() {
			return 0, errMessageSize
		}
		return d.Publish(true, channel, payload), nil
	}
	if others := srv.opts.Others; others != nil && len(payload) > maxElsewhere && len(others.Nodes()) > 0 {
		return 0, errMessageSize
	}
	if err := srv.spreadShard(channel, payload); err != nil {
		return 0, err
	}
	return srv.hub.publish(shardChannels, channel, payload) + s.others.count("SPUBLISH", args), nil
}

// Listeners are a server's subscribers and tracking clients, as its Delivery sees them.
type Listeners struct{ srv *Server }

// ListenersOf returns a server's Listeners.
func ListenersOf(s *Server) Listeners { return Listeners{s} }

// Deliver queues a published message for this node's subscribers and returns their number.
func (l Listeners) Deliver(shard bool, channel, payload []byte) int64 {
	if shard {
		return l.srv.hub.publish(shardChannels, channel, payload)
	}
	l.srv.showStreamed([]byte("publish"), channel, payload)
	return l.srv.hub.publish(channels, channel, payload)
}

// DeliverEvent queues a keyspace event for this node's subscribers.
func (l Listeners) DeliverEvent(channel, payload []byte) {
	l.srv.hub.publish(channels, channel, payload)
}

// Execute passes an invalidation from Delivery.Request to its connection. The result is 1 if that
// connection still exists.
func (l Listeners) Execute(request []byte) int64 {
	if reply, err := l.srv.Answer(request); err == nil && string(reply) == ":1\r\n" {
		return 1
	}
	return 0
}

// Any reports whether a client receives messages of other nodes.
func (l Listeners) Any() bool {
	s := l.srv
	return s.tracker.clients.Load() > 0 || s.monitors.n.Load() > 0 || s.hub.any()
}

// Disconnect closes the connections of all subscribers and tracking clients, which is how they
// learn that they may have missed messages. They get no further messages, but do get the replies that
// they are owed, because they would repeat those commands. It must not take the tracker's lock, which
// is held while Delivery is called.
func (l Listeners) Disconnect(reason string) {
	closed := 0
	for _, c := range l.srv.sessions.all() {
		if c.subs.any() || c.tracks.Load() {
			if c.tracks.Load() && c.blocked.Load() != nil { // A pop in doubt can keep it open for long.
				c.out.queue.notify(keysMessage(nil).own())
			}
			c.out.queue.refuseMessages()
			go c.retire() // It takes a shard's lock, which the caller may hold.
			closed++
		}
	}
	if closed > 0 {
		l.srv.log.Warn("disconnecting subscribers and tracking clients", "clients", closed, "reason", reason)
	}
}

// any reports whether a session subscribes to something.
func (h *hub) any() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.topics[channels])+len(h.topics[patterns])+len(h.topics[shardChannels]) > 0
}
