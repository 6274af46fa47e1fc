package delivery

import (
	"maps"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/slots"
)

// Nodes send Pub/Sub messages and keyspace events only to nodes that may have listeners:
// subscribers or CLIENT TRACKING clients. This file announces whether this node has any. The epoch
// of that status rises with each change, and is odd while it has.
//
// Each response counts the lapses, the times that the other node may have failed to deliver to this
// one. After a new lapse, this node disconnects its listeners, so that they do not miss messages
// without noticing. The count is per run, a number that identifies the other node's process.
//
// A peer that is unreachable when this node gets its first listener sends no messages until an
// announcement reaches it. That counts as a lapse only if the peer is still a shard's primary then,
// or has remained one for longer than backlogAge. Otherwise, its successor resends the shard's
// messages. What the peer's own clients have published meanwhile is lost without a disconnect.

// linger is how long a node still asks for messages after its last listener has gone, so that clients
// that subscribe briefly do not each wait for a round of announcements.
const linger = 5 * time.Second

const reasonMissed = "this node has missed messages of another node"

// listener announces to the other nodes that this one has listeners, and disconnects these when they
// may have missed a message. Safe for concurrent use.
type listener struct {
	n       Node
	clients Clients
	inbox   *inbox
	wake    chan struct{} // capacity 1

	mu       sync.Mutex
	answered sync.Cond // signalled when an announcement has its outcome; its lock is mu
	status   status
	since    time.Time // when it began to listen; zero while it does not
	used     time.Time // when it last had a listener
	running  bool      // watch runs
	missed   bool      // the listeners must be disconnected
	peers    map[string]*contact
}

// contact is what a listener knows of another node.
type contact struct {
	told        uint64 // The epoch of the last completed or failed announcement.
	asked       uint64 // The epoch of the announcement in flight, or 0.
	answered    uint64 // The epoch of the last announcement that got a response.
	led         uint64 // The last epoch in which it was an unreachable primary after backlogAge.
	failed      bool   // The last announcement got no response.
	run, lapses uint64 // From the last response; see svcAnnounce.
}

func newListener(n Node, clients Clients, in *inbox, run uint64) *listener {
	l := &listener{n: n, clients: clients, inbox: in, wake: make(chan struct{}, 1), status: status{run: run}, peers: map[string]*contact{}}
	l.answered.L = &l.mu
	return l
}

func (l *listener) current() status {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.status
}

func (l *listener) listeningSince() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.since
}

func (l *listener) poke() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// listen returns when each other node knows that this one listens, or has failed to answer. It must
// precede a subscription or CLIENT TRACKING, so that the client gets all later messages.
func (l *listener) listen() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.used = time.Now()
	if !l.status.listening() {
		l.status.epoch++
		l.since = l.used
		l.syncLocked()
		l.poke()
	}
	// Owned by Node. It stops when nobody listens any more, or Stopping closes; Close waits.
	l.running = l.running || l.n.Spawn(l.watch)
	for l.running && !l.allToldLocked() {
		l.answered.Wait()
	}
}

// allToldLocked reports whether the current status has been announced to all nodes.
func (l *listener) allToldLocked() bool {
	for _, c := range l.peers {
		if c.told != l.status.epoch {
			return false
		}
	}
	return true
}

// syncLocked adds and removes contacts to match the current slot map.
func (l *listener) syncLocked() {
	m := l.n.Map()
	maps.DeleteFunc(l.peers, func(id string, _ *contact) bool { return m.Nodes[id] == nil || !isPeer(l.n, m.Nodes[id]) })
	for id, node := range m.Nodes {
		if l.peers[id] == nil && isPeer(l.n, node) && ordered(l.n) {
			l.peers[id] = &contact{}
		}
	}
	l.answered.Broadcast()
}

// watch announces this node's status for as long as it has listeners, and once more after that.
func (l *listener) watch() {
	tick := time.NewTicker(heartbeat)
	defer tick.Stop()
	var cut isolation
	for beat := true; ; {
		s, due, missed, more := l.plan(beat)
		for _, to := range due {
			l.n.Mux().Go(to.ID, to.PeerAddr(), svcAnnounce, s.append(nil), ackLimit, func(answer []byte, err error) {
				l.hear(to.ID, s.epoch, answer, err)
			})
		}
		if missed {
			l.inbox.lapse(l.clients, reasonMissed)
		}
		if l.n.Removed() && l.clients.Listening() { // The other nodes answer it, but send it nothing.
			l.clients.Disconnect("this node was removed from its server")
		}
		if cut.begins(l.isolated()) {
			l.inbox.lapse(l.clients, "this node cannot reach the primary or a majority of the nodes")
		}
		if !more {
			return
		}
		select {
		case <-tick.C:
			beat = true
		case <-l.wake:
			beat = false
		case <-l.n.Stopping():
			l.stop()
			return
		}
	}
}

func (l *listener) stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running = false
	l.answered.Broadcast()
}

// plan returns the status and the nodes to announce it to: all nodes if beat is set, and otherwise
// those that do not know it yet. It also reports whether messages were missed, and whether watch
// must continue.
func (l *listener) plan(beat bool) (s status, due []*slots.Node, missed, more bool) {
	used := l.clients.Listening()
	l.mu.Lock()
	defer l.mu.Unlock()
	if used {
		l.used = time.Now()
	} else if l.status.listening() && time.Since(l.used) > linger {
		l.status.epoch++
		l.since = time.Time{}
	}
	l.syncLocked()
	m := l.n.Map()
	for id, c := range l.peers {
		to := m.Nodes[id]
		if to == nil {
			continue
		}
		if c.asked == 0 && (c.told != l.status.epoch || beat && l.status.listening()) {
			c.asked, due = l.status.epoch, append(due, to)
		}
		if to.Failed && c.told != l.status.epoch { // Clients do not wait for a failed node.
			c.told = l.status.epoch
			l.answered.Broadcast()
		}
	}
	missed, l.missed = l.missed, false
	l.running = l.status.listening() || !l.allToldLocked()
	return l.status, due, missed, l.running
}

// hear records the outcome of announcing an epoch to a node.
func (l *listener) hear(node string, epoch uint64, answer []byte, err error) {
	r := wire.Reader{Rest: answer}
	run, lapses := r.Number(), r.Number()
	exposed := l.clients.Listening() // clients that still wait in listen have missed nothing
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.peers[node]
	if c == nil {
		return
	}
	// If this epoch was announced before, even without an answer, listen no longer waits for this
	// node. A lapse then counts even if no client is listening right now, so that the inbox rejects
	// old messages that would reach the next listener out of order.
	exposed = exposed || c.told == epoch
	c.asked, c.told, c.failed = 0, max(c.told, epoch), err != nil || r.Bad
	if c.failed {
		if time.Since(l.since) > backlogAge && leadsShard(l.n.Map(), node) {
			c.led = epoch
		}
	} else {
		lapsed := run != c.run || lapses != c.lapses
		if c.answered != epoch {
			lapsed = c.led == epoch || leadsShard(l.n.Map(), node)
		}
		l.missed = l.missed || exposed && lapses > 0 && lapsed
		c.run, c.lapses, c.answered = run, lapses, epoch
	}
	l.answered.Broadcast()
	if l.missed || c.told != l.status.epoch {
		l.poke()
	}
}

func leadsShard(m *slots.Map, node string) bool {
	for _, g := range m.Groups {
		if g.Leader == node {
			return true
		}
	}
	return false
}

// isolated reports whether this node reaches neither the server's primary nor a majority of the
// nodes. The others may then be serving without it, and cannot tell it so.
func (l *listener) isolated() bool {
	primary := l.n.Primary()
	l.mu.Lock()
	defer l.mu.Unlock()
	reached := 1
	for id, c := range l.peers {
		if c.failed {
			continue
		}
		if reached++; id == primary {
			return false
		}
	}
	return primary != l.n.ID() && 2*reached <= len(l.peers)+1
}

// isolation distinguishes a lasting partition from the brief pause of a failover.
type isolation struct {
	since    time.Time
	reported bool
}

// begins reports, once, that the node has been isolated for ackLimit.
func (i *isolation) begins(isolated bool) bool {
	switch {
	case !isolated:
		*i = isolation{}
	case i.since.IsZero():
		i.since = time.Now()
	case !i.reported && time.Since(i.since) >= ackLimit:
		i.reported = true
		return true
	}
	return false
}
