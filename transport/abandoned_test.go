package transport

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/certs"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/monotonic"
)

// TestAbandonedInPause: a command that a pause holds back isn't run for a client that has closed its connection, nor is what it has sent
// behind it.
func TestAbandonedInPause(t *testing.T) {
	s := newSecureServer(t, certs.Policy{AuthClients: "no"}, false)
	control := dial(t, s.plain)
	for name, leaves := range map[string]*client{"plain": dial(t, s.plain), "TLS": s.dialTLS(t, "")} {
		control.do("client pause 100000 write", "+OK\r\n")
		leaves.send("rpush l " + name)
		leaves.send("rpush m " + name)
		eventually(t, "it waits", func() bool { return s.Stats().Paused == 1 })
		leaves.Close()
		eventually(t, "the session ends during the pause", func() bool { return s.Stats().Paused == 0 })
		control.do("client unpause", "+OK\r\n")
		control.do("exists l m", ":0\r\n")
	}
}

// TestAbandonedWhileHeld: the same for a server that may turn out to belong to others.
func TestAbandonedWhileHeld(t *testing.T) {
	srv, _, addr := plainServer(t)
	srv.Hold()
	leaves := dial(t, addr)
	leaves.send("rpush l a")
	eventually(t, "it has come", func() bool { return srv.Stats().InputBytes > 0 })
	leaves.Close()
	eventually(t, "its session ends", func() bool { return srv.Stats().Connected == 0 })
	srv.Release()
	dial(t, addr).do("exists l", ":0\r\n")
}

// TestAbandonedInQueue: a group learns that nobody waits any more for what it has kept for long, and the session runs nothing behind it.
func TestAbandonedInQueue(t *testing.T) {
	g := newFakeGroup(fsm.Options{})
	g.gate, g.asks = make(chan struct{}), true
	s, addr := startServer(t, Options{Router: plainRouter{g}})
	leave(t, g, addr, push(0, 1)+"client id\r\n"+push(1, 1))
	session := s.sessions.all()[0]
	eventually(t, "the command has waited for long", session.abandoned)
	close(g.gate)
	eventually(t, "the session ends", func() bool { return s.Stats().Connected == 0 })
	dial(t, addr).do("exists l", ":0\r\n")
}

// TestLateAfterFreeze checks that the first write after a freeze counts as delayed, and only that one.
func TestLateAfterFreeze(t *testing.T) {
	s := &Session{srv: &Server{}, created: time.Now()}
	s.srv.freezes.thawed.Store(monotonic.Now())
	if first, second := s.mayBeLate(0), s.mayBeLate(0); !first || second {
		t.Errorf("the first write may be late: %v, and the second: %v", first, second)
	}
}

// deposedGate is the gate of a node that has lost the primary's role at some time.
type deposedGate struct {
	openGate
	at atomic.Int64
}

func (g *deposedGate) Deposed() int64 { return g.at.Load() }

// TestAbandonedInNetwork delivers a write and the end of its connection after an outage, as TCP does.
func TestAbandonedInNetwork(t *testing.T) {
	gate := new(deposedGate)
	s, addr := startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})}, Writes: gate})
	leaves, stays := dial(t, addr), dial(t, addr)
	leaves.do("rpush l before", ":1\r\n")
	stays.do("ping", "+PONG\r\n")
	gate.at.Store(monotonic.Now())
	leaves.send("rpush l abandoned")
	leaves.Close()
	eventually(t, "its session ends", func() bool { return s.Stats().Connected == 1 })
	stays.do("rpush l after", ":2\r\n")
}
