package core

import (
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/slots"
)

// Clock gives the time on which the nodes of a server agree: the median of their clocks. With three
// machines, one clock that is an hour off has no effect. It provides the timestamps of the log
// archive, by which users later choose a restore point. No guarantee to clients depends on it.
//
// With an even number of clocks, it uses the lower median. A reading of another node's clock can be
// ahead of that clock by one round trip, but not behind it. The result can thus be behind
// individual nodes, but not behind the median, so an event has happened by the agreed time with
// which it is stamped.
//
// A node polls its peers every few seconds, and only while the clock is in use. In between, it
// assumes that their clocks advance like its own. An unresponsive node keeps its last reading,
// because the time would otherwise jump just when a node fails.
type Clock struct {
	n    *Core
	wall func() time.Time // If nil, the system clock is used.

	mu      sync.Mutex
	began   time.Time          // The reference point for offsets.
	others  map[string]reading // Readings by node ID.
	asked   time.Time
	waiting int // Outstanding responses of the first poll; negative before that poll.
}

// NewClock returns the Clock of a node.
func NewClock(n *Core) Clock {
	return Clock{n: n}
}

// RegisterServices registers this part's handlers on the peer port.
func (c *Clock) RegisterServices() {
	c.n.Mux.HandleInline(SvcClock, c.serve)
}

// reading is a sample of another node's clock.
type reading struct {
	offset time.Duration // Its clock minus the time elapsed since Clock.began.
	took   time.Duration // Round-trip time.
	at     time.Time
}

const (
	clockEvery  = 5 * time.Second // Polling interval.
	clockWithin = time.Second     // Request timeout. A slower response is too imprecise.
	clockLasts  = time.Minute     // How long a reading takes precedence over slower ones.
	clockNodes  = 9               // Only this many nodes, those with the lowest IDs, are polled.
)

// At converts a local time to the agreed time in Unix milliseconds, rounded up. It also starts a
// poll if one is due, but does not wait for it. It returns false until the first poll has
// completed.
func (c *Clock) At(moment time.Time) (ms int64, known bool) {
	m := c.n.Map()
	others := c.counted(m)
	c.mu.Lock()
	now := c.now()
	if c.others == nil {
		c.began, c.others, c.waiting = now, map[string]reading{}, -1
	}
	ask := len(others) > 0 && now.Sub(c.asked) >= clockEvery
	if ask {
		if c.asked = now; c.waiting < 0 {
			c.waiting = len(others)
		}
		maps.DeleteFunc(c.others, func(id string, _ reading) bool { return m.Nodes[id] == nil })
	}
	c.mu.Unlock()
	if ask {
		for _, to := range others {
			c.n.Mux.Go(to.ID, to.PeerAddr(), SvcClock, nil, clockWithin, func(b []byte, err error) { c.answered(to.ID, now, b, err) })
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waiting > 0 && len(others) > 0 {
		return 0, false
	}
	now = c.now()
	all := []time.Duration{time.Duration(now.UnixNano()) - now.Sub(c.began)}
	for _, to := range others {
		if r, ok := c.others[to.ID]; ok {
			all = append(all, r.offset)
		}
	}
	at := median(all) + moment.Sub(c.began)
	return int64((at + time.Millisecond - 1) / time.Millisecond), true
}

func (c *Clock) now() time.Time {
	if c.wall != nil {
		return c.wall()
	}
	return time.Now()
}

// median returns the middle value, or the lower of the two middle values, so that all nodes choose
// the same.
func median(all []time.Duration) time.Duration {
	slices.Sort(all)
	return all[(len(all)-1)/2]
}

// counted returns the other nodes whose clocks are used.
func (c *Clock) counted(m *slots.Map) (all []*slots.Node) {
	if !c.n.Clustered() {
		return nil
	}
	ids := m.NodeIDs()
	for _, id := range ids[:min(len(ids), clockNodes)] {
		if id != c.n.ID() {
			all = append(all, m.Nodes[id])
		}
	}
	return all
}

// answered records another node's time, which was read no earlier than asked. A shorter round trip
// gives a more precise reading, so a slower one does not replace a recent one.
func (c *Clock) answered(id string, asked time.Time, b []byte, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting = max(c.waiting-1, 0)
	now := c.now()
	took, before := now.Sub(asked), c.others[id]
	if err != nil || len(b) != 8 || took > before.took && now.Sub(before.at) < clockLasts {
		return
	}
	c.others[id] = reading{time.Duration(binary.BigEndian.Uint64(b)) - asked.Sub(c.began), took, now}
}

// serve implements SvcClock.
func (c *Clock) serve(_ string, _, dst []byte) []byte {
	return binary.BigEndian.AppendUint64(dst, uint64(c.now().UnixNano()))
}
