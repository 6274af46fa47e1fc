package transport

import (
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/fsm"
)

// closedGate admits no write until it is opened.
type closedGate struct {
	openGate
	asked, open atomic.Bool
	running     atomic.Int64
}

func (g *closedGate) BeginWrite() bool {
	g.asked.Store(true)
	open := g.open.Load()
	if open {
		g.running.Add(1)
	}
	return open
}

func (g *closedGate) EndWrite() { g.running.Add(-1) }

// gatedServer starts a server whose gate is closed.
func gatedServer(t *testing.T) (s *Server, gate *closedGate, addr string) {
	gate = new(closedGate)
	s, addr = startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})}, Writes: gate})
	return s, gate, addr
}

// largePart is a write that libraries may follow with more of the same pipeline.
var largePart = "set k " + strings.Repeat("x", smallPart)

// allowSlowParts keeps the delays of a busy machine from ending the test's pipelines.
func allowSlowParts(t *testing.T) {
	usual := pipelineGap
	pipelineGap = time.Second
	t.Cleanup(func() { pipelineGap = usual })
}

// TestGateHoldsWholePipeline holds a transaction whose reply is assembled from two sources. Once the first
// write of a pipeline has passed the gate, the others do not wait.
func TestGateHoldsWholePipeline(t *testing.T) {
	gate, g := new(closedGate), newFakeGroup(fsm.Options{})
	g.gate = make(chan struct{})
	_, addr := startServer(t, Options{Router: plainRouter{g}, Writes: gate})
	c := dial(t, addr)
	c.send("multi", "incr n", "publish c m", "ping", "exec", "client setname x", "incr n")
	eventually(t, "it waits", gate.asked.Load)
	gate.open.Store(true)
	eventually(t, "it runs", func() bool { return g.waiting.Load() == 1 })
	gate.open.Store(false)
	close(g.gate)
	c.want("+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n:1\r\n:0\r\n+PONG\r\n+OK\r\n:2\r\n")
}

// TestGateDropsRestOfPipeline lets a client leave while its write is held. It will resend the whole
// pipeline, so none of it may have an effect.
func TestGateDropsRestOfPipeline(t *testing.T) {
	for _, rest := range [][]string{
		{"publish c m"},
		{"multi", "publish c m", "exec"},
		{"multi", "incr n", "publish c m", "exec"},
	} {
		t.Run(strings.Join(rest, ","), func(t *testing.T) {
			s, gate, addr := gatedServer(t)
			hears, leaves := dial(t, addr), dial(t, addr)
			hears.do("subscribe c", "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n")
			leaves.send(append([]string{"incr n"}, rest...)...)
			eventually(t, "it waits", gate.asked.Load)
			leaves.Close()
			eventually(t, "its end arrives", func() bool { return slices.ContainsFunc(s.sessions.all(), (*Session).left) })
			gate.open.Store(true)
			eventually(t, "its session ends", func() bool { return s.Stats().Connected == 1 })
			dial(t, addr).do("get n", "$-1\r\n")
			hears.do("ping", "*2\r\n$4\r\npong\r\n$0\r\n\r\n")
		})
	}
}

// TestDroppedTransactionGetsNoReplies has a client that half-closes its connection while EXEC is held.
func TestDroppedTransactionGetsNoReplies(t *testing.T) {
	s, gate, addr := gatedServer(t)
	c := dial(t, addr)
	c.send("multi", "incr n", "exec")
	eventually(t, "it waits", gate.asked.Load)
	if err := c.Conn.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "its end arrives", func() bool { return slices.ContainsFunc(s.sessions.all(), (*Session).left) })
	gate.open.Store(true)
	c.closed()
}

// TestGateAdmitsAllParts closes the gate between two parts of a pipeline.
func TestGateAdmitsAllParts(t *testing.T) {
	allowSlowParts(t)
	s, gate, addr := gatedServer(t)
	gate.open.Store(true)
	c := dial(t, addr)
	c.do(largePart, "+OK\r\n")
	gate.open.Store(false)
	c.do("incr n", ":1\r\n")
	eventually(t, "the pipeline ends", func() bool { s.FinishWrites(); return gate.running.Load() == 0 })
}

// TestGateStopsEndlessPipeline has a client that keeps sending large writes.
func TestGateStopsEndlessPipeline(t *testing.T) {
	s, gate, addr := gatedServer(t)
	gate.open.Store(true)
	defer gate.open.Store(true)
	c := dial(t, addr)
	c.do(largePart, "+OK\r\n")
	gate.open.Store(false)
	eventually(t, "it is stopped", func() bool {
		c.send(largePart)
		s.FinishWrites()
		return gate.running.Load() == 0
	})
}

func TestRenewalPassesGate(t *testing.T) {
	_, _, addr := gatedServer(t)
	dial(t, addr).do("lease renew l 1", "-")
}
