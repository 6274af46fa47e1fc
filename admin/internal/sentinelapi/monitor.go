package sentinelapi

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/ticks"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots"
)

// A node looks at the others as a Sentinel does. It asks each of them once a second who it is, more rarely while nothing changes, and it looks at the slot
// map and at Raft's leader ten times a second while something changes, and otherwise once. What has changed since the last look is an event (sentinel_events.go).
//
// A leader that dies is replaced long before it counts as down. Its connection breaks with its process, and the others
// have elected a new one because they didn't hear from it: that is a majority which says that it is down, and +sdown and
// +odown stand in front of +switch-master, as programs that raise alarms expect. A leader that gives its place away is
// there, and neither is said of it.

const (
	sentinelLook  = 100 * time.Millisecond
	sentinelQuiet = time.Second // in place of it while the nodes stay as they are
	sentinelAsk   = time.Second // between two questions to a node, and how long it may take to answer
)

var errQuestion = errors.New("this node does not understand the request")

// sentinelQuestion is what a node asks another one.
type sentinelQuestion struct {
	Names    []string `json:"names,omitempty"`    // that its clients have asked for
	HandOver bool     `json:"handover,omitempty"` // give your leadership to another node
	Role     string   `json:"role,omitempty"`     // be this to your clients: see sentinel_roles.go
}

// sentinelAnswer is what a node says of itself.
type sentinelAnswer struct {
	Port     int    `json:"port"`    // for clients that look for a Sentinel; 0: none
	Applied  uint64 `json:"applied"` // last entry of the log that it has applied
	Leads    bool   `json:"leads,omitempty"`
	Follows  bool   `json:"follows,omitempty"` // it hears from a leader
	HandOver string `json:"handover,omitempty"`

	Sentinel string `json:"sentinel,omitempty"` // its ID as a Sentinel; "": that of the node
	Host     string `json:"host,omitempty"`     // where it is as a Sentinel; "": where the node is
	Run      string `json:"run,omitempty"`      // drawn at its start
	Down     string `json:"down,omitempty"`     // ID of the master, if that doesn't answer it
	Priority int    `json:"priority,omitempty"` // replica-priority

	Listened  bool  `json:"listened,omitempty"`   // clients hear from it who leads
	DownAfter int64 `json:"down_after,omitempty"` // down-after-milliseconds of a process that watches
}

// watch looks at the nodes until ctx ends.
func (s *service) watch(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		s.look()
		for _, id := range s.due() {
			wg.Go(func() { s.ask(ctx, id) }) // ends within sentinelAsk
		}
		next, changed := s.next()
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-next:
		}
	}
}

// next returns when to look next, and what says that something has changed before.
func (s *service) next() (at <-chan time.Time, changed <-chan struct{}) {
	n := s.node()
	if n == nil || s.process.settings().askEvery > 0 {
		return ticks.After(sentinelLook), nil
	}
	return n.Pace.Next(sentinelLook, sentinelQuiet)
}

// due returns the nodes that are to be asked now.
func (s *service) due() (ids []string) {
	period, set := sentinelAsk, s.process.settings()
	if set.askEvery > 0 {
		period = min(max(set.downAfter/2, sentinelLook), set.askEvery) // or each answer would be too old already
	} else if n := s.node(); n != nil && n.Pace.Quiet() {
		period = max(sentinelAsk, min(n.NodeTimeout()/5, 5*sentinelAsk))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	for id, p := range s.peers {
		if p.asked.IsZero() && now.Sub(p.tried) >= period {
			p.asked, p.tried = now, now
			ids = append(ids, id)
		}
	}
	return ids
}

// ask asks one node and notes the answer.
func (s *service) ask(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(ctx, sentinelAsk)
	defer cancel()
	a, err := s.put(ctx, id, sentinelQuestion{Names: s.process.names()})
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.peers[id]
	switch {
	case p == nil: // it has left meanwhile
	case err == nil:
		p.rebooted = p.rebooted || p.Run != "" && a.Run != p.Run
		p.asked, p.heard, p.sentinelAnswer = time.Time{}, time.Now(), a
	default:
		p.asked = time.Time{}
	}
}

// put puts a question to a node.
func (s *service) put(ctx context.Context, id string, q sentinelQuestion) (a sentinelAnswer, err error) {
	n := s.node()
	if n == nil {
		return a, errors.New("this process belongs to no server yet")
	}
	question, err := json.Marshal(q)
	if err != nil {
		return a, err
	}
	text, err := n.Ask(ctx, id, question)
	if err != nil {
		return a, err
	}
	return a, json.Unmarshal(text, &a)
}

// look compares the nodes with how they were at the last look, and publishes what has changed.
func (s *service) look() {
	n := s.node()
	if n == nil {
		return
	}
	m := n.Map()
	if len(m.Nodes) == 0 {
		return
	}
	leader := n.Leadership.PlainLeader() // clients connect to it at once
	if leader == "" {
		leader = s.saysItServes()
	}
	if led := m.Nodes[leader]; led != nil && led.Witness {
		leader = "" // until a node with data has taken over
	}
	set := s.process.settings()
	s.order.Lock()
	defer s.order.Unlock()
	listened := s.process.itself().Listened
	s.mu.Lock()
	n.Forwarder.Listen(listened || s.listenedLocked())
	n.Health.Tolerate(s.tolerateLocked(&set))
	events := s.compareLocked(n, m, leader, &set, time.Now())
	s.mu.Unlock()
	if len(events) > 0 {
		s.process.publish(events)
	}
}

// listenedLocked reports whether clients may hear from another node who leads: one has subscribers, or is a process that only watches,
// which nobody starts for clients that don't ask it.
func (s *service) listenedLocked() bool {
	for _, p := range s.peers {
		if p.Listened || p.Sentinel != "" && p.node != nil && p.node.Witness {
			return true
		}
	}
	return false
}

// saysItServes returns Raft's leader if that has answered that it takes writes: its news may have got lost, and the map be late.
func (s *service) saysItServes() string {
	g := s.group()
	if g == nil {
		return ""
	}
	id, _ := g.Leader()
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.peers[id]; p != nil && p.Leads {
		return id
	}
	return ""
}

// tolerateLocked returns for how long the nodes may be silent by those that watch them, 0 if nobody does. As in Redis the master
// stays as long as one of them, whose voice may be needed, would keep it.
func (s *service) tolerateLocked(set *serviceSettings) time.Duration {
	within := set.downAfter
	for _, p := range s.peers {
		within = max(within, time.Duration(p.DownAfter)*time.Millisecond)
	}
	return within
}

// compareLocked takes over a map and a leader, "" while none is known, and returns what is new.
func (s *service) compareLocked(n *node.Node, m *slots.Map, leader string, set *serviceSettings, now time.Time) (events []sentinelEvent) {
	if s.peers == nil {
		s.peers = map[string]*sentinelPeer{}
	}
	if s.master == "" {
		s.master, s.since = s.configuredIn(m, set), now
	}
	if next := m.Nodes[leader]; next != nil && leader != s.master {
		before := m.Nodes[s.master]
		if before != nil {
			events = s.switched(n, m, before, next, set)
		}
		s.master, s.since, s.agreed = leader, now, false
		s.ordered.Store(false)
	}
	s.nameLocked(m, set)
	master := m.Nodes[s.master]
	if master == nil {
		return events
	}
	// A process that stood still hasn't heard the others meanwhile. Redis calls that TILT.
	s.clock.Longest = sentinelAsk
	_, lost := s.clock.Passed(now)
	for _, p := range s.peers {
		if p.heard = p.heard.Add(lost); p.heard.After(now) {
			p.heard = now
		}
	}
	add := func(channel string, text sentinelText) { events = append(events, sentinelEvent{channel, text}) }
	for _, id := range m.NodeIDs() {
		other := m.Nodes[id]
		if id == n.ID() {
			continue
		}
		p := s.peers[id]
		if p == nil {
			p = &sentinelPeer{since: now, heard: now}
			s.peers[id] = p
			if id != s.master && !other.Witness {
				add("+slave", s.ofReplica(other, master))
			}
		}
		p.node = other
		if p.Port != 0 && !p.reported {
			p.reported = true
			add("+sentinel", s.ofSentinel(p, master))
		}
		text := s.ofNode(p, master)
		if p.rebooted {
			p.rebooted = false
			if !other.Witness {
				add("+reboot", text)
			}
		}
		// Who is watched by a configuration counts as down by its times alone.
		silent := now.Sub(p.heard)
		down := set.host == "" && (other.Failed || silent > n.NodeTimeout()) || set.host != "" && silent > set.downAfter
		switch {
		case down && p.down.IsZero():
			p.down = now
			add("+sdown", text)
		case !down && !p.down.IsZero():
			p.down = time.Time{}
			add("-sdown", text)
		}
	}
	for id := range s.peers {
		if m.Nodes[id] == nil {
			delete(s.peers, id)
		}
	}
	return append(events, s.agreeLocked(m, master, set)...)
}

// agreeLocked finds out whether enough Sentinels hold the master to be down.
func (s *service) agreeLocked(m *slots.Map, master *slots.Node, set *serviceSettings) (events []sentinelEvent) {
	needed, votes := set.quorum, 0
	if needed == 0 {
		needed = len(m.Nodes)/2 + 1
	}
	if p := s.peers[s.master]; p != nil && !p.down.IsZero() {
		votes++
		for _, other := range s.peers {
			if other.Down == s.master && other.down.IsZero() && (set.host == "" || other.node.Witness) { // Sentinels are asked, not replicas
				votes++
			}
		}
	}
	switch agreed := votes >= needed; {
	case agreed && !s.agreed:
		s.agreed = true
		events = append(events, sentinelEvent{"+odown", s.ofMaster(master, quorumText(votes, needed))})
	case !agreed && s.agreed:
		s.agreed = false
		events = append(events, sentinelEvent{"-odown", s.ofMaster(master, "")})
	}
	return events
}
