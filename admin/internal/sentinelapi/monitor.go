package sentinelapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/ticks"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots"
)

// This file monitors the nodes of one server (a service), to tell clients of Redis Sentinel which
// node is the primary and which nodes are down. Raft, not this code, elects the primary.
//
// A service pings each other node once a second, and less often while nothing changes. It checks
// the slot map and the Raft leader ten times a second during changes, and otherwise once. Each
// difference from the previous check becomes an event.
//
// A primary that crashes is replaced long before it would count as down. Its connections break, and
// the election shows that a majority considers it down. So +sdown and +odown precede
// +switch-master, as alerting tools expect. Neither is published after a planned handover.
//
// Two kinds of Sentinel share this code. One is embedded in every data node (Embedded), and takes
// its verdicts from the slot map and the node timeout. The other is a standalone Sentinel (Process),
// which has a Sentinel's configuration file and times its peers out by down-after-milliseconds. Only
// that kind has the settings host and askEvery, so the code tests either to tell the two apart.

const (
	refreshInterval      = 100 * time.Millisecond
	quietRefreshInterval = time.Second            // Used while nothing changes.
	pingInterval         = time.Second            // Also the timeout of a ping.
	listenedTimeout      = 300 * time.Millisecond // How long writes wait for nodes that may be down.
)

var errBadRequest = errors.New("this node does not understand the request")

// peerRequest is a request from one node to another.
type peerRequest struct {
	Names    []string `json:"names,omitempty"`    // Service names that the sender's clients use.
	HandOver bool     `json:"handover,omitempty"` // Requests a leadership transfer.
	Role     string   `json:"role,omitempty"`     // Requests a role change; see roles.go.
}

// peerStatus is a node's reply to a peerRequest.
type peerStatus struct {
	Port     int    `json:"port"`    // The Sentinel port, or 0.
	Applied  uint64 `json:"applied"` // The index of the last applied log entry.
	Leads    bool   `json:"leads,omitempty"`
	Follows  bool   `json:"follows,omitempty"` // The node knows a leader.
	HandOver string `json:"handover,omitempty"`

	Sentinel string `json:"sentinel,omitempty"` // The Sentinel ID. Empty means the node ID.
	Host     string `json:"host,omitempty"`     // The Sentinel host. Empty means the node's host.
	Run      string `json:"run,omitempty"`      // The run ID.
	Down     string `json:"down,omitempty"`     // The primary's ID, if it appears to be down.
	Priority int    `json:"priority,omitempty"` // replica-priority

	Listened  bool  `json:"listened,omitempty"`   // A client subscribes to +switch-master.
	DownAfter int64 `json:"down_after,omitempty"` // A standalone Sentinel's setting.
}

// watch monitors the nodes until ctx is done.
func (s *service) watch(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		s.refresh()
		for _, id := range s.due() {
			wg.Go(func() { s.ping(ctx, id) }) // Ends within pingInterval.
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

// next returns the timer for the next refresh, and a channel that signals an earlier change.
func (s *service) next() (at <-chan time.Time, changed <-chan struct{}) {
	n := s.node()
	if n == nil || s.process.settings().askEvery > 0 {
		return ticks.After(refreshInterval), nil
	}
	return n.Pace.Next(refreshInterval, quietRefreshInterval)
}

// due returns the nodes to ping now, and marks their pings as pending.
func (s *service) due() (ids []string) {
	period, set := pingInterval, s.process.settings()
	if set.askEvery > 0 {
		period = min(max(set.downAfter/2, refreshInterval), set.askEvery) // Faster than downAfter.
	} else if n := s.node(); n != nil && n.Pace.Quiet() {
		period = max(pingInterval, min(n.NodeTimeout()/5, 5*pingInterval))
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

// ping requests a node's status and records it.
func (s *service) ping(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(ctx, pingInterval)
	defer cancel()
	a, err := s.send(ctx, id, peerRequest{Names: s.process.names()})
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.peers[id]
	switch {
	case p == nil: // The node has left in the meantime.
	case err == nil:
		p.rebooted = p.rebooted || p.Run != "" && a.Run != p.Run
		p.asked, p.heard, p.peerStatus = time.Time{}, time.Now(), a
	default:
		p.asked = time.Time{}
	}
}

// send sends a request to a node and returns its reply.
func (s *service) send(ctx context.Context, id string, q peerRequest) (a peerStatus, err error) {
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

// refresh compares the nodes with their previous state, and publishes the changes.
func (s *service) refresh() {
	n := s.node()
	if n == nil {
		return
	}
	m := n.Map()
	if len(m.Nodes) == 0 {
		return
	}
	leader := n.Leadership.PlainLeader() // It must be serving: clients connect to it at once.
	if leader == "" {
		leader = s.servingLeader()
	}
	if led := m.Nodes[leader]; led != nil && led.Witness {
		leader = "" // Wait until a data node has taken over.
	}
	set := s.process.settings()
	s.order.Lock()
	defer s.order.Unlock()
	listened := s.process.identity().Listened
	s.mu.Lock()
	n.Forwarder.Listen(listened || s.listenedLocked())
	n.Health.Tolerate(s.tolerateLocked(&set))
	events := s.compareLocked(n, m, leader, &set, time.Now())
	s.mu.Unlock()
	if len(events) > 0 {
		s.process.publish(events)
	}
}

// askListened reports whether any node has subscribers to +switch-master at this moment. The last
// status of the other nodes is seconds old (see node/forward/changeover.go).
func (s *service) askListened(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, listenedTimeout)
	defer cancel()
	s.mu.Lock()
	ids := slices.Collect(maps.Keys(s.peers))
	s.mu.Unlock()
	var wg sync.WaitGroup
	for _, id := range ids {
		wg.Go(func() { s.ping(ctx, id) })
	}
	wg.Wait()
	listened := s.process.identity().Listened
	s.mu.Lock()
	defer s.mu.Unlock()
	return listened || s.listenedLocked()
}

// listenedLocked reports whether clients may learn of a failover from another node. That node
// either has subscribers, or is a standalone Sentinel, which exists only to be asked.
func (s *service) listenedLocked() bool {
	for _, p := range s.peers {
		if p.Listened || p.Sentinel != "" && p.node != nil && p.node.Witness {
			return true
		}
	}
	return false
}

// servingLeader returns the Raft leader if its last status shows that it accepts writes. Its
// announcement may have been lost, and the slot map may lag.
func (s *service) servingLeader() string {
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

// tolerateLocked returns the longest down-after time of all standalone Sentinels, or 0 if there are
// none. As in Redis, the primary stays while a Sentinel whose vote may be needed would keep it.
func (s *service) tolerateLocked(set *serviceSettings) time.Duration {
	within := set.downAfter
	for _, p := range s.peers {
		within = max(within, time.Duration(p.DownAfter)*time.Millisecond)
	}
	return within
}

// compareLocked records a slot map and a leader ("" if unknown), and returns the resulting events.
func (s *service) compareLocked(n *node.Node, m *slots.Map, leader string, set *serviceSettings, now time.Time) (events []event) {
	if s.peers == nil {
		s.peers = map[string]*peer{}
	}
	if s.master == "" {
		s.master, s.since = s.configuredIn(m, set), now
	}
	if next := m.Nodes[leader]; next != nil && leader != s.master {
		if before := cmp.Or(m.Nodes[s.master], s.lastMaster); before != nil {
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
	s.lastMaster = master
	// A pause of this process does not count as silence of the others. Redis calls this TILT.
	s.clock.Longest = pingInterval
	_, lost := s.clock.Passed(now)
	for _, p := range s.peers {
		if p.heard = p.heard.Add(lost); p.heard.After(now) {
			p.heard = now
		}
	}
	add := func(channel string, text eventText) { events = append(events, event{channel, text}) }
	for _, id := range m.NodeIDs() {
		other := m.Nodes[id]
		if id == n.ID() {
			continue
		}
		p := s.peers[id]
		if p == nil {
			p = &peer{since: now, heard: now}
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
		// A standalone Sentinel uses only its configured timeout.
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

// agreeLocked checks whether a quorum of Sentinels considers the primary down.
func (s *service) agreeLocked(m *slots.Map, master *slots.Node, set *serviceSettings) (events []event) {
	needed, votes := set.quorum, 0
	if needed == 0 {
		needed = len(m.Nodes)/2 + 1
	}
	if p := s.peers[s.master]; p != nil && !p.down.IsZero() {
		votes++
		for _, other := range s.peers {
			if other.Down == s.master && other.down.IsZero() && (set.host == "" || other.node.Witness) {
				// A standalone Sentinel counts only other Sentinels, which are witnesses.
				votes++
			}
		}
	}
	switch agreed := votes >= needed; {
	case agreed && !s.agreed:
		s.agreed = true
		events = append(events, event{"+odown", s.ofMaster(master, quorumText(votes, needed))})
	case !agreed && s.agreed:
		s.agreed = false
		events = append(events, event{"-odown", s.ofMaster(master, "")})
	}
	return events
}
