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
	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/store/fault"
)

// flushAt is the size in bytes at which replies are written.
const flushAt = 64 << 10

// keepOutput returns the size above which a reply buffer is released after the write.
func keepOutput() int { return knob.KeptOutput.Of(64 << 10) }

// Session is one client connection. Its goroutine owns all fields that are not marked otherwise.
// The running command writes its reply to the embedded Writer.
type Session struct {
	*resp.Writer

	// Fixed after construction.
	srv         *Server
	counts      *counters // the server's, or private ones for an operator
	conn        net.Conn
	id          int64
	fd          int
	addr, laddr string
	created     time.Time

	// The parts. initParts shows what each one depends on.
	in     input
	ahead  readAhead
	auth   identity
	batch  batch
	large  largeReplies
	buffer replyBuffer
	pushes pushWriter
	report reporter
	others otherNodes

	// Modes that the client has chosen.
	settings
	redirects  bool      // CLIENT CAPA REDIRECT; survives RESET, as it describes the client program
	skipNext   bool      // CLIENT REPLY SKIP
	replyOff   bool      // CLIENT REPLY OFF
	monitoring bool      // MONITOR
	tracking   *tracking // CLIENT TRACKING; nil if it is off
	feed       *feed     // nil unless the client is an external replica
	rdb        rdbWish   // what SYNC should send
	guest      io.Closer // see SetGuest; may be nil

	// The commands being processed.
	out      resp.Writer   // replies of the current round
	attached attachment    // a string that belongs in out
	vector   *vector       // used by transmitParts; nil until it is first needed
	last     *command.Spec // the running or most recent command
	before   *command.Spec // the command before last
	admitted admissionCache
	role     Role          // the server's role when the running command arrived
	used     time.Time     // when the last batch was sent or the last round ended
	wrote    written       // for WAIT
	flushed  bool          // a batch has run FLUSHALL
	delays   time.Duration // by which DEBUG SLEEP in scripts delays the reply
	counting *fsm.Nested   // cached observer for scripts whose commands are only counted
	onceHead onceHead      // parameters of the last ONCE
	onceWord []byte        // onceHead, encoded
	ending   bool          // close the connection once the replies are written
	relayed  net.Conn      // if not nil, an ending session is relayed to the node at its other end

	// MULTI and WATCH.
	tx        transaction
	watch     watching
	executing bool // EXEC is running a connection command
	ran       int  // length of the transaction that EXEC is running, or 0

	// Statistics.
	processed int64 // commands not yet added to counts
	errors    int64 // error replies that the session itself has written
	sum       sums

	// Shared with other goroutines.
	quiet      atomic.Bool              // the janitor found it idle, and no input came since
	killed     atomic.Bool              // close as soon as possible
	retired    atomic.Bool              // close after the running command; see Retire
	gone       atomic.Bool              // the client accepts no replies; its writes still run
	tracks     atomic.Bool              // CLIENT TRACKING is on
	following  atomic.Bool              // it receives the replication stream
	regionLink atomic.Bool              // it has authenticated as a guest
	sentUnit   atomic.Int64             // when the last batch was sent, in Unix ns
	writing    atomic.Int64             // when the current write began, in Unix ns, or 0
	pending    atomic.Int64             // bytes that the current write has yet to send
	txBytes    atomic.Int64             // copy of tx.bytes
	blocked    atomic.Pointer[blockage] // what the session is waiting for
	subs       subscriptions

	mu      sync.Mutex
	info    info    // guarded by mu
	library library // guarded by mu
}

// settings are the connection settings that RESET restores.
type settings struct {
	db       int
	name     string
	readonly bool
	asking   bool
	noEvict  bool
	noTouch  bool

	operatorTerm uint64 // CLIENT OPERATOR-TERM; 0 if not set
}

func newSession(srv *Server, conn net.Conn, id int64) *Session {
	s := &Session{srv: srv, counts: &srv.stats, conn: conn, id: id, created: time.Now(), fd: descriptor(conn),
		addr: address(conn.RemoteAddr(), conn.LocalAddr()), laddr: address(conn.LocalAddr(), conn.LocalAddr())}
	s.initParts()
	s.out.Proto, s.batch.side.Proto = 2, 2
	s.out.TLS, s.out.Room, s.out.Enlarge = s.TLS(), headroom.Fits, s.buffer.grow
	s.Writer = &s.out
	s.batch.unit = s.newUnit(&s.out)
	s.batch.unit.Abandoned, s.batch.unit.Order = s.abandoned, fsm.StopOnWants
	s.batch.unit.Flushed, s.batch.unit.Budget = &s.flushed, &s.batch.budget
	s.tx.slot = -1
	s.batch.perOp = firstPerOp()
	s.used = s.created
	s.auth.beDefault()
	s.publish(true)
	return s
}

// initParts gives each part of the session its dependencies.
func (s *Session) initParts() {
	srv := s.srv
	s.in.total, s.in.largeSeen = &srv.inputBytes, &srv.largeSeen
	s.in.queue.total, s.ahead.ended = &srv.queuedBytes, make(chan struct{})
	s.in.share.Budget, s.in.share.stopping = &srv.largeRequests, s.stopping
	s.large.replies.Budget, s.large.replies.stopping = &srv.largeReplies, s.stopping
	s.buffer.meter = srv.replies.NewMeter(budget.Final)
	s.out.Meter = s.buffer.meter
	s.auth = identity{users: srv.users}
	s.pushes = pushWriter{client: s, pending: &s.pending, lowMemory: headroom.Low}
	s.report = reporter{observer: srv.opts.Observer, counts: s.counts, specs: &srv.specs}
	s.others = srv.others
}

// ID returns the connection's number, as CLIENT ID does.
func (s *Session) ID() int64 { return s.id }

// DB returns the selected database.
func (s *Session) DB() int { return s.db }

// Addr returns the client's address as CLIENT LIST prints it.
func (s *Session) Addr() string { return s.addr }

// Router returns the server's router, adapted to this session's client.
func (s *Session) Router() Router { return s.router() }

// Server returns the server the session belongs to.
func (s *Session) Server() *Server { return s.srv }

// serve runs the session until the connection ends or has been idle for a while. An idle session
// stays open, and serve must be called again. Otherwise the caller closes the session.
//
// Each read and write yields to other sessions that are ready (nonblock.Together). A client that is
// answered less often than the others goes to sleep in between, and waking it costs more than the
// rest of a read. After a reply, the next commands have usually arrived, so the poller is not
// needed.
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

// inputLimit returns the size limit of the input buffer.
func (s *Session) inputLimit() int64 {
	if s.auth.mustAuth() {
		return s.srv.opts.Limits.UnauthenticatedQ.Load()
	}
	return s.srv.opts.Limits.QueryBuffer.Load() - s.tx.bytes
}

// fill adds input to the buffer. Without wait, it takes only what has already arrived.
func (s *Session) fill(wait bool) (int, error) {
	counted := s.in.queue.size > 0
	n, err := s.in.fill(s.conn, wait, s.inputLimit(), s.srv.opts.Limits.TotalInput.Load())
	if !counted {
		s.countInput(n)
	}
	return n, err
}

// countInput adds a read of n bytes from the connection to the statistics.
func (s *Session) countInput(n int) {
	if n > 0 {
		s.sum.received += int64(n)
		s.counts.input.Add(int64(n))
		s.counts.reads.Add(1)
	}
}

// read waits for input. If none came, the connection has ended or is idle.
func (s *Session) read() (came, idle bool) {
	for {
		gone := s.gone.Load()
		n, err := s.fill(!gone)
		if n > 0 {
			if s.quiet.Load() {
				s.quiet.Store(false)
			}
			return true, false
		}
		switch {
		case s.killed.Load(), gone && err == nil:
			return false, false
		case errors.Is(err, os.ErrDeadlineExceeded):
			// Another goroutine has interrupted the read, such as the janitor for an idle
			// connection.
			s.in.shrink()
			s.batch.unit.Ops, s.out.Buf, s.batch.side.Buf = nil, nil, nil
			s.conn.SetReadDeadline(time.Time{})
			s.pushes.rest()
			if s.srv.closing.Load() || s.retired.Load() {
				return false, false
			}
			if s.publish(true); s.quiet.Load() && len(s.in.buf) == 0 {
				return false, true
			}
		case errors.Is(err, errNoTurn): // the session or the server is closing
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

// more reads input that has arrived during the round, without blocking. If a client sends commands
// and closes without reading, its kernel discards the unsent data as soon as a reply arrives.
// Reading on also gives pipelining clients their replies in fewer writes.
func (s *Session) more(left *int) bool {
	if !s.in.much || *left <= 0 {
		return false
	}
	s.flush() // the batch's arguments point into the input buffer
	if n := len(s.out.Buf); n == 0 || n >= knob.FlushAt.Of(flushAt) {
		return false
	}
	s.in.hurry = true
	n, err := s.fill(false)
	s.in.hurry = false
	*left -= n
	s.pushes.precede(&s.out)
	return n > 0 && err == nil
}

// round runs all complete commands that have arrived and writes their replies.
func (s *Session) round() bool {
	s.pushes.begin()
	s.pushes.precede(&s.out)
	s.sendAway()
	s.admitted.forget()
	left := knob.RunOn.Of(runOn)
	lim := frameLimits{maxBulk: s.srv.opts.Limits.ProtoMaxBulkLen.Load(), unauth: s.auth.mustAuth()}
	for !s.ending {
		args, more, problem := s.in.next(lim)
		if problem != "" {
			s.flush()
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
		if len(s.out.Buf) >= knob.FlushAt.Of(flushAt) && !s.write() {
			return false
		}
		if s.srv.closing.Load() || s.retired.Load() {
			s.ending = true
		}
		lim.unauth = s.auth.mustAuth()
	}
	ok := s.finishRound()
	s.used = time.Now()
	s.publish(true)
	s.pushes.rest()
	return ok
}

// unprovenPatience is how long a client that hasn't authenticated may leave a reply unread. Tests
// change it.
var unprovenPatience = 10 * time.Second

// write sends the replies, and returns false if the session must end. It blocks while the client
// does not read, until the janitor enforces the limits in options.go. Input is queued meanwhile.
func (s *Session) write() bool {
	s.account()
	if s.large.charged > 0 { // However short the replies are, others may be waiting for the share.
		s.large.replies.await()
		defer s.large.replies.rested()
	}
	s.drainPushes()
	defer s.buffer.recycle(&s.out)
	s.chargeReplies(budget.Final) // Not all replies come from a batch.
	n := len(s.out.Buf) + len(s.attached.value)
	if n == 0 {
		return true
	}
	if n > largeData() || s.large.charged > 0 {
		s.large.charge(int64(n))
		defer s.large.charge(0)
		s.srv.largeSeen.Store(true)
	}
	if s.gone.Load() {
		return true
	}
	if hard, _, _ := s.outputLimits(); hard > 0 && int64(n) > hard {
		s.srv.log.Warn("closing client", "client", s.addr, "reason", "output buffer limit", "bytes", n)
		s.counts.limited[overOutput].Add(1)
		return false
	}
	if s.auth.mustAuth() {
		s.conn.SetWriteDeadline(time.Now().Add(unprovenPatience))
		defer s.conn.SetWriteDeadline(time.Time{})
	}
	s.allowReadAhead(n)
	s.transmitParts(s.out.Buf[:s.attached.at], s.attached.value, s.out.Buf[s.attached.at:])
	s.stopReadAhead()
	if s.gone.Load() && s.auth.mustAuth() {
		return false // none of its remaining commands would run
	}
	return !s.killed.Load()
}

// transmit writes to the connection, and returns false if the client is gone. Only one goroutine
// may call it at a time: the session's, or the one that sends its push messages.
func (s *Session) transmit(b []byte) bool { return s.transmitParts(nil, nil, b) }

// transmitParts is transmit for the concatenation of three buffers.
func (s *Session) transmitParts(head, value, tail []byte) bool {
	n := int64(len(head) + len(value) + len(tail))
	s.pending.Store(n)
	s.srv.outputBytes.Add(n)
	s.writing.Store(time.Now().UnixNano())
	// Count first. A client that has its reply may reset or read the statistics on another connection.
	s.counts.output.Add(n)
	s.counts.writes.Add(1)
	if s.following.Load() {
		s.counts.toReplicas.Add(n)
	}
	var err error
	if n <= int64(largeData()) && n == int64(len(tail)) {
		_, err = s.conn.Write(tail)
	} else {
		err = s.writeVector(head, value, tail)
	}
	s.writing.Store(0)
	s.srv.outputBytes.Add(-n)
	s.pending.Store(0)
	s.sum.sent.Add(n)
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
	s.out.Proto, s.batch.side.Proto = n, n
	s.pushes.speak(n)
}

// kill closes the connection from another goroutine.
func (s *Session) kill() {
	s.killed.Store(true)
	s.conn.Close()
}

// interrupt makes the session's read return, from any goroutine.
func (s *Session) interrupt() { s.conn.SetReadDeadline(time.Unix(1, 0)) }

// evict closes the connection because the client has exceeded a limit. It is safe for concurrent
// use.
func (s *Session) evict(of limit, reason string) {
	s.srv.log.Warn("closing client", "client", s.addr, "reason", reason)
	s.srv.stats.limited[of].Add(1)
	s.kill()
}

// stopping reports whether the session was killed or the server is closing. It is safe for
// concurrent use.
func (s *Session) stopping() bool { return s.killed.Load() || s.srv.closing.Load() }

// outputLimits returns client-output-buffer-limit for the session's class. Exceeding hard closes
// the session immediately, and exceeding soft closes it after patience. Zero means no limit.
func (s *Session) outputLimits() (hard, soft int64, patience time.Duration) {
	l := s.srv.opts.Limits
	if s.auth.operator {
		return operatorMessages(s.subs.any()), 0, 0
	}
	if s.following.Load() {
		return l.ReplicaHard.Load(), l.ReplicaSoft.Load(), time.Duration(l.ReplicaSoftSecs.Load()) * time.Second
	}
	if s.subs.any() {
		return l.PubSubHard.Load(), l.PubSubSoft.Load(), time.Duration(l.PubSubSoftSecs.Load()) * time.Second
	}
	return l.OutputHard.Load(), l.OutputSoft.Load(), time.Duration(l.OutputSoftSecs.Load()) * time.Second
}

// leaveAll unregisters the session from all sources of push messages.
func (s *Session) leaveAll() {
	s.srv.hub.leave(s)
	s.stopTracking()
	s.stopMonitoring()
	s.stopFollowing()
}

// pushReply writes a reply that is a push message in RESP3. CLIENT REPLY OFF does not suppress it.
func (s *Session) pushReply(write func(w *resp.Writer)) {
	muted := s.Writer.Discard
	s.Writer.Discard = false
	write(s.Writer)
	s.Writer.Discard = muted
}

// close ends the session; its goroutine calls it.
func (s *Session) close() {
	s.account()
	s.watch.clear()
	s.dropTx()
	s.SetGuest(nil, false)
	s.leaveAll()
	s.conn.Close()
	s.pushes.endPushes()
	s.stopReadAhead() // A panic may have ended a write.
	s.in.release()
	s.attached.release()
	s.buffer.meter.Close()
	s.large.charge(0)
}

// End closes the connection after the running command, even if that wrote no reply, as for
// SHUTDOWN.
func (s *Session) End() { s.ending = true }

// Before returns the name of the client's previous command, or "" if there was none.
func (s *Session) Before() string {
	if s.before == nil {
		return ""
	}
	return s.before.Name
}
