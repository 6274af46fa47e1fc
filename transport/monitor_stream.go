package transport

import (
	"strconv"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
)

// As in Redis, MONITOR on a replica shows the replication stream as if the primary were a client,
// in addition to the commands of local clients. The stream is generated from the entries that the
// replica applies (fsm/feed.go), in the same way as for Redis replicas.

// streamShown is the state of the replication stream that MONITOR shows. Guarded by monitors.mu.
type streamShown struct {
	db     int
	pinged time.Time // when the last PING was shown, or beginStream was called
}

// showsStream reports whether this server is a replica and has monitoring clients.
func (s *Server) showsStream() bool {
	return s.monitors.n.Load() > 0 && s.role().Has(IsReplica) && s.monitors.here()
}

// beginStream makes the stream continue with a SELECT, so that a new monitoring client sees the
// selected database. It also restarts the PING interval.
func (s *Server) beginStream() {
	f := &s.feeds
	f.mu.Lock()
	f.db = -1
	f.mu.Unlock()
	s.monitors.mu.Lock()
	defer s.monitors.mu.Unlock()
	s.monitors.stream.pinged = time.Now()
}

// showStream sends RESP-encoded commands of the replication stream to the monitoring clients.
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

// showStreamed shows a command that changes no data, but that a Redis primary would replicate.
func (s *Server) showStreamed(words ...[]byte) {
	if s.showsStream() {
		b, _ := fsm.AppendEffect(nil, 0, 0, words...)
		s.showStream(b)
	}
}

// showPing simulates the periodic PING of a Redis primary, while the primary is reachable.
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
