package node

import (
	"context"
	"net"
	"sync"

	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport/peer"
)

// How a node speaks with nodes of another cluster, which may not connect to it.

// visitor returns what a node speaks with another cluster by, before it belongs to it.
func (sec *LinkSecurity) visitor(self slots.Node, addr string) (*peer.Mux, error) {
	o := peer.Options{Addr: self.PeerAddr(), NodeID: self.ID, Network: dialOnly{sec.n.opt.Network}, Logger: sec.n.log.Named("joining")}
	if sec.n.clustered() {
		o.Keys = sec.keys()
	} else {
		o.Keys = peer.NewKeyring(peer.NewKey(sec.n.opt.Protection.Secret)) // Deliberately slow.
	}
	if c := sec.n.opt.Protection.Certificates; c != nil {
		host, _, _ := net.SplitHostPort(addr)
		o.Certificates = &peer.Certificates{Wanted: c.Wanted, Load: c.Load, Names: func() []string { return append([]string{host}, c.Names()...) }}
	}
	return peer.Open(o)
}

// dialOnly is a network on which nobody can connect to this node.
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

// nullListener is a listener to which nobody connects.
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
