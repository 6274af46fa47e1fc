package peer

import (
	"errors"
	"maps"
	"slices"
	"time"
)

// Nodes authenticate each other when they connect, with a shared secret or TLS, and both can be
// reconfigured while they run. A connection can outlive the secret or the TLS setting with which it
// was opened, so both ends periodically review their multiplexed connections. If a connection's
// authentication is outdated, the dialer opens a replacement. The old one stays open until its
// calls are answered, so callers are not affected. A connection whose authentication is no longer
// valid at all, for example because its key has been dropped, is closed after a grace period.
//
// Streams and snapshot transfers are not reviewed. They cannot move to another connection, so
// closing them would abort a running backup or transfer whenever the secret is rotated.

const (
	reviewTicks  = monitorTicks // monitor ticks between two reviews
	graceReviews = 5            // reviews that a connection survives with invalid authentication
	renewPause   = time.Second  // minimum interval between renewals of one link
	retiredTicks = 2            // idle monitor ticks after which a replaced connection is closed
)

// errAuthOutdated is the reason for closing a connection after the grace period.
var errAuthOutdated = errors.New("its authentication is no longer sufficient: masterauth or TLS has changed on this node but not on the other")

// upToDate reports whether a connection uses the current key, and TLS if that is required. It is
// always true for a release that cannot authenticate, because reconnecting would not help.
func (m *Mux) upToDate(p proof) bool {
	return p.old || p.key == m.opts.Keys.Keys()[0] && (p.secure || !m.wantsTLS())
}

// valid reports whether a connection may stay open. Its key must still be in the keyring. The other
// requirements of admit apply only once no member can be running a release without
// authentication (Options.Earlier).
func (m *Mux) valid(p proof) bool {
	for _, k := range m.opts.Keys.Keys() {
		if k == p.key {
			return p.protected() && (p.secure || !m.wantsTLS()) || m.opts.Earlier()
		}
	}
	return false
}

// review renews connections whose authentication is outdated, and closes those whose grace period
// has ended.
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
		if !m.upToDate(s.proof) {
			s.askToRenew()
		}
		if s.expired = m.expired(s.proof, s.expired); s.expired > graceReviews {
			s.m.refusals.note("connection of a node closed", s.conn.RemoteAddr(), s.node, errAuthOutdated)
			s.conn.Close()
		}
	}
	for _, c := range out {
		if !m.upToDate(c.proof) {
			c.link.renew(c)
		}
		if c.expired = m.expired(c.proof, c.expired); c.expired > graceReviews {
			c.m.refusals.note("connection to a node closed", c.conn.RemoteAddr(), c.node, errAuthOutdated)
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

// askToRenew asks the dialer to replace the connection.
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

// renew dials a replacement for c in the background. c stays in use unless that succeeds.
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

// retire schedules a replaced connection to be closed once all its calls are answered.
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

// tickRetired closes replaced connections that have been idle for more than retiredTicks. The delay
// covers callers that obtained a connection just before it was replaced.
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

// isIdle reports whether the connection has no pending calls and no unsent data.
func (c *outgoing) isIdle() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.pending) == 0 && c.queued == 0 && !c.writing
}

// ProofState describes how a node has authenticated. A field is true if it holds for any open
// connection with the node.
type ProofState struct {
	Connected bool
	Near      bool // it is on this machine
	Present   bool // it has used the current key, which may be the zero Key
	Protected bool // it is local, or has authenticated with a secret or a certificate
}

// ProofState returns the authentication state of a node.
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
