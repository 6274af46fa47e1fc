package transport

import (
	"bytes"
	"context"
	"crypto/rand"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/resp"
)

// In plain (non-cluster) mode, several nodes appear as one server, so MONITOR shows the commands of
// all nodes' clients. A node with monitoring clients polls the other nodes. Each of those buffers a
// limited amount of lines, for as long as it is being polled. A failed node therefore leaves no
// state behind, and a slow one costs bounded memory, like a monitoring client.

const (
	monitorBufferLimit   = 8 << 20                // bytes buffered per node; further lines are dropped
	monitorPollWait      = 500 * time.Millisecond // how long a poll waits for lines
	monitorRetention     = 5 * time.Second        // how long lines are kept for a node that stops polling
	monitorRetryInterval = 100 * time.Millisecond // interval between retries and checks for new nodes
)

// watchers tracks the nodes that poll this one, and those that it polls. Acquire its lock after
// that of monitors.
type watchers struct {
	mu   sync.Mutex
	byID map[string]*watcher

	self      []byte // this server's ID in its polls
	following map[string]bool
	gathers   bool // startMonitorPollers is running
}

type watcher struct {
	lines []byte
	asked time.Time
	more  chan struct{} // capacity 1
}

// answerMonitorPoll answers a poll. The arguments are MONITOR, the polling server's ID, and "wait"
// to fetch lines or "announce" to register only.
func answerMonitorPoll(s *Session, args [][]byte) {
	if s.srv.role().Has(IsReplica) {
		s.Error("ERR a replica reports its clients' commands only to its own clients")
		return
	}
	m := &s.srv.monitors
	a := &m.away
	id, deadline := string(args[1]), time.NewTimer(monitorPollWait)
	defer deadline.Stop()
	a.mu.Lock()
	w := a.byID[id]
	if w == nil {
		if a.byID == nil {
			a.byID = map[string]*watcher{}
		}
		w = &watcher{more: make(chan struct{}, 1)}
		a.byID[id] = w
		m.n.Add(1) // Sessions report their commands only while this count is positive.
	}
	w.asked = time.Now()
	none := len(w.lines) == 0
	a.mu.Unlock()
	if string(args[2]) != "wait" {
		s.OK()
		return
	}
	if none {
		select {
		case <-w.more:
		case <-deadline.C:
		case <-s.srv.done:
		}
	}
	a.mu.Lock()
	lines := w.lines
	w.lines, w.asked = nil, time.Now()
	a.mu.Unlock()
	s.Bulk(lines)
}

// show buffers a line for the polling nodes. It removes those that have stopped polling, and
// returns their number.
func (a *watchers) show(line []byte) (gone int32) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for id, w := range a.byID {
		if time.Since(w.asked) > monitorRetention {
			delete(a.byID, id)
			gone++
			continue
		}
		if len(w.lines)+len(line) <= monitorBufferLimit {
			w.lines = append(w.lines, line...)
		}
		select {
		case w.more <- struct{}{}:
		default:
		}
	}
	return gone
}

// monitorOthers starts polling the other nodes, for as long as this one has monitoring clients.
// MONITOR calls it before it replies. It first registers with those nodes ("announce") and waits
// for their answers, so that they already buffer the commands that run between that reply and the
// first poll.
func (s *Server) monitorOthers() {
	if s.opts.Others == nil {
		return
	}
	a := &s.monitors.away
	a.mu.Lock()
	if a.self == nil {
		a.self, a.following = []byte(rand.Text()), map[string]bool{}
	}
	first := !a.gathers
	a.gathers = true
	a.mu.Unlock()
	s.others.ask("MONITOR", [][]byte{[]byte("MONITOR"), a.self, []byte("announce")})
	if first && !s.spawn(s.startMonitorPollers) {
		a.mu.Lock()
		a.gathers = false
		a.mu.Unlock()
	}
}

// spawn runs f in a goroutine that Close waits for, unless the server is closed.
func (s *Server) spawn(f func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.listeners == nil {
		return false
	}
	s.wg.Go(f)
	return true
}

// startMonitorPollers starts pollMonitor for every other node, including those that join later.
// Owned by Server. It stops when no client monitors or the server closes.
func (s *Server) startMonitorPollers() {
	a := &s.monitors.away
	for {
		if !s.monitors.here() || s.closing.Load() {
			a.mu.Lock()
			a.gathers = false
			a.mu.Unlock()
			if !s.monitors.here() || s.closing.Load() {
				return
			}
			a.mu.Lock() // a client has just arrived, and may have started another goroutine
			again := !a.gathers
			a.gathers = true
			a.mu.Unlock()
			if !again {
				return
			}
		}
		for _, node := range s.opts.Others.Nodes() {
			a.mu.Lock()
			follows := a.following[node]
			a.following[node] = true
			a.mu.Unlock()
			if !follows && !s.spawn(func() { s.pollMonitor(node) }) {
				return
			}
		}
		retry.SleepOrStop(context.Background(), s.done, monitorRetryInterval)
	}
}

// pollMonitor polls one node and forwards its lines. Owned by Server. It stops when no client
// monitors, the node does not answer, or the server closes.
func (s *Server) pollMonitor(node string) {
	a := &s.monitors.away
	defer func() {
		a.mu.Lock()
		delete(a.following, node)
		a.mu.Unlock()
	}()
	request := appendRequest(nil, "MONITOR", [][]byte{[]byte("MONITOR"), a.self, []byte("wait")})
	for s.monitors.here() && !s.closing.Load() {
		answer := make(chan []byte, 1)
		s.opts.Others.Ask(node, request, monitorPollWait+othersTimeout, func(b []byte, err error) {
			if err != nil {
				b = nil
			}
			answer <- b
		})
		var b []byte
		select {
		case b = <-answer:
		case <-s.done:
		}
		n := resp.HeadLen(b)
		if n == 0 || len(b) < n+2 {
			return
		}
		s.monitors.pass(b[n : len(b)-2])
	}
}

// here reports whether this server has monitoring clients.
func (m *monitors) here() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.list) > 0
}

// pass sends another node's lines to the monitoring clients.
func (m *monitors) pass(lines []byte) {
	if len(bytes.TrimSpace(lines)) == 0 {
		return
	}
	msg := &message{write: func(w *resp.Writer) { w.Raw(lines) }}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range m.list {
		c.out.queue.notify(msg)
	}
}
