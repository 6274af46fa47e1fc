package transport

import (
	"net"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/quorate/quorate/command"
)

// info is what a session shows to others: a copy, taken when it starts to wait.
type info struct {
	name            string
	cmd             *command.Spec // running or run last; nil: none yet
	flags, capa     string
	watched         int // keys
	received, ran   int64
	db, multi, resp int
	redirect        int64
	qbuf, qbufFree  int
	argvMem         int
	replyBuf        int
	used            time.Time
	waiting         bool // for input
}

// library is what CLIENT SETINFO has set. RESET leaves it alone: the program is the same.
type library struct{ name, version string }

// publish copies the session's state to where other goroutines may look.
func (s *Session) publish(waiting bool) {
	i := info{name: s.name, cmd: s.last, flags: s.flags(), db: s.db, multi: -1, resp: s.out.Proto,
		qbuf: len(s.in.buf), qbufFree: cap(s.in.buf) - len(s.in.buf), replyBuf: cap(s.out.Buf), argvMem: s.batch.bytes, used: s.used, waiting: waiting,
		redirect: s.redirection(), watched: len(s.tx.watch.names), received: s.in.received, ran: s.commands}
	if s.redirects {
		i.capa = knownCapa
	}
	if s.tx.open {
		i.multi = len(s.tx.queue)
	}
	s.mu.Lock()
	s.info = i
	s.mu.Unlock()
}

// published returns the state that the session last published. It is safe for concurrent use.
func (s *Session) published() info {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.info
}

func (s *Session) flags() string {
	f := ""
	if s.following.Load() {
		f += "S"
	}
	if s.regionLink.Load() {
		f += "L"
	}
	if s.monitoring {
		f += "O"
	}
	if s.subs.any() {
		f += "P"
	}
	if s.tx.open {
		f += "x"
	}
	if s.blocked.Load() != nil {
		f += "b"
	}
	if s.tracking != nil {
		f += "t"
		if s.tracking.broken.Load() {
			f += "R"
		}
		if s.tracking.bcast {
			f += "B"
		}
	}
	if s.ending {
		f += "c"
	}
	if s.addr[0] == '/' { // the path of a Unix socket
		f += "U"
	}
	if s.readonly {
		f += "r"
	}
	if s.noEvict {
		f += "e"
	}
	if s.noTouch {
		f += "T"
	}
	if f == "" {
		return "N"
	}
	return f
}

// describe appends the session's line of CLIENT LIST, in the format of
// redis-server 7.0.15, with the fields that came with Redis 7.2 and Valkey 8 where these have them. Safe for concurrent use.
func (s *Session) describe(dst []byte) []byte {
	i := s.published()
	return s.describeAt(dst, &i)
}

// describeAt is describe for what the session showed at another moment.
func (s *Session) describeAt(dst []byte, i *info) []byte {
	s.mu.Lock()
	lib := s.library
	s.mu.Unlock()
	now := time.Now()
	pending := int(s.out.queue.pending.Load())
	backlog := max(0, int(s.out.queue.unsent.Load())-pending)
	multiMem := int(s.tx.queued.size.Load())
	name := i.name
	field := func(name string, value int) {
		dst = append(append(append(dst, ' '), name...), '=')
		dst = strconv.AppendInt(dst, int64(value), 10)
	}
	dst = append(dst, "id="...)
	dst = strconv.AppendInt(dst, s.id, 10)
	dst = append(append(dst, " addr="...), s.addr...)
	dst = append(append(dst, " laddr="...), s.laddr...)
	field("fd", s.fd)
	dst = append(append(dst, " name="...), name...)
	field("age", int(now.Sub(s.created)/time.Second))
	field("idle", int(now.Sub(i.used)/time.Second))
	dst = append(append(dst, " flags="...), i.flags...)
	dst = append(append(dst, " capa="...), i.capa...)
	field("db", i.db)
	field("sub", int(s.subs.counts[channels].Load()))
	field("psub", int(s.subs.counts[patterns].Load()))
	field("ssub", int(s.subs.counts[shardChannels].Load()))
	field("multi", i.multi)
	field("watch", i.watched)
	if queued := int(s.in.queue.held.Load()); queued > firstInputChunk {
		i.qbuf += queued
	}
	field("qbuf", i.qbuf)
	field("qbuf-free", i.qbufFree)
	field("argv-mem", i.argvMem)
	field("multi-mem", multiMem)
	field("rbs", i.replyBuf)
	field("rbp", i.replyBuf)
	field("obl", pending)
	chunks := 0
	if backlog > 0 {
		chunks = 1
	}
	field("oll", chunks)
	field("omem", backlog)
	field("tot-mem", i.qbuf+i.qbufFree+i.argvMem+int(s.stateBytes())+i.replyBuf+backlog)
	dst = append(dst, " events=r"...)
	if pending+backlog > 0 {
		dst = append(dst, 'w')
	}
	cmd := "NULL"
	if i.cmd != nil {
		cmd = i.cmd.FullName()
	}
	dst = append(append(dst, " cmd="...), cmd...)
	dst = append(append(append(dst, " user="...), s.User().Name...), " redir="...)
	dst = strconv.AppendInt(dst, i.redirect, 10)
	field("resp", i.resp)
	dst = append(append(dst, " lib-name="...), lib.name...)
	dst = append(append(dst, " lib-ver="...), lib.version...)
	field("tot-net-in", int(i.received))
	field("tot-net-out", int(s.out.queue.sent.Load()))
	field("tot-cmds", int(i.ran))
	return append(dst, '\n')
}

// address returns a as CLIENT LIST prints it; clients of a unix socket have none
// and show the socket's path.
func address(a, local net.Addr) string {
	if a == nil {
		return "?:0"
	}
	if a.Network() == "unix" {
		return local.String() + ":0"
	}
	text := a.String()
	if host, port, err := net.SplitHostPort(text); err == nil && strings.HasPrefix(host, "::ffff:") {
		return net.JoinHostPort(host[7:], port)
	} else if err == nil && strings.Contains(host, ":") {
		return "[" + host + "]:" + port
	}
	return text
}

// descriptor returns the file descriptor of a connection, or 0.
func descriptor(c net.Conn) (fd int) {
	c = socketOf(c)
	if sc, ok := c.(syscall.Conn); ok {
		if raw, err := sc.SyscallConn(); err == nil {
			if err := raw.Control(func(p uintptr) { fd = int(p) }); err != nil {
				return 0
			}
		}
	}
	return fd
}
