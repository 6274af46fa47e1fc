package admin

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/nonblock"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/transport"
)

// The port of the pages for clients that look for a Sentinel. Sessions are those of package transport, with a table that has
// only what a Sentinel answers, and limits of their own: nothing that belongs there is large. Protected mode, users and
// passwords are those of the client port; libraries have a password for Sentinels (sentinel_password).
//
// There are two servers, as messages name the ports that their subscribers can connect to: one for clients with TLS.

const (
	sentinelInput  = 64 << 10 // bytes of a command
	sentinelOutput = 4 << 20  // bytes of unread replies or messages of one client
	sentinelTotal  = 64 << 20 // of all clients' input, and of their output
)

// sentinelPorts serve clients without TLS and with it.
type sentinelPorts struct {
	servers  [2]*transport.Server
	conns    [2]*inbox
	users    *security.Users
	revision atomic.Uint64 // of the users by which sessions were looked at
	cfg      *config.Config
	config   func() *tls.Config
}

// openSentinel begins to serve such clients, in plain mode. They get something as soon as the node is one of several.
func (p *Pages) openSentinel(log hclog.Logger) *sentinelPorts {
	s := p.admin.sentinel
	if s == nil {
		return nil
	}
	ports := &sentinelPorts{users: p.users, cfg: p.admin.Config, config: p.tls}
	ports.revision.Store(p.users.Revision())
	limits := SentinelLimits(p.admin.Config)
	for i := range ports.servers {
		ports.conns[i] = newInbox()
		ports.servers[i] = transport.New(transport.Options{Router: NoGroups{}, Table: s.table(), Users: p.users, Sentinel: true,
			Databases: 1, Version: p.admin.Config.Current().RedisVersion, Limits: limits, Logger: log.Named("sentinel")})
		p.wg.Go(func() { // owned by Pages; stops when the server closes
			if err := ports.servers[i].Serve(ports.conns[i]); err != nil && !errors.Is(err, net.ErrClosed) {
				log.Error("the Sentinel port has stopped serving clients", "error", err)
			}
		})
	}
	s.ports.Store(ports)
	return ports
}

// close ends all sessions.
func (p *sentinelPorts) close() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	for i, s := range p.servers {
		_ = s.Close(ctx) // that some were cut off harms nobody
		p.conns[i].stop()
	}
}

// publish sends a message to subscribers.
func (p *sentinelPorts) publish(channel string, text func(tls bool) string) {
	for i, s := range p.servers {
		s.Publish([]byte(channel), []byte(text(i == 1)))
	}
}

// listened reports whether somebody hears who leads.
func (p *sentinelPorts) listened() bool {
	return slices.ContainsFunc(p.servers[:], func(s *transport.Server) bool { return s.Listened(switchMaster) })
}

// review ends the sessions whose users were changed.
func (p *sentinelPorts) review() {
	if p == nil {
		return
	}
	now := p.users.Revision()
	if p.revision.Swap(now) == now {
		return
	}
	for _, s := range p.servers {
		s.ReviewUsers()
	}
}

// take serves a connection.
func (p *sentinelPorts) take(k *link) {
	k.of.forget(k) // places are for the pages: subscribers stay for as long as their program runs
	if k.secure != nil {
		p.conns[1].take(secureLink{k})
		return
	}
	if !k.local && p.cfg.Current().Port == 0 && p.config() != nil {
		_ = k.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
		_, _ = k.Write([]byte("-ERR Clients on other machines are served with TLS only\r\n")) // it may be gone
		_ = k.Close()
		return
	}
	p.conns[0].take(plainLink{k})
}

// speaksRESP reports whether a client speaks Redis's protocol: its first byte begins no method of HTTP, or it is an inline
// PING.
func (k *link) speaksRESP() bool {
	first, err := k.first()
	if err != nil || first == firstOfTLS {
		return false
	}
	if first == 'P' {
		word, err := k.in.Peek(2)
		return err == nil && word[1] == 'I'
	}
	return !strings.ContainsRune("GHDCOT", rune(first)) // GET, HEAD, DELETE, CONNECT, OPTIONS, TRACE
}

// plainLink is a link without TLS for a session.
type plainLink struct{ *link }

// TryRead is what nonblock.TryRead does on this connection.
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

// secureLink is a link with TLS for a session.
type secureLink struct{ *link }

var _ transport.SecureConn = secureLink{}

// ConnectionState is how a session knows that its client has TLS.
func (c secureLink) ConnectionState() tls.ConnectionState { return *c.secure }

// NoGroups is the router of sessions that have no data.
type NoGroups struct{}

func (NoGroups) Cluster() bool                       { return false }
func (NoGroups) Route(int) (transport.Group, string) { return nil, "ERR There is no data on this port" }
func (NoGroups) Local(int) transport.Group           { return nil }
func (NoGroups) Authority(int) transport.Group       { return nil }
func (NoGroups) Level() rules.Level                  { return rules.Newest }
func (NoGroups) Led() []transport.Group              { return nil }
func (NoGroups) Together([]uint16) bool              { return false }
func (NoGroups) Redirect(int) string                 { return "ERR There is no data on this port" }
func (g NoGroups) ForTLS() transport.Router          { return g }

// SentinelLimits follow the configuration in who may come, and leave little room.
func SentinelLimits(cfg *config.Config) *transport.Limits {
	l := transport.NewLimits()
	for _, small := range []*atomic.Int64{&l.ProtoMaxBulkLen, &l.QueryBuffer, &l.UnauthenticatedQ} {
		small.Store(sentinelInput)
	}
	for _, output := range []*atomic.Int64{&l.OutputHard, &l.PubSubHard} {
		output.Store(sentinelOutput)
	}
	l.TotalInput.Store(sentinelTotal)
	l.TotalOutput.Store(sentinelTotal)
	follow := func(s *config.Settings) {
		l.MaxClients.Store(s.MaxClients)
		l.ProtectedMode.Store(s.ProtectedMode)
		l.IdleTimeout.Store(s.Timeout)
		l.TCPKeepAlive.Store(s.TCPKeepAlive)
	}
	follow(cfg.Current())
	for _, name := range []string{"maxclients", "protected-mode", "timeout", "tcp-keepalive"} {
		cfg.OnChange(name, follow)
	}
	return l
}

// table returns the commands of the port.
func (s *sentinel) table() *transport.Table {
	info, role := s.a.infoCommand(), s.a.Replication().replicationCommands()[0]
	info.Run, role.Run = sentinelCommands{s}.info(s.infoSections()), sentinelCommands{s}.role
	return sentinelTable(sentinelPortCommands, dataSubcommands, info, role, s.command)
}
