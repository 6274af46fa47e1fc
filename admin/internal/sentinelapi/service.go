package sentinelapi

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// service is a multi-node server as a Sentinel sees it: the leader is the master, and the other
// data nodes are its replicas. An Embedded has one service, and a Process has one per "sentinel
// monitor" line. Its state derives from the slot map and Raft. It is safe for concurrent use.
type service struct {
	node    func() *node.Node // Returns the local node, or nil while there is none.
	process serviceOwner
	started time.Time
	handing atomic.Bool // This node is transferring its leadership.
	retire  func()      // Disconnects the node's clients. Nil in a Process.
	ordered atomic.Bool // A local client requested the current failover.
	order   sync.Mutex  // Held from a refresh until its events are published. Lock it before mu.

	named atomic.Pointer[namedNode] // Nil until it is known, and on a data node.

	mu     sync.Mutex
	master string // The ID of the current or last primary, or "" if unknown.
	since  time.Time
	clock  store.RunningClock // Detects pauses between refreshes.
	agreed bool               // +odown has been published for the primary.
	peers  map[string]*peer   // The other nodes by ID. Nil before the first refresh.

	lastMaster *slots.Node // The slot map may lose it before its successor is known here.
}

// serviceOwner is what a service needs from the Sentinel that monitors it.
type serviceOwner interface {
	// settings returns the monitoring settings.
	settings() serviceSettings
	// names returns the names that clients use for the service.
	names() []string
	// learn records names that clients of other nodes have requested.
	learn(names []string)
	// identity returns the status fields that describe this Sentinel.
	identity() peerStatus
	// hostnames reports whether clients get hostnames instead of IP addresses.
	hostnames() bool
	// publish sends events to subscribers and to any other destinations.
	publish([]event)
}

// serviceSettings holds a service's "sentinel" directives. Zero values are derived from the nodes.
type serviceSettings struct {
	host          string // The last primary, according to the configuration.
	port          int
	resolvedAddrs []string // The addresses of host, if it is a hostname.

	askEvery        time.Duration
	downAfter       time.Duration // How long a node may be silent.
	failoverTimeout time.Duration
	quorum          int
	parallelSyncs   int

	notificationScript, clientReconfigScript string
}

// peer is another node as this one sees it.
type peer struct {
	node     *slots.Node
	since    time.Time // When it was discovered.
	heard    time.Time // When it last replied; initially since.
	asked    time.Time // When the pending ping was sent, or zero.
	tried    time.Time // When the last ping was sent.
	down     time.Time // When it was marked as down, or zero.
	reported bool      // +sentinel has been published.
	rebooted bool      // Its run ID has changed, and +reboot is still due.
	peerStatus
}

// group returns the local replica of the first shard, or nil until it is open.
func (s *service) group() *store.Replica {
	if n := s.node(); n != nil {
		return n.PlainReplica()
	}
	return nil
}

// serviceView is a snapshot of a service, from which a reply is built.
type serviceView struct {
	serviceSettings
	now    time.Time
	master peer
	others []peer // All nodes except the primary, including witnesses, sorted by ID.
	epoch  uint64 // The leader's term.
	nodes  int
	self   string
	alone  bool // This node reaches less than a majority.
	agreed bool // A quorum considers the primary down.
}

// view refreshes the service and returns a snapshot. It returns false if no primary is known.
func (s *service) view() (serviceView, bool) {
	s.refresh()
	v := serviceView{serviceSettings: s.process.settings(), now: time.Now()}
	n := s.node()
	if n == nil {
		v.configured(s.started)
		return v, v.master.node != nil
	}
	if n.Removal.Removed() { // It learns of no further change.
		return v, false
	}
	m := n.Map()
	v.nodes, v.self = len(m.Nodes), n.ID()
	for _, g := range m.Groups {
		v.epoch = max(v.epoch, g.Term)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	v.agreed = s.agreed
	for _, id := range m.NodeIDs() {
		p := peer{node: m.Nodes[id], since: s.started, heard: v.now}
		if known := s.peers[id]; known != nil {
			p = *known
		} else if id == v.self {
			p.peerStatus = s.status()
		}
		if id == s.master {
			v.master = p
		} else {
			v.others = append(v.others, p)
		}
	}
	down := 0
	for _, p := range append(v.others, v.master) {
		if !p.down.IsZero() {
			down++
		}
	}
	v.alone = v.nodes > 0 && v.nodes-down < v.nodes/2+1 && (v.host != "" || !s.reachesVotersLocked())
	if v.master.node == nil {
		v.configured(s.started)
		return v, v.master.node != nil
	}
	if v.alone && v.master.down.IsZero() && !n.Placement.Witness() {
		v.master.down = v.now // It may no longer be the leader.
	}
	return v, true
}

// reachesVotersLocked reports whether a majority of the voters is up. Those can be a minority of the
// nodes, such as the primary of a pair.
func (s *service) reachesVotersLocked() bool {
	g := s.group()
	if g == nil {
		return false
	}
	voters, up := 0, 0
	for _, member := range g.Members() {
		if member.Suffrage != raft.Voter {
			continue
		}
		voters++
		if p := s.peers[slots.NodeOf(string(member.ID))]; string(member.ID) == g.Self() || p != nil && p.down.IsZero() {
			up++
		}
	}
	return up > voters/2
}

// configured falls back to the configured primary, if any, while no node has been reached.
func (v *serviceView) configured(started time.Time) {
	if v.host == "" {
		return
	}
	v.master = peer{node: &slots.Node{Host: v.host, Port: v.port}, since: started, heard: started}
	if v.now.Sub(started) > v.downAfter {
		v.master.down = started.Add(v.downAfter)
	}
}

// needed returns the configured quorum, or by default a majority of the nodes.
func (v *serviceView) needed() int {
	if v.quorum > 0 {
		return v.quorum
	}
	return v.nodes/2 + 1
}

// replicas returns the data nodes other than the primary.
func (v *serviceView) replicas() (found []peer) {
	for _, p := range v.others {
		if !p.node.Witness {
			found = append(found, p)
		}
	}
	return found
}

// otherSentinels returns the other nodes that clients may ask for the primary. These are the
// standalone Sentinels, which applications are configured with, or the data nodes if there are
// none.
func (v *serviceView) otherSentinels() (found []peer) {
	all := append([]peer{v.master}, v.others...)
	watched := slices.ContainsFunc(all, func(p peer) bool { return p.node.Sentinel() })
	for _, p := range all {
		if p.node.ID != v.self && p.Port != 0 && p.node.Sentinel() == watched {
			found = append(found, p)
		}
	}
	return found
}

// status describes this node.
func (s *service) status() peerStatus {
	a := s.process.identity()
	a.DownAfter = s.process.settings().downAfter.Milliseconds()
	if g := s.group(); g != nil {
		leader, _ := g.Leader()
		a.Applied, a.Leads, a.Follows = g.Status().Applied, g.Serving() != 0, leader != ""
	}
	return a
}

// serve answers a peerRequest.
func (s *service) serve(ctx context.Context, question []byte) ([]byte, error) {
	var q peerRequest
	if err := json.Unmarshal(question, &q); err != nil {
		return nil, errBadRequest
	}
	s.process.learn(q.Names)
	a := s.status()
	s.mu.Lock()
	if p := s.peers[s.master]; p != nil && !p.down.IsZero() {
		a.Down = s.master
	}
	s.mu.Unlock()
	if q.HandOver {
		a.HandOver = s.handOver(ctx)
	}
	if q.Role != "" {
		s.takeRole(ctx, q.Role)
	}
	return json.Marshal(a)
}
