package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/internal/nonblock"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/security"
)

// Server accepts clients. Its methods are safe for concurrent use.
type Server struct {
	// Fixed after construction.
	opts   Options
	log    hclog.Logger
	specs  specIndex
	others otherNodes
	users  *security.Users
	done   chan struct{} // closed when Close begins

	// changes is the context for commands that reconfigure the server, which may take minutes.
	// Close cancels it when its own context is done.
	changes    context.Context
	endChanges context.CancelFunc

	sessions    registry
	stats       counters
	pause       pause
	hold        hold
	renewals    renewals
	paused      atomic.Int64 // sessions that wait for a pause to end
	inputBytes  atomic.Int64 // capacity of all input buffers
	queuedBytes atomic.Int64 // capacity of all input queues
	evicting    sync.Mutex   // held by dropLargest
	memory      clientMemory
	replies     budget.Budget

	largeRequests, largeReplies budget.Budget
	largeSeen                   atomic.Bool // there has been a large request or reply
	// copying limits the concurrent reads with large replies, because writes wait for all of them.
	copying chan struct{}

	lastID      atomic.Int64
	hub         hub
	tracker     tracker
	monitors    monitors
	feeds       feeds
	handshakes  handshakes
	maintenance maintenance
	untidy      atomic.Bool // DEBUG PAUSE-CRON
	freezes     freezes
	recheck     chan struct{} // capacity 1: slots may have left this node
	closing     atomic.Bool
	closedAt    atomic.Pointer[time.Time] // when Close was first called
	blocked     atomic.Int64              // sessions that wait for a blocking command
	timed       atomic.Int64              // those of them that have a timeout
	wg          sync.WaitGroup            // listeners, sessions, the janitor

	mu        sync.Mutex
	listeners map[net.Listener]struct{} // guarded by mu; nil after Close
}

// New returns a server without listeners. Close must be called in the end.
func New(o Options) *Server {
	if o.Databases == 0 {
		if o.Databases = 16; o.Router.Cluster() {
			o.Databases = 1
		}
	}
	if o.Version == "" {
		o.Version = "7.0.15"
	}
	if o.Limits == nil {
		o.Limits = NewLimits()
	}
	if o.Logger == nil {
		o.Logger = hclog.NewNullLogger()
	}
	s := &Server{opts: o, log: o.Logger, specs: newSpecIndex(o.Table), others: otherNodes{o.Others}, done: make(chan struct{}),
		listeners: map[net.Listener]struct{}{}}
	if s.users = o.Users; s.users == nil {
		s.users = security.NewUsers(SecurityCommands(o.Table))
	}
	s.changes, s.endChanges = context.WithCancel(context.Background())
	s.memory.limits, s.memory.evict = o.Limits, s.evictClients
	s.replies.Limit = &o.Limits.ReplyBuffers
	s.replies.Overtaking, s.largeReplies.Overtaking = true, true // A slow reader holds its share for long.
	s.largeRequests.Limit, s.largeReplies.Limit = &o.Limits.LargeRequests, &o.Limits.LargeReplies
	s.recheck = make(chan struct{}, 1)
	s.copying = make(chan struct{}, 2)
	s.tracker.lookup, s.tracker.send = s.sessions.find, s.notifyElsewhere
	s.feeds.db = -1
	s.lastID.Store(o.FirstID)
	s.users.Log.NumberFrom(o.FirstID)
	s.wg.Add(1)
	go s.runJanitor()
	return s
}

// Users returns the users that sessions can be.
func (s *Server) Users() *security.Users { return s.users }

// Table returns the server's commands.
func (s *Server) Table() *Table { return s.opts.Table }

// Limits returns the limits, which may be changed.
func (s *Server) Limits() *Limits { return s.opts.Limits }

// Listen opens TCP listeners on all addresses ("host:port") and serves them in
// the background. If one can't be opened, none is. An address that begins with
// "-" may be missing on this machine.
func (s *Server) Listen(addrs ...string) ([]net.Addr, error) {
	var open []net.Listener
	var bound []net.Addr
	for _, a := range addrs {
		optional := len(a) > 0 && a[0] == '-'
		if optional {
			a = a[1:]
		}
		l, err := net.Listen("tcp", a)
		if err != nil {
			if optional {
				s.log.Info("optional address is not available", "addr", a, "reason", err)
				continue
			}
			for _, l := range open {
				l.Close()
			}
			return nil, fmt.Errorf("listen on %s: %w", a, err)
		}
		open = append(open, l)
		bound = append(bound, l.Addr())
	}
	for _, l := range open {
		s.start(l)
	}
	return bound, nil
}

// start serves a listener in a goroutine. Owned by Server; it stops when the
// listener closes, which Close does.
func (s *Server) start(l net.Listener) {
	s.wg.Add(1)
	go func() {
		defer s.wg.Done()
		if err := s.Serve(l); err != nil {
			s.log.Error("listener ended", "addr", l.Addr(), "reason", err)
		}
	}()
}

// Serve accepts clients from l until the server or l is closed. It returns nil
// after Close.
func (s *Server) Serve(l net.Listener) error {
	s.mu.Lock()
	if s.listeners == nil {
		s.mu.Unlock()
		return l.Close()
	}
	s.listeners[l] = struct{}{}
	s.mu.Unlock()
	if _, operator := l.(operatorListener); !operator {
		s.renewals.listeners.Add(1)
		defer s.renewals.listeners.Add(-1)
	}
	backoff := retry.Backoff{Min: 5 * time.Millisecond, Max: time.Second}
	for {
		conn, err := l.Accept()
		if err == nil {
			backoff.Reset()
			s.accept(conn)
			continue
		}
		if s.closing.Load() {
			return nil
		}
		if errors.Is(err, net.ErrClosed) {
			s.mu.Lock()
			delete(s.listeners, l)
			s.mu.Unlock()
			return err
		}
		// Out of descriptors, or the client is gone already: neither is a reason
		// to stop accepting.
		delay := backoff.Next()
		s.log.Warn("accept failed", "reason", err, "retry", delay)
		if !retry.SleepOrStop(context.Background(), s.done, delay) {
			return nil
		}
	}
}

// accept starts a session on conn, or refuses it.
func (s *Server) accept(conn net.Conn) {
	own, operator := conn.(operatorConn)
	if operator {
		conn = own.Conn
	} else {
		s.stats.connections.Add(1)
	}
	if tcp, ok := socketOf(conn).(keepsAlive); ok {
		if secs := s.opts.Limits.TCPKeepAlive.Load(); secs > 0 {
			every := time.Duration(secs) * time.Second
			tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: every, Interval: max(every/3, time.Second), Count: 3})
		} else {
			tcp.SetKeepAlive(false)
		}
	}
	if !operator && socketOf(conn) == conn && s.protects(conn) { // with TLS greet refuses it later
		s.refuse(conn, denied)
		return
	}
	if !operator && !s.admitsClient() {
		s.refuse(conn, "-OOM the process has no memory left for another client\r\n")
		return
	}
	// The lock orders this against Close: a session is either refused here or
	// seen there.
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.listeners == nil {
		conn.Close()
		return
	}
	c := newSession(s, nonblock.Together(conn), s.lastID.Add(1))
	if operator {
		c.beOperator()
	}
	if !s.sessions.add(c, s.opts.Limits.MaxClients.Load(), descriptors.ForClient(c.fd)) {
		s.refuse(conn, "-"+errMaxClients+"\r\n")
		return
	}
	s.wg.Add(1)
	// Owned by Server, as are the goroutines that resume a parked session. It stops when the
	// connection closes; Close closes it and waits.
	go func() {
		if s.greet(c) {
			c.attend()
		} else {
			c.leave()
		}
	}()
}

// attend serves the session until it ends or is parked. A parked session has no goroutine.
func (s *Session) attend() {
	for s.serve() {
		if nonblock.Park(s.conn, s.attend) {
			return
		}
	}
	s.close()
	s.leave()
}

func (s *Session) leave() {
	s.srv.maintenance.forget(s)
	s.srv.sessions.remove(s)
	s.srv.wg.Done()
}

// refuse sends the reason and closes the connection. A client that does not read must not delay the
// listener, and a new socket accepts a short reply without blocking.
func (s *Server) refuse(conn net.Conn, reply string) {
	s.stats.rejected.Add(1)
	conn.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
	if _, err := conn.Write([]byte(reply)); err != nil {
		s.log.Debug("refused client is gone", "reason", err)
	}
	conn.Close()
}

func loopback(a net.Addr) bool {
	tcp, ok := a.(*net.TCPAddr)
	return !ok || tcp.IP.IsLoopback()
}

// Quiet waits until no client has sent a command for pause, or ctx ends: the
// time that clients need to follow their redirects to another node.
func (s *Server) Quiet(ctx context.Context, pause time.Duration) {
	for before := s.stats.commands.Load(); ; {
		if !retry.Sleep(ctx, pause) {
			return
		}
		now := s.stats.commands.Load()
		if now == before {
			return
		}
		before = now
	}
}

// Close stops accepting clients, and closes each connection after its last reply (drain.go). Sessions
// that remain when ctx is done are killed. Close returns when all of the server's goroutines have
// ended, so a shard must answer every batch, at the latest with an error when it is closed itself.
func (s *Server) Close(ctx context.Context) error {
	s.mu.Lock()
	first := s.listeners != nil
	s.closedAt.CompareAndSwap(nil, new(time.Now()))
	s.closing.Store(true) // before the listeners close, so that Serve knows why
	for l := range s.listeners {
		l.Close()
	}
	s.listeners = nil
	s.mu.Unlock()
	if first {
		close(s.done)
	}
	for _, c := range s.sessions.all() {
		c.conn.SetReadDeadline(time.Unix(1, 0)) // wakes those that wait for input
	}
	ended := make(chan struct{})
	go func() { // Owned by this call. Stops when all others have, reports on ended.
		s.wg.Wait()
		close(ended)
	}()
	select {
	case <-ended:
		s.endChanges()
		return nil
	case <-ctx.Done():
	}
	s.endChanges()
	for _, c := range s.sessions.all() {
		c.kill()
	}
	<-ended
	return ctx.Err()
}
