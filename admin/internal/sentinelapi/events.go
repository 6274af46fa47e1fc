package sentinelapi

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots"
)

// The events that subscribers of a Sentinel get, in its words and order. Programs wait for +switch-master, and people know
// a failover by the lines around it, so there are all that can be said truthfully: who is down, that another node has been
// elected, and by which term. One Sentinel of Redis leads a failover and publishes its steps; the others publish where
// they have it from. Here the nodes elect their leader, so the Sentinel with the smallest ID, or the one that was asked to
// fail over, publishes the steps.

// switchMaster is the event at which clients go to another master.
const switchMaster = "+switch-master"

// sentinelText is the text of an event for a name of the service. It names ports, which are others for clients with TLS.
type sentinelText func(name string, tls bool) string

// sentinelEvent is a message to subscribers.
type sentinelEvent struct {
	channel string
	text    sentinelText
}

// quietEvents are those that are logged as notices and run no script.
var quietEvents = []string{"+slave", "+sentinel", "+reboot", "+failover-state-send-slaveof-noone", "+failover-state-wait-promotion"}

// loud reports whether an event is one that a person has to know of.
func (e *sentinelEvent) loud() bool { return !slices.Contains(quietEvents, e.channel) }

func quorumText(votes, needed int) string { return fmt.Sprintf(" #quorum %d/%d", votes, needed) }

// plainText is a text that names nothing.
func plainText(text string) sentinelText { return func(string, bool) string { return text } }

// switched returns the events of a change of the leader. The caller holds s.mu.
func (s *service) switched(n *node.Node, m *slots.Map, before, next *slots.Node, set *serviceSettings) (events []sentinelEvent) {
	add := func(channel string, text sentinelText) { events = append(events, sentinelEvent{channel, text}) }
	master, chosen := s.ofMaster(before, ""), s.ofReplica(next, before)
	if old := s.peers[before.ID]; old != nil && (!n.Linked(before.ID) || !old.down.IsZero()) {
		if old.down.IsZero() {
			add("+sdown", master)
		}
		if !s.agreed {
			votes := len(m.Nodes)/2 + 1 // it took a majority
			add("+odown", s.ofMaster(before, quorumText(max(votes, set.quorum), cmp.Or(set.quorum, votes))))
		}
	}
	epoch := uint64(0)
	if g := s.group(); g != nil {
		epoch = g.Status().Term
	}
	own, leads := s.reporter(n)
	add("+new-epoch", plainText(strconv.FormatUint(epoch, 10)))
	if own {
		add("+try-failover", master)
	}
	add("+vote-for-leader", plainText(fmt.Sprint(sentinelName(leads, s.process.itself().Sentinel, n), " ", epoch)))
	if own {
		add("+elected-leader", master)
		add("+failover-state-select-slave", master)
		add("+selected-slave", chosen)
		add("+failover-state-send-slaveof-noone", chosen)
		add("+failover-state-wait-promotion", chosen)
		add("+promoted-slave", chosen)
		add("+failover-state-reconf-slaves", master)
		add("+failover-end", master)
	} else {
		add("+config-update-from", s.ofSentinel(leads, before))
	}
	add(switchMaster, func(name string, tls bool) string {
		oldHost, oldPort := s.place(before, tls)
		newHost, newPort := s.place(next, tls)
		return fmt.Sprintf("%s %s %d %s %d", name, oldHost, oldPort, newHost, newPort)
	})
	for _, id := range m.NodeIDs() {
		if other := m.Nodes[id]; id != next.ID && !other.Witness {
			add("+slave", s.ofReplica(other, next))
		}
	}
	return events
}

// reporter returns whether this process is the Sentinel that publishes the steps of a failover, and else which one is.
func (s *service) reporter(n *node.Node) (own bool, leads *sentinelPeer) {
	self := n.Self()
	for _, p := range s.peers {
		if p.node != nil && p.Port != 0 && p.down.IsZero() && n.Linked(p.node.ID) && p.node.Witness == self.Witness && (leads == nil || p.node.ID < leads.node.ID) {
			leads = p
		}
	}
	if leads == nil || n.ID() < leads.node.ID || s.ordered.Load() {
		return true, nil
	}
	return false, leads
}

// sentinelName returns the ID of a Sentinel, or of this process if that is none.
func sentinelName(p *sentinelPeer, own string, n *node.Node) string {
	switch {
	case p != nil && p.Sentinel != "":
		return p.Sentinel
	case p != nil:
		return p.node.ID
	case own != "":
		return own
	}
	return n.ID()
}

// ofNode names a node by what it is at the moment.
func (s *service) ofNode(p *sentinelPeer, master *slots.Node) sentinelText {
	switch {
	case p.node.ID == master.ID:
		return s.ofMaster(master, "")
	case p.node.Witness:
		return s.ofSentinel(p, master)
	}
	return s.ofReplica(p.node, master)
}

// ofMaster names a node that leads, as events do.
func (s *service) ofMaster(n *slots.Node, more string) sentinelText {
	return func(name string, tls bool) string {
		host, port := s.place(n, tls)
		return fmt.Sprintf("master %s %s %d%s", name, host, port, more)
	}
}

// ofReplica names a node that follows another.
func (s *service) ofReplica(n, master *slots.Node) sentinelText {
	return func(name string, tls bool) string {
		host, port := s.place(n, tls)
		masterHost, masterPort := s.place(master, tls)
		return fmt.Sprintf("slave %s:%d %s %d @ %s %s %d", host, port, host, port, name, masterHost, masterPort)
	}
}

// ofSentinel names a node as a Sentinel.
func (s *service) ofSentinel(p *sentinelPeer, master *slots.Node) sentinelText {
	id, at, n := sentinelName(p, "", nil), p.sentinelAnswer, p.node
	return func(name string, tls bool) string {
		host, port := s.sentinelPlace(n, &at, tls)
		masterHost, masterPort := s.place(master, tls)
		return fmt.Sprintf("sentinel %s %s %d @ %s %s %d", id, host, port, name, masterHost, masterPort)
	}
}

// sentinelPlace returns the host and port by which clients reach a node as a Sentinel.
func (s *service) sentinelPlace(n *slots.Node, a *sentinelAnswer, tls bool) (host string, port int) {
	if host, _ = s.place(n, tls); a.Host != "" {
		host = a.Host
	}
	return host, a.Port
}
