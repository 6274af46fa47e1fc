package sentinelapi

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots"
)

// This file translates a change of Raft leader into the Pub/Sub events by which clients of Redis
// Sentinel learn of a failover.
//
// Events have the wording and order of Redis Sentinel. Programs wait for +switch-master, and
// operators recognize a failover by the events around it. Quorate publishes all of those that are
// true here: which node is down, which was elected, and in which term.
//
// In Redis, the Sentinel that leads a failover publishes its steps, and the others name it as their
// source. Here that role goes to the Sentinel with the lowest ID, or the one that was asked to fail
// over.

// switchMaster is the event that sends clients to a new primary.
const switchMaster = "+switch-master"

// eventText formats an event for a service name. Clients with TLS get different ports.
type eventText func(name string, tls bool) string

// event is a message to subscribers.
type event struct {
	channel string
	text    eventText
}

// quietEvents are logged as notices and trigger no script.
var quietEvents = []string{"+slave", "+sentinel", "+reboot", "+failover-state-send-slaveof-noone", "+failover-state-wait-promotion"}

// loud reports whether an event needs an operator's attention.
func (e *event) loud() bool { return !slices.Contains(quietEvents, e.channel) }

func quorumText(votes, needed int) string { return fmt.Sprintf(" #quorum %d/%d", votes, needed) }

// plainText returns a text that is the same for all names and clients.
func plainText(text string) eventText { return func(string, bool) string { return text } }

// switched returns the events for a change of primary. The caller holds s.mu.
func (s *service) switched(n *node.Node, m *slots.Map, before, next *slots.Node, set *serviceSettings) (events []event) {
	add := func(channel string, text eventText) { events = append(events, event{channel, text}) }
	master, chosen := s.ofMaster(before, ""), s.ofReplica(next, before)
	if old := s.peers[before.ID]; old != nil && (!n.Linked(before.ID) || !old.down.IsZero()) {
		if old.down.IsZero() {
			add("+sdown", master)
		}
		if !s.agreed {
			votes := len(m.Nodes)/2 + 1 // The election required a majority.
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
	add("+vote-for-leader", plainText(fmt.Sprint(sentinelID(leads, s.process.identity().Sentinel, n), " ", epoch)))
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
		oldHost, oldPort := s.clientAddr(before, tls)
		newHost, newPort := s.clientAddr(next, tls)
		return fmt.Sprintf("%s %s %d %s %d", name, oldHost, oldPort, newHost, newPort)
	})
	for _, id := range m.NodeIDs() {
		if other := m.Nodes[id]; id != next.ID && !other.Witness {
			add("+slave", s.ofReplica(other, next))
		}
	}
	return events
}

// reporter reports whether this Sentinel publishes the steps of a failover, and otherwise returns
// the one that does.
func (s *service) reporter(n *node.Node) (own bool, leads *peer) {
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

// sentinelID returns the Sentinel ID of p, or of this process if p is nil.
func sentinelID(p *peer, own string, n *node.Node) string {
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

// ofNode describes a node in its current role.
func (s *service) ofNode(p *peer, master *slots.Node) eventText {
	switch {
	case p.node.ID == master.ID:
		return s.ofMaster(master, "")
	case p.node.Witness:
		return s.ofSentinel(p, master)
	}
	return s.ofReplica(p.node, master)
}

// ofMaster describes the primary in an event.
func (s *service) ofMaster(n *slots.Node, more string) eventText {
	return func(name string, tls bool) string {
		host, port := s.clientAddr(n, tls)
		return fmt.Sprintf("master %s %s %d%s", name, host, port, more)
	}
}

// ofReplica describes a replica in an event.
func (s *service) ofReplica(n, master *slots.Node) eventText {
	return func(name string, tls bool) string {
		host, port := s.clientAddr(n, tls)
		masterHost, masterPort := s.clientAddr(master, tls)
		return fmt.Sprintf("slave %s:%d %s %d @ %s %s %d", host, port, host, port, name, masterHost, masterPort)
	}
}

// ofSentinel describes a Sentinel in an event.
func (s *service) ofSentinel(p *peer, master *slots.Node) eventText {
	id, at, n := sentinelID(p, "", nil), p.peerStatus, p.node
	return func(name string, tls bool) string {
		host, port := s.sentinelAddr(n, &at, tls)
		masterHost, masterPort := s.clientAddr(master, tls)
		return fmt.Sprintf("sentinel %s %s %d @ %s %s %d", id, host, port, name, masterHost, masterPort)
	}
}

// sentinelAddr returns the host and port by which clients reach a node as a Sentinel.
func (s *service) sentinelAddr(n *slots.Node, a *peerStatus, tls bool) (host string, port int) {
	if host, _ = s.clientAddr(n, tls); a.Host != "" {
		host = a.Host
	}
	return host, a.Port
}
