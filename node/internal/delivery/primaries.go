package delivery

import "sync"

// A shard's primary sends Pub/Sub messages and keyspace events to the nodes that have listening
// clients. A client that may have missed some must be disconnected, so that it knows. This file
// detects one such case at the receiving node.
//
// A new primary sends the messages that its predecessor may not have delivered. A primary that crashes
// and is elected again cannot do that: it has forgotten who was listening, and whom it had dropped. The
// receivers notice that one process of a node has succeeded another, and disconnect their listeners
// before they deliver its first message.
//
// The sender could instead report a lapse after every restart, but that would also disconnect
// everybody during a rolling restart, which loses nothing.

// primary is the process that serves a shard.
type primary struct {
	node string
	run  uint64 // Identifies the node's process.
	// epoch changes whenever the receiving node starts or stops listening. Records from different
	// epochs are not compared, because a node without listeners does not learn of new primaries.
	epoch uint64
}

// primaries holds the last known primary of each shard. The zero value is ready for concurrent use.
type primaries struct {
	mu sync.Mutex
	of map[uint32]primary
}

// note records a shard's primary, and reports whether it succeeds an earlier process of its node.
func (p *primaries) note(group uint32, now primary) (succeedsItself bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := p.of[group]
	if p.of == nil {
		p.of = map[uint32]primary{}
	}
	p.of[group] = now
	return last.node == now.node && last.epoch == now.epoch && last.run != now.run
}
