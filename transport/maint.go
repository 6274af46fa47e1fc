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

// Client libraries ask by CLIENT MAINT_NOTIFICATIONS ON, which Redis's own server doesn't have, for messages of
// RESP3 about planned changes. One of them says what they can't find out by themselves here: that this node of several in
// plain mode stops, and where another one is.
//
//	MOVING number seconds address
//
// It stands in front of the reply to the client's next command, and a connection without one doesn't get it: libraries
// with a pool look at an idle connection only when they need it, and take one that has something to read for one that
// lives. With a message in each, they would use several closed connections before they open a new one, and give up.
//
// FAILOVER sends none. The node goes on and passes commands to the new leader, so a connection that stays loses nothing but the
// pause that all have. One that moves has to be made anew with all that belongs to it, and libraries come back after a while.
//
// The other messages are for servers where clients are not redirected, or wait for long. In cluster mode MOVED says the
// same as SMIGRATED at the same moment, and MIGRATING and FAILING_OVER have clients wait longer for replies than a planned
// change here takes. So the command is refused there, and libraries go on without it.

// maintenance knows who wants to be notified. Safe for concurrent use. The zero value is ready.
type maintenance struct {
	moving atomic.Pointer[moving] // nil: this node doesn't stop

	mu       sync.Mutex
	asks     map[*Session]movingEndpoint
	reported map[*Session]struct{} // and haven't left yet
}

// movingEndpoint is in which form a client wants the address of MOVING.
type movingEndpoint string

// movingEndpoints are those that clients may ask for. Which address is inside of a network and which outside, a node
// doesn't know: it has one that it announces.
var movingEndpoints = []movingEndpoint{"internal-ip", "internal-fqdn", "external-ip", "external-fqdn", "none"}

// moving is where clients are sent.
type moving struct {
	number  int64 // clients ignore one that they have seen, also before a restart: it is a time
	seconds int64
	to      [2]string // without TLS and with it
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
	if m.asks == nil {
		m.asks = map[*Session]movingEndpoint{}
	}
	m.asks[s] = endpoint
	m.mu.Unlock()
	s.OK()
}

// forget removes a session that has ended, or wants to hear no more.
func (m *maintenance) forget(s *Session) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.asks, s)
	delete(m.reported, s)
}

// waiting returns how many were notified and are still here.
func (m *maintenance) waiting() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.reported)
}

// sendAway notifies the client of a session that runs commands where to go, once, if it wants to know.
func (s *Session) sendAway() {
	m := &s.srv.maintenance
	to := m.moving.Load()
	if to == nil || s.out.Proto < 3 {
		return
	}
	m.mu.Lock()
	endpoint, asks := m.asks[s]
	if _, notified := m.reported[s]; notified || !asks {
		m.mu.Unlock()
		return
	}
	m.reported[s] = struct{}{}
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
		// Libraries split the address at its only colon: for IPv6 they get none, and connect to the configured one again.
		if endpoint == "none" || strings.Count(address, ":") != 1 {
			w.Null()
			return
		}
		w.BulkString(address)
	})
}

// awaySeconds is for how long clients look for the server at the other address: longer than a restart takes. Then some,
// such as redis-py, connect to the configured address again.
const awaySeconds = 15

// SendAway has clients that asked for it go to another node, and returns when those that send commands have left, or ctx
// ends. A client that sends none for pause counts as idle. to has the address without TLS and with it.
func (s *Server) SendAway(ctx context.Context, to [2]string, pause time.Duration) {
	m := &s.maintenance
	m.mu.Lock()
	wanted := len(m.asks) > 0
	m.reported = map[*Session]struct{}{}
	m.mu.Unlock()
	m.moving.Store(&moving{time.Now().UnixMilli(), awaySeconds, to})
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
