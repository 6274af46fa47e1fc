package peer

import (
	"errors"
	"maps"
	"slices"
	"time"
)

// A connection outlives the secret that it began with, and also the time without TLS. So both ends look at their
// connections now and then. One whose proof isn't the one in force here is made anew, by the dialling end, while the
// old one goes on until its calls are answered: nobody notices. One that would not be accepted any more, because its
// secret is forgotten, is closed some time later.

const (
	reviewTicks  = monitorTicks // monitor ticks between two reviews
	expiry       = 5            // reviews after which a connection is closed that nobody would accept any more
	renewPause   = time.Second  // the least between two new connections in place of old ones
	retiredTicks = 2            // idle monitor ticks after which a replaced connection is closed
)

// errOutOfForce is why a connection is closed whose other end hasn't proved what is asked for now.
var errOutOfForce = errors.New("its authentication is no longer sufficient: masterauth or TLS has changed on this node but not on the other")

// fits reports whether a proof is the one that this node asks for now. An old release can't give a better one.
func (m *Mux) fits(p proof) bool {
	return p.old || p.key == m.opts.Keys.Keys()[0] && (p.secure || !m.wantsTLS())
}

// valid reports whether a node would be let in by the proof now.
func (m *Mux) valid(p proof) bool {
	for _, k := range m.opts.Keys.Keys() {
		if k == p.key {
			return p.protected() && (p.secure || !m.wantsTLS()) || m.opts.Earlier()
		}
	}
	return false
}

// review looks at the proofs of all connections.
func (m *Mux) review() {
	m.mu.Lock()
	in := make([]*incoming, 0, len(m.incoming))
	for s := range m.incoming {
		in = append(in, s)
	}
	var out []*outgoing
	for _, l := range m.links {
		if c := l.conn.Load(); c != nil {
			out = append(out, c)
		}
	}
	m.mu.Unlock()
	for _, s := range in {
		if !m.fits(s.proof) {
			s.askToRenew()
		}
		if s.expired = m.expired(s.proof, s.expired); s.expired > expiry {
			s.m.refusals.note("connection of a node closed", s.conn.RemoteAddr(), s.node, errOutOfForce)
			s.conn.Close()
		}
	}
	for _, c := range out {
		if !m.fits(c.proof) {
			c.link.renew(c)
		}
		if c.expired = m.expired(c.proof, c.expired); c.expired > expiry {
			c.m.refusals.note("connection to a node closed", c.conn.RemoteAddr(), c.node, errOutOfForce)
			c.conn.Close()
		}
	}
}

// expired counts the reviews since a proof was last valid.
func (m *Mux) expired(p proof, reviews int) int {
	if m.valid(p) {
		return 0
	}
	return reviews + 1
}

// askToRenew has the dialling end make the connection anew.
func (s *incoming) askToRenew() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.roomLocked(0) {
		return
	}
	start := len(s.small)
	s.small = beginFrame(s.small, kindRenew, 0)
	endFrame(s.small, start, 0)
	s.queued += len(s.small) - start
	s.flushLocked(false)
}

// renew makes a connection that takes the place of c. Until then, and if that fails, c goes on.
func (l *link) renew(c *outgoing) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.attempt != nil || l.conn.Load() != c || time.Since(l.renewed) < renewPause {
		return
	}
	l.renewed = time.Now()
	a := newAttempt()
	// Owned by the Mux; ends by DialTimeout or Close. Reports through a.
	if l.m.spawn(func() { l.connect(a) }) {
		l.attempt = a
	}
}

// retire lets a connection that was replaced end when all its calls are answered.
func (m *Mux) retire(c *outgoing) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.retired[c] = struct{}{}
}

func (m *Mux) forgetRetired(c *outgoing) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.retired, c)
}

// tickRetired closes the replaced connections that nobody uses any more. Who was about to use one when it was replaced
// has done so meanwhile.
func (m *Mux) tickRetired() {
	m.mu.Lock()
	all := slices.Collect(maps.Keys(m.retired))
	m.mu.Unlock()
	for _, c := range all {
		c.tick(time.Now(), pingIdle)
		if c.unused++; !c.isIdle() {
			c.unused = 0
		} else if c.unused > retiredTicks {
			c.conn.Close()
		}
	}
}

// isIdle reports whether nothing is sent or waited for.
func (c *outgoing) isIdle() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.pending) == 0 && c.queued == 0 && !c.writing
}

// ProofState is what a node has proved over the connections that there are.
type ProofState struct {
	Connected bool
	Near      bool // it is on this machine
	Present   bool // it knows the secret in force, or none is here and there
	Protected bool // a stranger could not be in its place: it is on this machine, or has proved a secret or a certificate
}

// ProofState returns how a node stands.
func (m *Mux) ProofState(nodeID string) ProofState {
	var s ProofState
	present := m.opts.Keys.Keys()[0]
	look := func(p proof) {
		s.Connected = true
		s.Near = s.Near || p.near
		s.Present = s.Present || p.key == present && !p.old
		s.Protected = s.Protected || p.protected() && !p.old
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for c := range m.incoming {
		if c.node == nodeID {
			look(c.proof)
		}
	}
	for _, l := range m.links {
		if c := l.conn.Load(); c != nil && c.node == nodeID {
			look(c.proof)
		}
	}
	return s
}
