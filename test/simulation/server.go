package simulation

import (
	"bytes"
	"context"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/server"
	"github.com/quorate/quorate/test/bubble"
	"github.com/quorate/quorate/transport/peer/simnet"
)

// Server is one run of a server's process on a simulated host. It implements simulated.Host,
// with a healthy disk. It is safe for concurrent use.
type Server struct {
	bubble.Host
	dir  string
	ctx  context.Context
	stop context.CancelFunc
	node atomic.Pointer[node.Node]
	slow *string // See SlowEntries. It may be nil.

	mu      sync.Mutex
	dead    atomic.Bool // Set under mu.
	sockets []io.Closer // All that the server has opened, including those that it has closed.
}

// NewServer returns a server that keeps its files in dir. It does not run yet.
func NewServer(host *simnet.Host, dir string) *Server {
	ctx, stop := context.WithCancel(context.Background())
	return &Server{Host: bubble.Host{Host: host}, dir: dir, ctx: ctx, stop: stop, slow: slowText.Load()}
}

var slowText atomic.Pointer[string]

// SlowEntries makes the servers that start from now on take a second to apply each log entry that contains
// text. A few such entries stand for a long log, whose replay would take no simulated time.
func SlowEntries(text string) { slowText.Store(&text) }

// Applied implements simulated.Host.
func (s *Server) Applied(_ uint32, _, _ uint64, data []byte) {
	if s.slow != nil && bytes.Contains(data, []byte(*s.slow)) {
		time.Sleep(time.Second)
	}
}

// Prepare returns the server's main function for a command line. The server uses machine, which
// must embed s.
func (s *Server) Prepare(machine simulated.Host, args []string) (run func() error, err error) {
	simulated.Register(s.dir, machine)
	in, err := config.ParseArgs(slices.Concat(args, []string{"--dir", s.dir}))
	if err != nil {
		return nil, err
	}
	return func() error { return server.Run(s.ctx, s.stop, in, nil) }, os.MkdirAll(s.dir, 0o700)
}

// Dir returns the server's directory.
func (s *Server) Dir() string { return s.dir }

// Node returns the server's node, or nil if it has not started yet or is dead.
func (s *Server) Node() *node.Node {
	if s.Dead() {
		return nil
	}
	return s.node.Load()
}

// Stop starts an orderly shutdown, as SIGTERM does.
func (s *Server) Stop() { s.stop() }

// Kill ends the server as SIGKILL does. Its goroutines cannot be stopped at once, so its files are
// copied to the directory next, and it shuts down without a network. Only one goroutine may call
// Kill at a time, on any server.
func (s *Server) Kill(next string) error {
	synctest.Wait() // Now nothing writes to the files.
	err := copyFiles(next, s.dir)
	s.Disconnect()
	s.stop()
	return err
}

// Disconnect closes the server's sockets, and keeps it from opening more.
func (s *Server) Disconnect() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dead.Store(true)
	for _, socket := range s.sockets {
		_ = socket.Close() // It fails only if the server has closed the socket itself.
	}
	s.sockets = nil
}

// Dead reports whether the server has been disconnected.
func (s *Server) Dead() bool { return s.dead.Load() }

// own records a socket that has just been opened, or closes it if the server is dead.
func (s *Server) own(socket io.Closer, err error) error {
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Dead() {
		_ = socket.Close() // Nothing was sent.
		return syscall.ENETDOWN
	}
	s.sockets = append(s.sockets, socket)
	return nil
}

// Listen implements simulated.Host.
func (s *Server) Listen(addr string) (net.Listener, error) {
	l, err := s.Host.Listen(addr)
	if err := s.own(l, err); err != nil {
		return nil, err
	}
	return listener{l, s}, nil
}

// Dial implements simulated.Host.
func (s *Server) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := s.Host.Dial(ctx, addr)
	if err := s.own(c, err); err != nil {
		return nil, err
	}
	return c, nil
}

// Started implements simulated.Host.
func (s *Server) Started(n any) { s.node.Store(n.(*node.Node)) }

// listener records the connections that a server accepts.
type listener struct {
	net.Listener
	s *Server
}

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err := l.s.own(c, err); err != nil {
		return nil, err
	}
	return c, nil
}
