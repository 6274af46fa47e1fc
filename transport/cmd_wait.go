package transport

import (
	"bytes"
	"sync"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
)

// written is where a session's last write stands.
type written struct {
	group Group
	index uint64 // of its log entry
	end   int64  // of the stream for replicas of Redis's kind, when it was answered; 0: there were none
}

func (s *Session) noteWrite(g Group, index uint64) { s.wrote = written{g, index, s.srv.feeds.end()} }

func waitCommand() *Command {
	return &Command{Run: waitReplicas, Spec: command.Spec{Name: "WAIT", Arity: 3, Flags: command.NoScript | command.Blocking,
		ACL: command.Connection, Group: "generic", Since: "3.0.0", Complexity: "O(1)", Syntax: "numreplicas timeout",
		Tips:    []string{"request_policy:all_shards", "response_policy:agg_min"},
		Summary: "Waits until the given number of replicas have the connection's last write on stable storage.",
		Differs: "The command counts the replicas of the shard that executed the " +
			"connection's last write, and any servers that replicate from this node with `SYNC`. " +
			"Witnesses are not counted."}}
}

// waitReplicas implements WAIT numreplicas timeout.
//
// Source: Redis 7.0 docs for WAIT. A write is on a majority already when it is
// answered; WAIT says how many replicas beside the leader are known to have
// it, and waits for more of them.
func waitReplicas(s *Session, args [][]byte) {
	want, ok := parseLength(args[1])
	if !ok {
		s.Error(errNotInteger)
		return
	}
	timeout, ok := s.timeoutArg(args[2])
	if !ok {
		return
	}
	at, ok := s.lastWrite("ERR WAIT cannot be used with replica instances. Please also note that since Redis 4.0 if a replica is configured to be writable (which is not the default) writes to replicas are just local and are not propagated.")
	if !ok {
		return
	}
	if have, ok := s.awaitReplicas(want, timeout, func() int { return s.srv.acked(at, (*feed).has) }); ok {
		s.Int(int64(have))
	}
}

// timeoutArg parses how long a command waits, in ms, or writes the error.
func (s *Session) timeoutArg(arg []byte) (ms int64, ok bool) {
	ms, ok = parseLength(arg)
	switch {
	case !ok:
		s.Error("ERR timeout is not an integer or out of range")
	case ms < 0:
		s.Error("ERR timeout is negative")
	}
	return ms, ok && ms >= 0
}

// lastWrite returns where the session's last write stands, or where one would go. False: the client has its answer, for a replica
// the one that is given.
func (s *Session) lastWrite(onReplica string) (at written, ok bool) {
	at = s.wrote
	if at.group != nil && !s.role.Has(IsReplica) {
		return at, true
	}
	led, problem := s.leading()
	switch {
	case problem != "":
		s.Error(problem)
	case len(led) == 0 || s.role.Has(IsReplica):
		s.Error(onReplica)
	default:
		at.group = led[0]
		return at, true
	}
	return at, false
}

// awaitReplicas waits until so many replicas have something, for timeout ms at the most (0: for ever), and returns how many have it.
// False: the session ends, or the client has its answer.
func (s *Session) awaitReplicas(want, timeout int64, count func() int) (have int, ok bool) {
	have = count()
	if int64(have) >= want || s.tx.executing {
		return have, true
	}
	s.srv.feeds.askAcks()
	w := &replicaWait{want: want, have: have, count: count, wake: s.interrupt, stop: make(chan struct{}), stopped: make(chan struct{})}
	go w.poll() // Owned by this call, which ends it and waits below.
	alive := s.block(w, timeout)
	w.End(fsm.Left)
	<-w.stopped
	if !alive {
		return 0, false
	}
	if w.end == fsm.Unblocked {
		s.Error(errUnblocked)
		return 0, false
	}
	return w.have, true
}

// leading returns the groups that this node leads, none if it is a replica.
func (s *Session) leading() (led []Group, problem string) {
	if !s.srv.opts.Router.Cluster() {
		return s.srv.opts.Router.Led(), ""
	}
	parts, problem := s.srv.opts.Parts.Writable()
	for _, p := range parts {
		led = append(led, p.Group)
	}
	if len(led) == 0 && problem == "" {
		if followed, _ := s.srv.opts.Parts.Followed(); len(followed) == 0 {
			problem = errLeadsNothing
		}
	}
	return led, problem
}

// has reports whether a replica of Redis's kind has the stream up to an offset.
func (c *feed) has(offset int64) bool { return c.acked >= offset }

// keeps reports whether it has that in synced append-only files.
func (c *feed) keeps(offset int64) bool { return c.synced >= offset }

// acked returns how many replicas have a write: those of the group, and those of Redis's kind that follow this node, which has looks at.
func (s *Server) acked(at written, has func(c *feed, offset int64) bool) int {
	n := at.group.Acked(at.index)
	f := &s.feeds
	if f.n.Load() == 0 {
		return n
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range f.list {
		if c.online && has(c, at.end) {
			n++
		}
	}
	return n
}

// end returns the end of the stream, 0 if nobody follows it.
func (f *feeds) end() int64 {
	if f.n.Load() == 0 {
		return 0
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.offset
}

var getAck = []byte("*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n")

// askAcks has those who follow say at once how far they are: by themselves they do each second.
func (f *feeds) askAcks() {
	if f.n.Load() == 0 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.sendLocked(nil, getAck)
}

// GoodReplicas returns how many replicas of Redis's kind have said something within a time.
func (s *Server) GoodReplicas(lag time.Duration) (n int) {
	f := &s.feeds
	if f.n.Load() == 0 {
		return 0
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range f.list {
		if c.online && time.Since(c.heard) < lag+time.Second {
			n++
		}
	}
	return n
}

// replicaWait is a WAIT or WAITAOF that waits. It is a blockage.
type replicaWait struct {
	want  int64
	count func() int
	wake  func()

	mu            sync.Mutex
	have          int     // guarded by mu until stopped
	end           fsm.End // guarded by mu until stopped
	stop, stopped chan struct{}
}

// pollEvery is how often the replicas are asked; they learn within about 50 ms
// that an entry is committed, and say then that they have it.
const pollEvery = 10 * time.Millisecond

// poll asks the replicas until there are enough or nobody waits any more.
func (w *replicaWait) poll() {
	defer close(w.stopped)
	tick := time.NewTicker(pollEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-w.stop:
			return
		}
		have := w.count()
		w.mu.Lock()
		w.have = max(w.have, have)
		enough := int64(w.have) >= w.want
		w.mu.Unlock()
		if enough && w.End(fsm.Served) {
			return
		}
	}
}

// End implements blockage.
func (w *replicaWait) End(e fsm.End) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.end != fsm.Waiting {
		return false
	}
	w.end = e
	close(w.stop)
	w.wake()
	return true
}

// Ended implements blockage.
func (w *replicaWait) Ended() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.end != fsm.Waiting
}

func equalFold(arg []byte, word string) bool { return bytes.EqualFold(arg, []byte(word)) }
