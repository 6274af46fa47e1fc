package admin

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/nonblock"
	"github.com/quorate/quorate/transport"
)

// This file lets Redis Sentinel clients find the primary without a separate Sentinel process. A
// node in plain (non-cluster) mode answers Sentinel commands itself, on the port of its HTTP
// endpoints (Pages). The first bytes of each accepted connection (a link) show which of the two
// protocols the client uses.

// sentinelPort passes the RESP connections of the HTTP port to the node's embedded Sentinel.
type sentinelPort struct {
	servers [2]*transport.Server // Without TLS, and with TLS.
	conns   [2]*chanListener     // The listeners of the servers.
	cfg     *config.Config
	config  func() *tls.Config
}

// openSentinel starts serving Sentinel clients. It returns nil in cluster mode. Connections arrive
// only once the node is one of several.
func (p *Pages) openSentinel(log hclog.Logger) *sentinelPort {
	s := p.admin.sentinel
	if s == nil {
		return nil
	}
	port := &sentinelPort{servers: s.AttachPort(p.users, log), cfg: p.admin.Config, config: p.tls}
	for i, server := range port.servers {
		port.conns[i] = newChanListener()
		p.wg.Go(func() { // Owned by Pages. Stops when the server closes.
			if err := server.Serve(port.conns[i]); err != nil && !errors.Is(err, net.ErrClosed) {
				log.Error("the Sentinel port has stopped serving clients", "error", err)
			}
		})
	}
	return port
}

// close ends all sessions.
func (p *sentinelPort) close() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	for i, s := range p.servers {
		_ = s.Close(ctx) // It is harmless to cut off sessions.
		p.conns[i].stop()
	}
}

// take serves a connection.
func (p *sentinelPort) take(k *link) {
	k.owner.forget(k) // Long-lived subscribers must not count toward the HTTP connection limit.
	if k.secure != nil {
		p.conns[1].deliver(secureLink{k})
		return
	}
	if !k.local && p.cfg.Current().Port == 0 && p.config() != nil {
		_ = k.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
		// Best effort.
		_, _ = k.Write([]byte("-ERR Clients on other machines are served with TLS only\r\n"))
		_ = k.Close()
		return
	}
	p.conns[0].deliver(plainLink{k})
}

// speaksRESP reports whether a client uses RESP: either its first byte starts no HTTP method, or it
// sends an inline PING.
func (k *link) speaksRESP() bool {
	first, err := k.first()
	if err != nil || first == tlsHandshakeByte {
		return false
	}
	if first == 'P' {
		word, err := k.in.Peek(2)
		return err == nil && word[1] == 'I'
	}
	// GET, HEAD, DELETE, CONNECT, OPTIONS, TRACE
	return !strings.ContainsRune("GHDCOT", rune(first))
}

// plainLink adapts a link without TLS to a session.
type plainLink struct{ *link }

// TryRead is like nonblock.TryRead, but returns buffered data first.
func (c plainLink) TryRead(b []byte) (int, error) {
	if c.in.Buffered() > 0 {
		return c.in.Read(b)
	}
	return nonblock.TryRead(c.raw, b)
}

// SyscallConn implements syscall.Conn.
func (c plainLink) SyscallConn() (syscall.RawConn, error) {
	if sc, ok := c.raw.(syscall.Conn); ok {
		return sc.SyscallConn()
	}
	return nil, errors.ErrUnsupported
}

// secureLink adapts a link with TLS to a session.
type secureLink struct{ *link }

var _ transport.SecureConn = secureLink{}

// ConnectionState tells the session that its client uses TLS.
func (c secureLink) ConnectionState() tls.ConnectionState { return *c.secure }
