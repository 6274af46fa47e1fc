package peer

import (
	"time"

	"github.com/hashicorp/raft"
)

// roundTripPeriod is the length of each of the two periods that roundTrips remembers.
const roundTripPeriod = 15 * time.Second

// roundTrips estimates a connection's network round trip as the shortest time in which any recent
// request was answered. An average would include disk writes and waiting for a processor.
type roundTrips struct {
	previous, current time.Duration // The minimum of each period.
	since             time.Time     // The start of the current period. Zero before the first answer.
	handshake         time.Duration // How long it took to connect, which is more than a round trip.
}

// add records an answer.
func (r *roundTrips) add(sent, answered time.Time) {
	switch took := answered.Sub(sent); {
	case r.since.IsZero():
		r.previous, r.current, r.since = took, took, answered
	case answered.Sub(r.since) >= roundTripPeriod:
		r.previous, r.current, r.since = r.current, took, answered
	default:
		r.current = min(r.current, took)
	}
}

// RoundTrip returns the network round trip to another member, or false if it is not connected or
// has not answered yet.
func (g *GroupTransport) RoundTrip(id raft.ServerID, target raft.ServerAddress) (time.Duration, bool) {
	c := g.connection(id, target)
	if c == nil {
		return 0, false
	}
	return c.roundTrip()
}

func (c *outgoing) roundTrip() (time.Duration, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return min(c.trips.previous, c.trips.current), !c.trips.since.IsZero()
}

// longestDistance limits what a time limit allows for a round trip. A longer one means an overload.
const longestDistance = time.Second

// distance returns the time that a time limit must allow for one round trip.
func (c *outgoing) distance() time.Duration {
	trip, known := c.roundTrip()
	if !known {
		trip = c.trips.handshake
	}
	return min(trip, longestDistance)
}

// Distance returns the network round trip to the farthest connected node, or at most a second.
func (m *Mux) Distance() (longest time.Duration) {
	for _, c := range m.outgoingConnections() {
		if trip, known := c.roundTrip(); known {
			longest = max(longest, trip)
		}
	}
	return min(longest, longestDistance)
}

func (m *Mux) outgoingConnections() (all []*outgoing) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, l := range m.links {
		if c := l.conn.Load(); c != nil {
			all = append(all, c)
		}
	}
	return all
}
