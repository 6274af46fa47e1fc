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

// MONITOR shows the commands of all nodes' clients. A server with clients that monitor fetches the lines of the others:
// each keeps what it would show until it is asked again, as long as somebody asks, and no more than a limit. So a server
// that is gone leaves nothing behind, and a slow one costs bounded memory, as a client that monitors does.

const (
	shownLimit    = 8 << 20                // bytes of lines that wait for a server; what comes then is left out
	shownWait     = 500 * time.Millisecond // how long a server waits for lines before it answers that there are none
	shownPatience = 5 * time.Second        // how long lines are kept for a server that doesn't ask
	shownPause    = 100 * time.Millisecond // between attempts to reach a server, and between looks for new ones
)

// watchers are the servers of other nodes that want to see commands. Its lock comes after that of monitors.
type watchers struct {
	mu   sync.Mutex
	byID map[string]*watcher

	self      []byte // by which the others know this server
	following map[string]bool
	gathers   bool // a goroutine looks for nodes to follow
}

type watcher struct {
	lines []byte
	asked time.Time
	more  chan struct{} // capacity 1
}

// shownHere answers the server of another node: MONITOR, its name, and whether it wants lines or only announces itself.
func shownHere(s *Session, args [][]byte) {
	if s.srv.role().Has(IsReplica) {
		s.Error("ERR a replica reports its clients' commands only to its own clients")
		return
	}
	m := &s.srv.monitors
	a := &m.away
	id, deadline := string(args[1]), time.NewTimer(shownWait)
	defer deadline.Stop()
	a.mu.Lock()
	w := a.byID[id]
	if w == nil {
		if a.byID == nil {
			a.byID = map[string]*watcher{}
		}
		w = &watcher{more: make(chan struct{}, 1)}
		a.byID[id] = w
		m.n.Add(1)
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

// show keeps a line for the servers that want it, and forgets those that don't ask any more. It returns how many.
func (a *watchers) show(line []byte) (gone int32) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for id, w := range a.byID {
		if time.Since(w.asked) > shownPatience {
			delete(a.byID, id)
			gone++
			continue
		}
		if len(w.lines)+len(line) <= shownLimit {
			w.lines = append(w.lines, line...)
		}
		select {
		case w.more <- struct{}{}:
		default:
		}
	}
	return gone
}

// monitorOthers has the other servers show their commands from now on, while there are clients here that monitor.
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
	if first && !s.spawn(s.gatherShown) {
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

// gatherShown follows each other node, also those that come later. Owned by Server. It stops when no client monitors, or
// the server closes.
func (s *Server) gatherShown() {
	a := &s.monitors.away
	for {
		if !s.monitors.here() || s.closing.Load() {
			a.mu.Lock()
			a.gathers = false
			a.mu.Unlock()
			if !s.monitors.here() || s.closing.Load() {
				return
			}
			a.mu.Lock() // a client has come in that moment, and may have begun another goroutine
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
			if !follows && !s.spawn(func() { s.followShown(node) }) {
				return
			}
		}
		retry.SleepOrStop(context.Background(), s.done, shownPause)
	}
}

// followShown passes on what a node shows. Owned by Server. It stops when no client monitors, the node doesn't answer, or
// the server closes.
func (s *Server) followShown(node string) {
	a := &s.monitors.away
	defer func() {
		a.mu.Lock()
		delete(a.following, node)
		a.mu.Unlock()
	}()
	request := appendRequest(nil, "MONITOR", [][]byte{[]byte("MONITOR"), a.self, []byte("wait")})
	for s.monitors.here() && !s.closing.Load() {
		answer := make(chan []byte, 1)
		s.opts.Others.Ask(node, request, shownWait+othersPatience, func(b []byte, err error) {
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

// here reports whether clients of this server monitor.
func (m *monitors) here() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.list) > 0
}

// pass shows lines of another server.
func (m *monitors) pass(lines []byte) {
	if len(bytes.TrimSpace(lines)) == 0 {
		return
	}
	msg := &message{write: func(w *resp.Writer) { w.Raw(lines) }}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range m.list {
		c.pushes.notify(msg)
	}
}
