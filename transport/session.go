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
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/store/fault"
)

// Session is one client connection. Its goroutine owns all fields that are not marked otherwise.
// The running command writes its reply to the embedded Writer.
type Session struct {
	*resp.Writer
	connection

	// Fixed after construction.
	srv     *Server
	id      int64
	fd      int
	laddr   string
	created time.Time
	probe   *probe // nil unless the session only checks admission; see renewals.go

	// The parts. initParts shows what each one depends on.
	in     input
	out    output
	tx     transactions
	subs   subscriptions
	auth   identity
	batch  batch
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

	prefixes stateAccount // of CLIENT TRACKING

	// The commands being processed.
	last     *command.Spec // the running or most recent command
	before   *command.Spec // the command before last
	admitted admissionCache
	pipeline pipeline
	role     Role          // the server's role when the running command arrived
	used     time.Time     // when the last batch was sent or the last round ended
	wrote    written       // for WAIT
	waitTime time.Duration // total time spent blocked
	flushed  bool          // a batch has run FLUSHALL
	delays   time.Duration // by which DEBUG SLEEP in scripts delays the reply
	counting *fsm.Nested   // cached observer for scripts whose commands are only counted
	onceHead onceHead      // parameters of the last ONCE
	onceWord []byte        // onceHead, encoded
	ending   bool          // close the connection once the replies are written
	relayed  net.Conn      // if not nil, an ending session is relayed to the node at its other end

	// Statistics.
	processed int64 // commands not yet added to counts
	errors    int64 // error replies that the session itself has written
	commands  int64 // since the session began

	// Shared with other goroutines.
	quiet       atomic.Bool              // the janitor found it idle, and no input came since
	retired     atomic.Bool              // close after the commands that have arrived; see Retire
	tracks      atomic.Bool              // CLIENT TRACKING is on
	regionLink  atomic.Bool              // it has authenticated as a guest
	writing     atomic.Bool              // see beginWrite
	hurried     atomic.Int64             // when FinishWrites found it writing, in monotonic ns, or 0
	sawPrimary  bool                     // the server was a primary at one of its commands
	closesAt    time.Time                // when it began to close; see limitDrain
	lastDeposed int64                    // WriteGate.Deposed when it began to write
	lateChecked int64                    // see mayBeLate
	sentUnit    atomic.Int64             // when the last batch was sent, in monotonic ns
	blocked     atomic.Pointer[blockage] // what the session is waiting for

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
	s := &Session{srv: srv, id: id, created: time.Now(), fd: descriptor(conn), laddr: address(conn.LocalAddr(), conn.LocalAddr()),
		connection: connection{conn: conn, addr: address(conn.RemoteAddr(), conn.LocalAddr()), counts: &srv.stats}}
	s.initParts()
	s.batch.side.Proto = 2
	s.out.TLS, s.out.Room, s.out.Enlarge = s.TLS(), headroom.Fits, s.out.buffer.grow
	s.Writer = &s.out.Writer
	s.batch.unit = s.newUnit(&s.out.Writer)
	s.batch.unit.Abandoned, s.batch.unit.Order = s.abandoned, fsm.StopOnWants
	s.batch.unit.Flushed, s.batch.unit.Budget = &s.flushed, &s.batch.budget
	s.batch.perOp = firstPerOp()
	s.used = s.created
	s.auth.beDefault()
	s.publish(true)
	return s
}

// initParts gives each part of the session its dependencies.
func (s *Session) initParts() {
	srv := s.srv
	s.log, s.closing = srv.log, &srv.closing
	s.in.inputSource = inputSource{client: &s.connection, limit: s.inputLimit, totalLimit: &srv.opts.Limits.TotalInput,
		queueGrown: srv.limitQueuedInput, grew: srv.memory.grew, lastWrite: &s.out.queue.writing}
	s.in.total, s.in.largeSeen = &srv.inputBytes, &srv.largeSeen
	s.in.queue.total, s.in.ahead.ended = &srv.queuedBytes, make(chan struct{})
	s.in.share.Budget, s.in.share.stopping = &srv.largeRequests, s.stopping
	s.out.init(&s.connection, outputMemory{&srv.replies, &srv.largeReplies, &srv.largeSeen}, s.outputLimit)
	s.out.queue.grew = srv.memory.grew
	s.tx.init(&srv.memory, srv.opts.Databases)
	s.subs.hub, s.subs.out, s.subs.memory.all, s.prefixes.all = &srv.hub, &s.out.queue, &srv.memory, &srv.memory
	s.auth = identity{users: srv.users}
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
	defer s.endWrite()
	s.out.queue.rest()
	for !s.ending && !s.killed.Load() {
		if came, idle := s.read(); !came {
			return idle
		}
		if !s.round() {
			return false
		}
	}
	if s.endWrite(); s.relayed != nil {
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

// read waits for input. If none came, the connection has ended or is idle.
func (s *Session) read() (came, idle bool) {
	for {
		came := s.pipeline.received || s.awaitPart()
		s.pipeline.received = false
		if s.keepWriting(); came {
			return true, false
		}
		wait := !s.gone.Load()
		if s.closes() { // See drain.go.
			var deadline time.Time
			if wait = !s.limitDrain() && wait && s.in.start < len(s.in.buf); wait {
				deadline = s.closesAt.Add(cutoffAfter)
			}
			s.conn.SetReadDeadline(deadline)
		}
		s.in.small = s.auth.mustAuth()
		n, err := s.in.receive(wait)
		if n > 0 {
			s.notePause(n)
			if s.beginPart(n); s.pipeline.wrote.IsZero() {
				s.endWrite()
			}
			if s.quiet.Load() {
				s.quiet.Store(false)
			}
			return true, false
		}
		switch {
		case s.killed.Load(), !wait && err == nil:
			return false, false
		case errors.Is(err, os.ErrDeadlineExceeded):
			// Another goroutine has interrupted the read, such as the janitor for an idle
			// connection.
			s.notePause(0)
			s.in.shrink()
			s.batch.unit.Ops, s.out.Buf, s.batch.side.Buf = nil, nil, nil
			s.conn.SetReadDeadline(time.Time{})
			if s.publish(true); s.quiet.Load() && len(s.in.buf) == 0 && !s.closes() {
				return false, true
			}
		case errors.Is(err, errNoTurn): // the session or the server is closing
			return false, false
		case errors.Is(err, errInputMemory):
			s.in.skipCommand()
		case errors.Is(err, errInputLimit), errors.Is(err, errTotalInput):
			s.evict(overInput, err.Error())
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
	if s.out.unwritten() == 0 || s.out.due() {
		return false
	}
	came := s.in.receiveMore(left)
	s.out.placeMessages()
	return came
}

// round runs all complete commands that have arrived and writes their replies.
func (s *Session) round() bool {
	s.out.queue.begin()
	s.out.placeMessages()
	s.sendAway()
	s.admitted.forget()
	left := knob.RunOn.Of(runOn)
	lim := frameLimits{maxBulk: s.srv.opts.Limits.ProtoMaxBulkLen.Load(), unauth: s.auth.mustAuth()}
	for !s.ending {
		args, more, problem, ok := s.parse(lim)
		if !ok {
			return false
		}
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
		if s.out.due() && !s.write() {
			return false
		}
		if s.closes() {
			s.limitDrain()
		}
		if lim.unauth = s.auth.mustAuth(); s.in.small && !lim.unauth {
			s.in.small, s.in.much = false, s.in.full // The rest of the login's pipeline is read at once.
		}
	}
	ok := s.finishRound()
	s.used = time.Now()
	s.publish(true)
	s.out.queue.rest()
	return ok
}

// unprovenPatience is how long a client that hasn't authenticated may leave a reply unread. Tests
// change it.
var unprovenPatience = 10 * time.Second

// write sends the replies, and returns false if the session must end. Input is queued while a
// client that has logged in does not read.
func (s *Session) write() bool {
	s.account()
	if s.auth.mustAuth() {
		s.conn.SetWriteDeadline(time.Now().Add(unprovenPatience))
		defer s.conn.SetWriteDeadline(time.Time{})
	} else {
		s.in.allowReadAhead(s.out.unwritten())
	}
	s.out.write()
	s.in.stopReadAhead()
	if s.gone.Load() && s.auth.mustAuth() {
		return false // none of its remaining commands would run
	}
	return !s.killed.Load()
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
	s.out.queue.setProto(n)
}

// outputLimit returns client-output-buffer-limit for the session's class. It is safe for concurrent use.
func (s *Session) outputLimit() outputLimit {
	of := func(hard, soft, seconds *atomic.Int64) outputLimit {
		return outputLimit{hard.Load(), soft.Load(), time.Duration(seconds.Load()) * time.Second}
	}
	switch l := s.srv.opts.Limits; {
	case s.auth.operator:
		return outputLimit{hard: operatorMessages(s.subs.any())}
	case s.following.Load():
		return of(&l.ReplicaHard, &l.ReplicaSoft, &l.ReplicaSoftSecs)
	case s.subs.any():
		return of(&l.PubSubHard, &l.PubSubSoft, &l.PubSubSoftSecs)
	default:
		return of(&l.OutputHard, &l.OutputSoft, &l.OutputSoftSecs)
	}
}

// leaveAll unregisters the session from all sources of push messages.
func (s *Session) leaveAll() {
	s.subs.clear()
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
	s.tx.discard()
	s.SetGuest(nil, false)
	if s.leaveAll(); s.closes() || s.pipeline.refusing() {
		s.linger()
	}
	s.conn.Close()
	s.out.close()
	s.in.release()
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
