package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"syscall"

	"github.com/quorate/quorate/transport/peer"
)

// peerNetwork is the TCP network between nodes. It listens on all addresses of the bind directive.
type peerNetwork struct {
	peer.TCP
	addrs  []string      // The listen addresses, from listenAddrs.
	source func() string // bind-source-addr
}

// Listen implements peer.Network. It listens on n.addrs. If there are none, it uses addr's port on
// the loopback address, because a node must be able to connect to itself.
func (n peerNetwork) Listen(addr string) (net.Listener, error) {
	addrs := n.addrs
	if len(addrs) == 0 {
		_, port, err := net.SplitHostPort(addr)
		if err != nil {
			return nil, err
		}
		addrs = []string{net.JoinHostPort("127.0.0.1", port)}
	}
	return listenAll(addrs)
}

// Dial implements peer.Network.
func (n peerNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	source := n.source()
	if source == "" {
		return n.TCP.Dial(ctx, addr)
	}
	local, err := net.ResolveTCPAddr("tcp", net.JoinHostPort(source, "0"))
	if err != nil {
		return nil, fmt.Errorf("bind-source-addr: %w", err)
	}
	d := net.Dialer{LocalAddr: local}
	return d.DialContext(ctx, "tcp", addr)
}

// listenAll returns one listener for all addrs. It skips an address with the prefix "-" if the
// machine does not have it. After any other failure, it closes all listeners.
func listenAll(addrs []string) (net.Listener, error) {
	l := &joined{conns: make(chan net.Conn), errs: make(chan error), done: make(chan struct{})}
	for _, a := range addrs {
		addr := strings.TrimPrefix(a, "-")
		one, err := net.Listen(networkOf(addr), addr)
		if err != nil && addr != a && isMissing(err) {
			continue
		}
		if err != nil {
			return nil, errors.Join(err, l.Close())
		}
		l.all = append(l.all, one)
	}
	switch len(l.all) {
	case 0:
		return nil, fmt.Errorf("this machine has none of the addresses %s", strings.Join(addrs, " "))
	case 1:
		return l.all[0], nil
	}
	for _, one := range l.all {
		// Owned by l. Stops when its listener closes; Close waits. Errors are passed to Accept.
		l.wg.Go(func() { l.accept(one) })
	}
	return l, nil
}

// isMissing reports whether this machine lacks an address, or its whole family.
func isMissing(err error) bool {
	return errors.Is(err, syscall.EADDRNOTAVAIL) || errors.Is(err, syscall.EAFNOSUPPORT) || errors.Is(err, syscall.EPROTONOSUPPORT)
}

// joined merges several listeners into one.
type joined struct {
	all   []net.Listener
	conns chan net.Conn
	errs  chan error
	done  chan struct{} // closed by Close
	once  sync.Once
	wg    sync.WaitGroup
}

func (l *joined) accept(one net.Listener) {
	for {
		conn, err := one.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			select {
			case l.errs <- err: // The caller of Accept backs off.
			case <-l.done:
			}
			continue
		}
		select {
		case l.conns <- conn:
		case <-l.done:
			_ = conn.Close() // The connection was never used.
		}
	}
}

// Accept implements net.Listener.
func (l *joined) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case err := <-l.errs:
		return nil, err
	case <-l.done:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *joined) Close() error {
	var errs []error
	l.once.Do(func() {
		close(l.done)
		for _, one := range l.all {
			errs = append(errs, one.Close())
		}
	})
	l.wg.Wait()
	return errors.Join(errs...)
}

// Addr implements net.Listener. It returns the first address.
func (l *joined) Addr() net.Addr { return l.all[0].Addr() }
