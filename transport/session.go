package transport

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/store/fault"
)

const (
	flushAt    = 64 << 10 // replies are written at the latest when there are so many bytes
	keepOutput = 64 << 10 // a larger reply buffer is given back after the round
)

// Session is one client connection. Its goroutine owns everything but what is
// marked otherwise. The embedded Writer is where the running command replies.
type Session struct {
	*resp.Writer

	// Fixed after construction.
	srv         *Server
	counts      *counters // where it counts; of the operator's beOperator says it
	conn        net.Conn
	id          int64
	fd          int
	addr, laddr string
	created     time.Time

	settings
	redirects bool     // CLIENT CAPA REDIRECT came; RESET leaves it alone, as the program is the same
	skipNext  bool     // CLIENT REPLY SKIP came: no reply to the next command
	replyOff  bool     // CLIENT REPLY OFF came
	ending    bool     // close when the replies are written
	relayed   net.Conn // to the node that serves the session when it is ending; nil: none
	last      *command.Spec
	before    *command.Spec // in front of last
	role      Role          // of the server, when the running command came
	used      time.Time     // when the last unit was sent or the last round ended

	in   input
	out  resp.Writer // replies of the round
	side resp.Writer // replies that are known already and wait for their place in the unit

	unit    fsm.Unit
	flushed bool          // a unit has run FLUSHALL
	delays  time.Duration // of scripts' DEBUG SLEEP, before the reply
	perOp   int           // estimate of the bytes of reply to a step of a unit
	group   Group         // of the unit

	monitoring bool
	guest      io.Closer // see guest.go; nil: none

	tx        transaction
	wrote     written // for WAIT
	executing bool    // EXEC runs a command of the session
	ran       int     // length of the transaction that EXEC runs; 0: none

	onceHead onceHead // of the last ONCE
	onceWord []byte   // the same as a word

	processed int64 // commands since the counters were last updated
	sum       sums
	errors    int64 // error replies of the session's own commands

	// Shared with other goroutines.
	quiet     atomic.Bool              // the janitor has found it idle, and nothing has come since
	killed    atomic.Bool              // close as soon as possible
	retired   atomic.Bool              // close behind the running command: see Retire
	gone      atomic.Bool              // the client takes no replies any more: writes that it has sent still run
	sentUnit  atomic.Int64             // when the last unit was sent to its group, Unix ns
	writing   atomic.Int64             // since when a write is under way, Unix ns; 0: none is
	blocked   atomic.Pointer[blockage] // what the session waits for
	pending   atomic.Int64             // bytes of replies that the running write has to get rid of
	subs      subscriptions
	following atomic.Bool // it gets the stream of a replica
	user      atomic.Pointer[security.User]

	mu      sync.Mutex
	info    info    // guarded by mu
	library library // guarded by mu

	// Each has state and methods of its own.
	pushes      pushWriter
	batch       batch
	multi       transactions
	admission   admission
	again       again
	replicaFeed replicaFeed
	tracking    trackingClient
	fanout      fanout
	auth        authorization
	large       largeReplies
	blocking    blocking
}

// settings are what RESET undoes.
type settings struct {
	db       int
	name     string
	readonly bool
	asking   bool
	noEvict  bool
	noTouch  bool

	operatorTerm uint64 // 0: none was said
}

func newSession(srv *Server, conn net.Conn, id int64) *Session {
	s := &Session{srv: srv, counts: &srv.stats, conn: conn, id: id, created: time.Now(), fd: descriptor(conn),
		addr: address(conn.RemoteAddr(), conn.LocalAddr()), laddr: address(conn.LocalAddr(), conn.LocalAddr())}
	s.connect()
	s.in.total = &srv.inputBytes
	s.in.share = share{b: &srv.largeRequests, session: s}
	s.large.replies = share{b: &srv.largeReplies, session: s}
	s.out.Proto, s.side.Proto = 2, 2
	s.out.TLS, s.out.Room = s.TLS(), headroom.Fits
	s.Writer = &s.out
	s.unit.Abandoned = s.abandoned
	s.tx.slot = -1
	s.perOp = unitReply / firstUnit
	s.used = s.created
	s.auth.beDefault()
	s.publish(true)
	return s
}

// ID returns the connection's number, as CLIENT ID does.
func (s *Session) ID() int64 { return s.id }

// DB returns the selected database.
func (s *Session) DB() int { return s.db }

// Addr returns the client's address as CLIENT LIST prints it.
func (s *Session) Addr() string { return s.addr }

// Router returns the server's router, as this session's client needs it.
func (s *Session) Router() Router { return s.router() }

// Server returns the server the session belongs to.
func (s *Session) Server() *Server { return s.srv }

// serve runs the session until the connection ends. With each read and each write others that are ready get their turn
// (nonblock.Together): a client that is answered at longer intervals than the others falls asleep between them, and to wake it takes
// longer than all the rest of a read. After an answer the next commands are there more often than not, so that the poller isn't needed.
//
// It also returns when the client has been idle for a while, and says so: then the session is open, and it is to be called again.
// Otherwise the caller closes the session.
func (s *Session) serve() (idle bool) {
	for !s.ending && !s.killed.Load() {
		if came, idle := s.read(); !came {
			return idle
		}
		if !s.round() {
			return false
		}
	}
	if s.relayed != nil {
		s.relay()
	}
	return false
}

// inputLimit returns how much may be in the input buffer.
func (s *Session) inputLimit() int64 {
	if s.auth.mustAuth() {
		return s.srv.opts.Limits.UnauthenticatedQ.Load()
	}
	return s.srv.opts.Limits.QueryBuffer.Load() - s.tx.bytes
}

// read waits for input. Without any the connection is done for, or idle.
func (s *Session) read() (came, idle bool) {
	for {
		gone := s.gone.Load()
		n, err := s.in.fill(s.conn, !gone, s.inputLimit(), s.srv.opts.Limits.TotalInput.Load())
		if n > 0 {
			s.sum.received += int64(n)
			s.counts.input.Add(int64(n))
			s.counts.reads.Add(1)
			if s.quiet.Load() {
				s.quiet.Store(false)
			}
			return true, false
		}
		switch {
		case s.killed.Load(), gone && err == nil:
			return false, false
		case errors.Is(err, os.ErrDeadlineExceeded):
			// The way of others to have the session look: the janitor says by it that the connection is idle.
			s.in.shrink()
			s.unit.Ops, s.out.Buf, s.side.Buf = nil, nil, nil
			s.conn.SetReadDeadline(time.Time{})
			s.pushes.rest()
			if s.srv.closing.Load() || s.retired.Load() {
				return false, false
			}
			if s.publish(true); s.quiet.Load() && len(s.in.buf) == 0 {
				return false, true
			}
		case errors.Is(err, errNoTurn): // it was closed, or the server ends
			return false, false
		case errors.Is(err, errInputLimit), errors.Is(err, errTotalInput):
			s.srv.log.Warn("closing client", "client", s.addr, "reason", err)
			s.counts.limited[overInput].Add(1)
			return false, false
		case err != nil:
			return false, false
		}
	}
}

// runOn is how much input may arrive during a round and still run before its replies are written.
const runOn = 1 << 20

// more reads what has arrived during the round, without waiting for it. A client that sends and
// closes without reading loses what its system still has to send as soon as a reply
// gets there; and whoever pipelines gets the same replies with fewer writes.
func (s *Session) more(left *int) bool {
	if !s.in.much || *left <= 0 {
		return false
	}
	s.batch.flush() // its arguments lie where the input goes
	if n := len(s.out.Buf); n == 0 || n >= flushAt {
		return false
	}
	s.in.hurry = true
	n, err := s.in.fill(s.conn, false, s.inputLimit(), s.srv.opts.Limits.TotalInput.Load())
	s.in.hurry = false
	s.sum.received += int64(n)
	s.counts.input.Add(int64(n))
	s.counts.reads.Add(1)
	*left -= n
	s.pushes.precede()
	return n > 0 && err == nil
}

// round runs all complete commands that have arrived and writes their replies.
func (s *Session) round() bool {
	s.pushes.begin()
	s.pushes.precede()
	s.sendAway()
	s.again.forget()
	left := runOn
	lim := frameLimits{maxBulk: s.srv.opts.Limits.ProtoMaxBulkLen.Load(), unauth: s.auth.mustAuth()}
	for !s.ending {
		args, more, problem := s.in.next(lim)
		if problem != "" {
			s.batch.flush()
			s.Error("ERR " + problem)
			s.ending = true
			break
		}
		if !more {
			if s.more(&left) {
				continue
			}
			break
		}
		if len(args) == 0 {
			continue
		}
		s.run(args)
		fault.Panic(fault.ClientCommand, args[len(args)-1])
		if s.killed.Load() {
			return false
		}
		if len(s.out.Buf) >= flushAt && !s.write() {
			return false
		}
		if s.srv.closing.Load() || s.retired.Load() {
			s.ending = true
		}
		lim.unauth = s.auth.mustAuth()
	}
	s.batch.flush()
	ok := s.write()
	if cap(s.out.Buf) > keepOutput {
		s.out.Buf = nil
	}
	s.used = time.Now()
	s.publish(true)
	s.pushes.rest()
	return ok
}

// unprovenPatience is how long a client that hasn't authenticated may leave a reply unread. Tests change it.
var unprovenPatience = 10 * time.Second

// write sends the replies. It blocks while the client doesn't read; the janitor
// ends that (see limits in options.go). False means that the session has to end.
func (s *Session) write() bool {
	s.account()
	s.pushes.drain()
	n := len(s.out.Buf)
	if n == 0 {
		return true
	}
	if n > largeData || s.large.charged > 0 {
		s.large.charge(int64(n))
		defer s.large.charge(0)
		s.srv.largeSeen.Store(true)
	}
	if s.gone.Load() {
		s.out.Buf = s.out.Buf[:0]
		return true
	}
	if hard, _, _ := s.pushes.outputLimits(); hard > 0 && int64(n) > hard {
		s.srv.log.Warn("closing client", "client", s.addr, "reason", "output buffer limit", "bytes", n)
		s.counts.limited[overOutput].Add(1)
		return false
	}
	if s.auth.mustAuth() {
		s.conn.SetWriteDeadline(time.Now().Add(unprovenPatience))
		defer s.conn.SetWriteDeadline(time.Time{})
	}
	s.transmit(s.out.Buf)
	s.out.Buf = s.out.Buf[:0]
	if s.gone.Load() && s.auth.mustAuth() {
		return false // nothing of what it has sent would run
	}
	return !s.killed.Load()
}

// transmit writes to the connection. One goroutine at a time may call it: the
// session's, or that of its messages. False means that the client is gone.
func (s *Session) transmit(b []byte) bool {
	n := int64(len(b))
	s.pending.Store(n)
	s.srv.outputBytes.Add(n)
	s.writing.Store(time.Now().UnixNano())
	var err error
	if n > largeData {
		err = s.large.writeLarge(b)
	} else {
		_, err = s.conn.Write(b)
	}
	s.writing.Store(0)
	s.srv.outputBytes.Add(-n)
	s.pending.Store(0)
	s.sum.sent.Add(n)
	s.counts.output.Add(n)
	s.counts.writes.Add(1)
	if s.following.Load() {
		s.counts.toReplicas.Add(n)
	}
	if err != nil {
		s.gone.Store(true)
	}
	return err == nil
}

// account adds what has been processed to the server's counters.
func (s *Session) account() {
	if s.processed > 0 {
		s.counts.commands.Add(s.processed)
		s.processed = 0
	}
}

// Error writes an error reply and counts it in the server's statistics.
func (s *Session) Error(msg string) {
	s.errors++
	s.counts.countError(errorCode([]byte(msg)))
	s.Writer.Error(msg)
}

// setProto switches the protocol of everything written from now on.
func (s *Session) setProto(n int) {
	s.out.Proto, s.side.Proto = n, n
	s.pushes.speak(n)
}

// kill closes the connection from another goroutine.
func (s *Session) kill() {
	s.killed.Store(true)
	s.conn.Close()
}

// close ends the session; its goroutine calls it.
func (s *Session) close() {
	s.account()
	s.multi.unwatch()
	s.multi.dropTx()
	SetGuest(s, nil, false)
	s.pushes.leaveAll()
	s.conn.Close()
	s.pushes.endPushes()
	s.in.release()
	s.large.charge(0)
}

// End closes the connection after the running command, without a reply if it
// wrote none: SHUTDOWN.
func (s *Session) End() { s.ending = true }

// Before returns the name of the command that the client has sent in front of the running one, "" if there was none.
func (s *Session) Before() string {
	if s.before == nil {
		return ""
	}
	return s.before.Name
}
