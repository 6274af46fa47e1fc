package simnet

import "time"

// This file has the partial failures of a link. Each applies to one direction, and a value of zero
// ends it.

// packetBytes is how much arrives at a time over a link with limited bandwidth.
const packetBytes = 1400

// SetBandwidth limits each connection to a number of bytes per second.
func (n *Net) SetBandwidth(from, to string, bytesPerSecond int) {
	n.change(from, to, func(l *link) { l.rate, l.uplink = bytesPerSecond, nil })
}

// ShareBandwidth is like SetBandwidth, but all connections from one host to the others share a queue.
func (n *Net) ShareBandwidth(from string, others []string, bytesPerSecond int) {
	uplink := new(time.Time)
	for _, to := range others {
		n.change(from, to, func(l *link) { l.rate, l.uplink = bytesPerSecond, uplink })
	}
}

// StallAbove holds back every write of more than size bytes, and all that follows it on its
// connection. That is what a wrong MTU does.
func (n *Net) StallAbove(from, to string, size int) {
	n.change(from, to, func(l *link) { l.largest = size })
}

// Firewall refuses the new connections that one host dials to another. It can still answer on others.
func (n *Net) Firewall(from, to string, on bool) {
	n.change(from, to, func(l *link) { l.firewall = on })
}

// SetBuffer sets how many bytes a connection accepts before its writer has to wait.
func (n *Net) SetBuffer(from, to string, size int) {
	n.change(from, to, func(l *link) { l.buffer = size })
}

// Tap registers a callback for each write on a link. The callback must not use the network.
func (n *Net) Tap(from, to string, see func(written []byte)) {
	n.change(from, to, func(l *link) { l.tap = see })
}

// change edits a link, and applies that to the bytes that are on their way.
func (n *Net) change(from, to string, edit func(*link)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.linkLocked(from, to)
	wasLimited := l.rate > 0
	edit(l)
	latest := time.Now().Add(l.delay)
	for c := range n.conns {
		if c.in.link != l {
			continue
		}
		for i := range c.in.segments {
			if s := &c.in.segments[i]; wasLimited && l.rate == 0 && s.due.After(latest) {
				s.due = latest
			}
		}
		c.in.cond.Broadcast()
	}
}
