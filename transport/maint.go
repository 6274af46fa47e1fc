package transport

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/resp"
)

// This file implements CLIENT MAINT_NOTIFICATIONS, which open-source Redis lacks. Client libraries
// use it to request RESP3 push messages about planned maintenance. Quorate sends only one, in plain
// mode, where several nodes appear to clients as a single Redis server. It announces that this node
// is stopping, and names another:
//
//	MOVING number seconds address
//
// The server sends it only with quorate-send-moving, because it replaces the address that the operator has
// given to the client. That address may be a load balancer, which some libraries never use again.
//
// The message precedes the reply to the client's next command, and idle connections never get it.
// Connection pools check an idle connection only when they need it, and consider it alive if it has
// data to read. If idle connections got the message, a pool would take them for alive after this
// node has closed them, try several in a row, and then give up.
//
// FAILOVER sends no message. The node keeps running and forwards commands to the new primary, so
// its clients see only the pause that all clients see. Moving would force them to rebuild their
// connection state.
//
// The protocol's other messages are not needed. In cluster mode, MOVED gives the same information
// as SMIGRATED at the same time. MIGRATING and FAILING_OVER extend clients' timeouts, but planned
// changes here are too short to need that. The command is therefore refused in cluster mode, which
// libraries tolerate.

// maintenance tracks the sessions that want notifications. It is safe for concurrent use, and the
// zero value is ready.
type maintenance struct {
	moving atomic.Pointer[moving] // nil unless this node is stopping

	mu          sync.Mutex
	subscribers map[*Session]movingEndpoint
	notified    map[*Session]struct{} // have been sent MOVING and are still connected
}

// movingEndpoint is the type of address that a client wants in MOVING.
type movingEndpoint string

// movingEndpoints lists the valid types. A node announces only one address, so all except "none"
// have the same effect.
var movingEndpoints = []movingEndpoint{"internal-ip", "internal-fqdn", "external-ip", "external-fqdn", "none"}

// moving holds the content of the MOVING message.
type moving struct {
	number  int64 // a timestamp, because clients ignore a repeated number even after a restart
	seconds int64
	to      [2]string // the plaintext and TLS addresses
}

// clientMaintNotifications implements CLIENT MAINT_NOTIFICATIONS <ON [MOVING-ENDPOINT-TYPE type] | OFF>.
func clientMaintNotifications(s *Session, args [][]byte) {
	m := &s.srv.maintenance
	if s.srv.opts.Maintenance == nil || !s.srv.opts.Maintenance() { // as redis-server 7.0.15, which doesn't know it
		s.Error("ERR unknown subcommand '" + cString(args[1], 128) + "'. Try CLIENT HELP.")
		return
	}
	switch {
	case equalFold(args[2], "OFF") && len(args) == 3:
		m.forget(s)
		s.OK()
		return
	case !equalFold(args[2], "ON") || len(args)%2 == 0:
		s.Error(errSyntax)
		return
	}
	endpoint := movingEndpoint("none")
	for i := 3; i < len(args); i += 2 {
		if !equalFold(args[i], "MOVING-ENDPOINT-TYPE") {
			s.Error("ERR Unrecognized option '" + cString(args[i], len(args[i])) + "'")
			return
		}
		at := slices.IndexFunc(movingEndpoints, func(e movingEndpoint) bool { return equalFold(args[i+1], string(e)) })
		if at < 0 {
			s.Error("ERR Unrecognized endpoint type '" + cString(args[i+1], len(args[i+1])) + "'")
			return
		}
		endpoint = movingEndpoints[at]
	}
	if s.out.Proto < 3 {
		s.Error("ERR Maintenance notifications need RESP3, see HELLO")
		return
	}
	m.mu.Lock()
	if m.subscribers == nil {
		m.subscribers = map[*Session]movingEndpoint{}
	}
	m.subscribers[s] = endpoint
	m.mu.Unlock()
	s.OK()
}

// forget removes a session that has ended or has turned notifications off.
func (m *maintenance) forget(s *Session) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.subscribers, s)
	delete(m.notified, s)
}

// waiting returns the number of notified clients that are still connected.
func (m *maintenance) waiting() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.notified)
}

// sendAway sends MOVING once, if the node is stopping and the client wants notifications. The
// session calls it before it runs commands.
func (s *Session) sendAway() {
	m := &s.srv.maintenance
	to := m.moving.Load()
	if to == nil || s.out.Proto < 3 {
		return
	}
	m.mu.Lock()
	endpoint, asks := m.subscribers[s]
	if _, notified := m.notified[s]; notified || !asks {
		m.mu.Unlock()
		return
	}
	m.notified[s] = struct{}{}
	m.mu.Unlock()
	address := to.to[0]
	if s.TLS() {
		address = to.to[1]
	}
	s.pushReply(func(w *resp.Writer) {
		w.Push(4)
		w.BulkString("MOVING")
		w.Int(to.number)
		w.Int(to.seconds)
		// Libraries cannot parse an IPv6 address here. Given null, they reconnect to their
		// configured address.
		if endpoint == "none" || strings.Count(address, ":") != 1 {
			w.Null()
			return
		}
		w.BulkString(address)
	})
}

// movingSeconds is how long clients should use the other address, which is longer than a restart
// takes. Afterwards some, such as redis-py, return to their configured address.
const movingSeconds = 15

// SendAway directs clients that want notifications to another node, whose plaintext and TLS
// addresses are in to. It returns when the notified clients have disconnected or ctx ends. It does
// not wait for idle clients, which send no command within pause.
func (s *Server) SendAway(ctx context.Context, to [2]string, pause time.Duration) {
	m := &s.maintenance
	m.mu.Lock()
	wanted := len(m.subscribers) > 0
	m.notified = map[*Session]struct{}{}
	m.mu.Unlock()
	m.moving.Store(&moving{time.Now().UnixMilli(), movingSeconds, to})
	if !wanted {
		return
	}
	for wait := pause; ; wait = 5 * time.Millisecond {
		if !retry.Sleep(ctx, wait) {
			return
		}
		if m.waiting() == 0 {
			return
		}
	}
}
