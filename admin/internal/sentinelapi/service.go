package sentinelapi

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// service is a server of several nodes as a Sentinel sees it: the node that leads is the master, the others that have data are
// its replicas. A data node has one, its own; a process that only watches (sentinel_process.go) has one for each line
// "sentinel monitor". What is shown here is read from the slot map and from Raft, and decides nothing. Safe for concurrent
// use.
type service struct {
	node    func() *node.Node // that this process has there; nil as long as there is none
	process sentinelProcess
	started time.Time
	handing atomic.Bool // this node gives its leadership away
	retire  func()      // closes the connections of this node's clients; nil on a process that only watches
	ordered atomic.Bool // a client of this process has asked for the failover that is under way
	order   sync.Mutex  // held from a look until its events are published; before mu

	named atomic.Pointer[namedNode] // nil before it is known, and on a data node

	mu     sync.Mutex
	master string // ID of the node that leads, or that led last; "" before one is known
	since  time.Time
	clock  store.RunningClock       // of looks
	agreed bool                     // subscribers know that the master counts as down for a quorum
	peers  map[string]*sentinelPeer // the other nodes, by ID; nil before the first look
}

// sentinelProcess is what answers for a service as a Sentinel: a data node or a process that only watches.
type sentinelProcess interface {
	// settings are those by which the service is watched.
	settings() serviceSettings
	// names are those by which clients know the service.
	names() []string
	// learn takes over names that clients of others have asked for.
	learn(names []string)
	// itself says how others see this process as a Sentinel.
	itself() sentinelAnswer
	// hostnames reports whether clients get names of hosts.
	hostnames() bool
	// publish sends what has changed to subscribers of a service, and to whoever else wants to know.
	publish([]sentinelEvent)
}

// serviceSettings are what a line "sentinel ..." may say of a service. Zero: it follows from the nodes.
type serviceSettings struct {
	host    string // where the master was last, by the configuration
	port    int
	leadsTo []string // addresses of host, if that is a name

	askEvery        time.Duration
	downAfter       time.Duration // that a node hasn't answered
	failoverTimeout time.Duration
	quorum          int
	parallelSyncs   int

	notificationScript, clientReconfigScript string
}

// sentinelPeer is another node as this one sees it.
type sentinelPeer struct {
	node     *slots.Node
	since    time.Time // it is known
	heard    time.Time // its last answer, or since
	asked    time.Time // the question that it hasn't answered yet; zero: there is none
	tried    time.Time // it was asked last
	down     time.Time // since when it counts as down; zero: it doesn't
	reported bool      // subscribers know of its port
	rebooted bool      // it has another run ID than before, and no event has said so
	sentinelAnswer
}

// group returns this node's replica of the one group, nil before it is open.
func (s *service) group() *store.Replica {
	if n := s.node(); n != nil {
		return n.PlainReplica()
	}
	return nil
}

// sentinelView is what replies are made of: one moment.
type sentinelView struct {
	serviceSettings
	now    time.Time
	master sentinelPeer
	others []sentinelPeer // than the master, in the order of their IDs, witnesses included
	epoch  uint64         // the leader's term
	nodes  int
	self   string
	alone  bool // the node hears from less than a majority
	agreed bool // a quorum holds the master to be down
}

// view looks at the nodes. It returns false if nothing says who leads.
func (s *service) view() (sentinelView, bool) {
	s.look()
	v := sentinelView{serviceSettings: s.process.settings(), now: time.Now()}
	n := s.node()
	if n == nil {
		v.configured(s.started)
		return v, v.master.node != nil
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
		p := sentinelPeer{node: m.Nodes[id], since: s.started, heard: v.now}
		if known := s.peers[id]; known != nil {
			p = *known
		} else if id == v.self {
			p.sentinelAnswer = s.answer()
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
	v.alone = v.nodes > 0 && v.nodes-down < v.nodes/2+1
	if v.master.node == nil {
		v.configured(s.started)
		return v, v.master.node != nil
	}
	if v.alone && v.master.down.IsZero() && !n.Placement.Witness() {
		v.master.down = v.now // whether it still leads isn't known
	}
	return v, true
}

// configured has the view name the master that the configuration does, if it does: nobody has been heard of yet.
func (v *sentinelView) configured(started time.Time) {
	if v.host == "" {
		return
	}
	v.master = sentinelPeer{node: &slots.Node{Host: v.host, Port: v.port}, since: started, heard: started}
	if v.now.Sub(started) > v.downAfter {
		v.master.down = started.Add(v.downAfter)
	}
}

// needed is how many Sentinels have to hold the master to be down: those of the configuration, or a majority of the nodes.
func (v *sentinelView) needed() int {
	if v.quorum > 0 {
		return v.quorum
	}
	return v.nodes/2 + 1
}

// replicas returns the nodes that have the master's data.
func (v *sentinelView) replicas() (found []sentinelPeer) {
	for _, p := range v.others {
		if !p.node.Witness {
			found = append(found, p)
		}
	}
	return found
}

// otherSentinels returns the others that clients may ask for the master: processes that only watch, as these are what the
// configuration of applications names, or the other nodes where there are none.
func (v *sentinelView) otherSentinels() (found []sentinelPeer) {
	all := append([]sentinelPeer{v.master}, v.others...)
	watched := slices.ContainsFunc(all, func(p sentinelPeer) bool { return p.node.Sentinel() })
	for _, p := range all {
		if p.node.ID != v.self && p.Port != 0 && p.node.Sentinel() == watched {
			found = append(found, p)
		}
	}
	return found
}

// answer describes this node.
func (s *service) answer() sentinelAnswer {
	a := s.process.itself()
	a.DownAfter = s.process.settings().downAfter.Milliseconds()
	if g := s.group(); g != nil {
		leader, _ := g.Leader()
		a.Applied, a.Leads, a.Follows = g.Status().Applied, g.Serving() != 0, leader != ""
	}
	return a
}

// serve answers another node.
func (s *service) serve(ctx context.Context, question []byte) ([]byte, error) {
	var q sentinelQuestion
	if err := json.Unmarshal(question, &q); err != nil {
		return nil, errQuestion
	}
	s.process.learn(q.Names)
	a := s.answer()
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
