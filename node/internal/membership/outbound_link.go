package membership

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport/peer"
)

// A node's regular peer connections are limited to its own cluster. To join or merge with another
// cluster, or to reach a former replica that has been promoted, it uses temporary links that accept
// no incoming connections.

// visitor returns an outbound link to a cluster that this node does not belong to.
func (sec *LinkSecurity) visitor(self slots.Node, addr string) (*peer.Mux, error) {
	o := peer.Options{Addr: self.PeerAddr(), NodeID: self.ID, Network: dialOnly{sec.n.Options.Network}, Logger: filteredLog{sec.n.Log.Named("joining"), &sec.visits}}
	if sec.n.Clustered() {
		o.Keys = sec.keys()
	} else {
		// A standalone node has no keyring yet. Deriving a key is deliberately slow, so this is
		// done only if necessary.
		o.Keys = peer.NewKeyring(peer.NewKey(sec.n.Options.Protection.Secret))
	}
	if c := sec.n.Options.Protection.Certificates; c != nil {
		host, _, _ := net.SplitHostPort(addr)
		o.Certificates = &peer.Certificates{Wanted: c.Wanted, Load: c.Load, Names: func() []string { return append([]string{host}, c.Names()...) }}
	}
	return peer.Open(o)
}

// repeatFilter remembers the last warning. Every attempt to join uses a new peer.Mux, whose own
// filter would therefore let the same warning through several times a second.
type repeatFilter struct {
	mu   sync.Mutex
	last string
	at   time.Time
}

// passes reports whether line differs from the last one, or that one is more than 30 seconds old.
func (f *repeatFilter) passes(line string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if line == f.last && time.Since(f.at) < 30*time.Second {
		return false
	}
	f.last, f.at = line, time.Now()
	return true
}

// filteredLog is a logger that drops repeated warnings.
type filteredLog struct {
	hclog.Logger
	filter *repeatFilter
}

// Warn implements hclog.Logger.
func (l filteredLog) Warn(msg string, args ...any) {
	if l.filter.passes(fmt.Sprint(msg, args)) {
		l.Logger.Warn(msg, args...)
	}
}

// dialOnly is a network that accepts no incoming connections.
type dialOnly struct{ peer.Network }

// Dial implements peer.Network.
func (d dialOnly) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if d.Network == nil {
		return peer.TCP{}.Dial(ctx, addr)
	}
	return d.Network.Dial(ctx, addr)
}

// Listen implements peer.Network.
func (dialOnly) Listen(string) (net.Listener, error) {
	return &nullListener{closed: make(chan struct{})}, nil
}

// nullListener is a listener that never receives a connection.
type nullListener struct {
	once   sync.Once
	closed chan struct{}
}

// Accept implements net.Listener.
func (l *nullListener) Accept() (net.Conn, error) {
	<-l.closed
	return nil, net.ErrClosed
}

// Close implements net.Listener.
func (l *nullListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *nullListener) Addr() net.Addr { return &net.TCPAddr{} }
