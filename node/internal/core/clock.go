package core

import (
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/slots"
)

// Clock is a clock on which the nodes of a server agree: the median of theirs. So one machine whose clock is an hour off changes nothing where there
// are three. It is for times that people name later, and no promise to clients rests on it.
//
// It may be ahead of the others by as long as a question and its answer take, and is never behind them: what is said to have happened by a time has.
//
// A node asks the others only while somebody wants to know, every few seconds; between that their clocks go on as this one's does. Of one that doesn't answer
// the last answer counts: with it the clock would change just when a node fails.
type Clock struct {
	n    *Core
	wall func() time.Time // nil: the system's clock

	mu      sync.Mutex
	began   time.Time          // offsets are from here
	others  map[string]reading // of other nodes' clocks
	asked   time.Time
	waiting int // for answers to the first question; below 0: it wasn't asked
}

// NewClock returns the Clock of a node.
func NewClock(n *Core) Clock {
	return Clock{n: n}
}

// RegisterServices registers this part's handlers on the peer port.
func (c *Clock) RegisterServices() {
	c.n.Mux.HandleInline(SvcClock, c.serve)
}

// reading is what another node has said.
type reading struct {
	offset time.Duration // of its clock, from the time that has passed since the beginning
	took   time.Duration // from the question to the answer
	at     time.Time
}

const (
	clockEvery  = 5 * time.Second // between two questions
	clockWithin = time.Second     // for an answer: one that takes longer says little
	clockLasts  = time.Minute     // for which an answer counts for more than a slower one
	clockNodes  = 9               // whose clocks count: in a large cluster the same few for all
)

// At returns what time it was, in Unix ms, at a moment of this process. False: the others haven't said their time yet.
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

// median returns the one in the middle, or the earlier of two there: all nodes choose the same.
func median(all []time.Duration) time.Duration {
	slices.Sort(all)
	return all[(len(all)-1)/2]
}

// counted returns the other nodes whose clocks count.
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

// answered notes the time of another node. It was read when the question had been asked, or later.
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

// serve implements svcClock.
func (c *Clock) serve(_ string, _, dst []byte) []byte {
	return binary.BigEndian.AppendUint64(dst, uint64(c.now().UnixNano()))
}
