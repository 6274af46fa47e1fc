package transport

import (
	"strconv"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
)

// MONITOR on a replica shows what its own clients send, and the stream of its master, as if the master were a client. The
// stream is made from what the replica applies (fsm/feed.go), as for replicas of Redis's kind.

// streamShown is the stream as clients that monitor see it. Guarded by monitors.mu.
type streamShown struct {
	db     int
	pinged time.Time // when a PING was shown last, or the first of them came
}

// showsStream reports whether a client monitors a replica.
func (s *Server) showsStream() bool {
	return s.monitors.n.Load() > 0 && s.role().Has(IsReplica) && s.monitors.here()
}

// beginStream has a new client that monitors see which database is selected, as the first that it sees is a SELECT.
func (s *Server) beginStream() {
	f := &s.feeds
	f.mu.Lock()
	f.db = -1
	f.mu.Unlock()
	s.monitors.mu.Lock()
	defer s.monitors.mu.Unlock()
	s.monitors.stream.pinged = time.Now()
}

// showStream shows commands of the stream.
func (s *Server) showStream(commands []byte) {
	m := &s.monitors
	from, now := s.master(), time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	var lines []byte
	for len(commands) > 0 {
		n := resp.Len(commands)
		if n <= 0 {
			break
		}
		var args [][]byte
		for _, item := range items(commands[:n]) {
			args = append(args, item[resp.HeadLen(item):len(item)-2])
		}
		commands = commands[n:]
		if len(args) == 2 && equalFold(args[0], "SELECT") {
			m.stream.db, _ = strconv.Atoi(string(args[1])) // this server has written it
		}
		lines = append(lines, monitorLine(now, m.stream.db, from, &command.Spec{}, args)...)
	}
	msg := &message{write: func(w *resp.Writer) { w.Raw(lines) }}
	for _, c := range m.list {
		c.out.queue.notify(msg)
	}
}

// showStreamed shows a command that is no part of the state, as a master sends it to replicas.
func (s *Server) showStreamed(words ...[]byte) {
	if s.showsStream() {
		b, _ := fsm.AppendEffect(nil, 0, 0, words...)
		s.showStream(b)
	}
}

// showPing shows the PINGs that a master sends.
func (s *Server) showPing(now time.Time, period time.Duration) {
	if period <= 0 || !s.showsStream() || s.role().Has(Cut|MasterDown) {
		return
	}
	m := &s.monitors
	m.mu.Lock()
	due := now.Sub(m.stream.pinged) >= period
	if due {
		m.stream.pinged = now
	}
	m.mu.Unlock()
	if due {
		s.showStreamed([]byte("ping"))
	}
}

// master returns the address of this server's master.
func (s *Server) master() string {
	if s.opts.Master == nil {
		return ""
	}
	return s.opts.Master()
}
