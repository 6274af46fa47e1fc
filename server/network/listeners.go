package network

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/transport"
)

// Listeners are where clients connect. They are opened before there is anybody to
// serve them, and the TCP ones can move while the server runs.
type Listeners struct {
	log             hclog.Logger
	host            simulated.Host // nil on a real machine
	local, operator net.Listener   // those of unixsocket and quorate-operator-socket, nil if there are none

	mu    sync.Mutex
	tcp   map[place]net.Listener
	serve func(place, net.Listener) // nil until there is a server

	tls    func() *transport.TLS           // what clients of tls-port meet
	either func() (*transport.TLS, string) // and those of port
}

// place is where clients connect: an address as clientAddrs names it, with TLS or without.
type place struct {
	addr string
	tls  bool
}

// places returns where clients connect by port, tls-port and bind.
func places(s *config.Settings) (all []place) {
	for _, a := range clientAddrs(s) {
		all = append(all, place{a, false})
	}
	secure := *s
	secure.Port = s.TLS.Port
	for _, a := range clientAddrs(&secure) {
		all = append(all, place{a, true})
	}
	return all
}

// OpenListeners opens all addresses and the Unix sockets, or nothing. secure says what clients meet there.
func OpenListeners(s *config.Settings, secure *TLS, log hclog.Logger) (*Listeners, error) {
	l := &Listeners{log: log, host: simulated.At(s.DataPath()), tls: secure.ToClients, either: secure.ToPort, tcp: map[place]net.Listener{}}
	if _, err := l.add(places(s)); err != nil {
		return nil, err
	}
	if s.UnixSocket != "" {
		unix, err := listenUnix(s.Path(s.UnixSocket), uint32(s.UnixSocketPerm), s.UnixSocketGroup)
		if err != nil {
			l.Close()
			return nil, fmt.Errorf("listen for clients on the unixsocket %s: %w", s.Path(s.UnixSocket), err)
		}
		l.local = unix
	}
	if s.OperatorSocket != "" {
		unix, err := listenUnix(s.Path(s.OperatorSocket), operatorMode, "")
		if err != nil {
			l.Close()
			return nil, fmt.Errorf("listen for the operator on the quorate-operator-socket %s: %w", s.Path(s.OperatorSocket), err)
		}
		l.operator = transport.ListenOperator(unix)
	}
	return l, nil
}

// operatorMode are the permissions of the operator's socket: they are all that keeps others out.
const operatorMode = 0o600

// add opens the addresses that aren't open yet, all or none; a missing one that
// may be missing counts as open.
func (l *Listeners) add(wanted []place) (added []place, err error) {
	for _, a := range wanted {
		if l.tcp[a] != nil {
			continue
		}
		addr := strings.TrimPrefix(a.addr, "-")
		opened, err := listenOn(l.host, addr)
		switch {
		case err == nil:
			l.tcp[a] = opened
			added = append(added, a)
		case a.addr[0] != '-':
			l.drop(added)
			return nil, fmt.Errorf("listen for clients on %s: %w", a.addr, err)
		}
	}
	return added, nil
}

// listenOn opens a TCP port on a simulated host, or on the real machine if host is nil.
func listenOn(host simulated.Host, addr string) (net.Listener, error) {
	if host != nil {
		return host.Listen(addr)
	}
	return net.Listen(networkOf(addr), addr)
}

func (l *Listeners) drop(leaving []place) {
	for _, a := range leaving {
		if err := l.tcp[a].Close(); err != nil {
			l.log.Warn("closing a listener failed", "addr", a.addr, "reason", err)
		}
		delete(l.tcp, a)
	}
}

// Close closes all: for when nobody has begun to serve them.
func (l *Listeners) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for a := range l.tcp {
		l.drop([]place{a})
	}
	for _, unix := range []net.Listener{l.local, l.operator} {
		if unix != nil {
			_ = unix.Close() // nobody has used it
		}
	}
}

// Begin has the server serve the listeners, those of later moves too, but for the operator's. wg counts the
// goroutines, which end when the server closes or the listener does.
func (l *Listeners) Begin(clients *transport.Server, wg *sync.WaitGroup) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.serve = func(at place, one net.Listener) {
		switch {
		case at.tls:
			one = transport.ListenTLS(one, l.tls)
		case at != place{}:
			one = transport.ListenEither(one, l.either)
		}
		l.run(clients, wg, one)
	}
	for at, one := range l.tcp {
		l.serve(at, one)
	}
	if l.local != nil {
		l.serve(place{}, l.local)
	}
}

// BeginOperator has the server serve the operator's socket, if there is one: see Begin.
func (l *Listeners) BeginOperator(clients *transport.Server, wg *sync.WaitGroup) {
	if l.operator != nil {
		l.run(clients, wg, l.operator)
	}
}

// run has a server serve a listener.
func (l *Listeners) run(clients *transport.Server, wg *sync.WaitGroup, one net.Listener) {
	wg.Add(1)
	// Owned by who waits for wg. Stops when clients or the listener closes.
	go func() {
		defer wg.Done()
		if err := clients.Serve(one); err != nil && !errors.Is(err, net.ErrClosed) {
			l.log.Error("listener ended", "addr", one.Addr(), "error", err)
		}
	}()
}

// move opens the given addresses and closes the others, or changes nothing. Clients
// that are connected stay.
func (l *Listeners) move(wanted []place) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var leaving []place
	for a := range l.tcp {
		if !slices.Contains(wanted, a) {
			leaving = append(leaving, a)
		}
	}
	added, err := l.add(wanted)
	if err != nil && slices.ContainsFunc(leaving, func(a place) bool { return samePort(a, wanted) }) {
		// One that shall go may be what is in the way: all addresses of a port
		// and one of them exclude each other.
		l.drop(leaving)
		if added, err = l.add(wanted); err != nil {
			back, undo := l.add(leaving)
			l.start(back)
			return errors.Join(err, undo)
		}
		leaving = nil
	}
	if err != nil {
		return err
	}
	l.drop(leaving)
	l.start(added)
	return nil
}

func (l *Listeners) start(added []place) {
	if l.serve == nil {
		return
	}
	for _, a := range added {
		l.serve(a, l.tcp[a])
	}
}

func samePort(a place, others []place) bool {
	_, port, _ := net.SplitHostPort(strings.TrimPrefix(a.addr, "-"))
	return slices.ContainsFunc(others, func(o place) bool {
		_, p, _ := net.SplitHostPort(strings.TrimPrefix(o.addr, "-"))
		return p == port
	})
}

// MoveListeners has CONFIG SET port, tls-port and bind move the listeners. The address of a
// cluster's node is in the cluster's map and stays.
func MoveListeners(cfg *config.Config, l *Listeners, several func() bool) {
	cfg.OnApply(func(old, next *config.Settings) error {
		text := "Unable to listen on this port. Check server logs."
		samePorts := old.Port == next.Port && old.TLS.Port == next.TLS.Port
		if samePorts {
			text = "Failed to bind to specified addresses."
		}
		if err := l.move(places(next)); err != nil {
			l.log.Error("cannot listen for clients at the address given to CONFIG SET", "reason", err)
			return errors.New(text)
		}
		if several() && !samePorts {
			return errors.Join(errors.New("the port of a cluster node cannot be changed while it is running"), l.move(places(old)))
		}
		return nil
	}, "port", "tls-port", "bind")
}
