package transport

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/slots/hashslot"
)

// A demoted primary closes its clients' connections, because libraries ask a Sentinel for the
// primary when they connect, but not when they get -READONLY. Redis Sentinel uses CLIENT KILL TYPE
// normal and TYPE pubsub for this, which loses the replies to writes in flight. Here, a session ends
// as in a planned stop (drain.go): it first runs the commands that have arrived, and forwards their writes.
// A node that is being removed ends its sessions in the same way.

// Retire closes the connections of ordinary clients and of subscribers, each after its last reply. A blocked
// command is withdrawn without a reply. Retire does not wait for the sessions.
func (s *Server) Retire() {
	for _, c := range s.sessions.all() {
		if k := c.kind(); (k == typeNormal || k == typePubSub) && !c.auth.operator {
			c.retire()
		}
	}
}

// mapFollower begins the name of ioredis's connections for shard channels.
const mapFollower = "ioredis-cluster(ssubscriber)"

// retireMapFollowers closes the connections through which ioredis hears a shard that has another primary.
// That library subscribes there too, but keeps its connection to this node, and so would get each message
// twice. It ignores SUNSUBSCRIBE. Other libraries keep their subscriptions, because some do not follow a
// redirection when they reconnect.
func (s *Server) retireMapFollowers() {
	if s.opts.Hears == nil || s.hub.size(shardChannels) == 0 {
		return
	}
	moved := func(channel string) bool { return !s.opts.Hears(int(hashslot.Of([]byte(channel)))) }
	for _, c := range s.sessions.all() {
		if strings.HasPrefix(c.published().name, mapFollower) && slices.ContainsFunc(c.subs.list(shardChannels), moved) {
			c.retire()
		}
	}
}

// retire closes one connection as Retire does. It is safe for concurrent use.
func (s *Session) retire() {
	s.retired.Store(true)
	if b := s.blocked.Load(); b != nil {
		(*b).End(fsm.Deposed)
		return
	}
	s.interrupt()
}

// currentRole returns the role for the session's next command. For a client that has known this server as
// the primary, it remains the primary until their connection is closed.
func (s *Session) currentRole() Role {
	role := s.srv.role()
	s.sawPrimary = s.sawPrimary || !role.Has(IsReplica)
	if s.sawPrimary && !s.auth.operator && role.Has(RefusesWrites) && (role.Has(Demoted) || s.retired.Load()) {
		s.retired.Store(true)
		return 0
	}
	return role
}
