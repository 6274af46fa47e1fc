package sentinelapi

import (
	"slices"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/transport"
)

// This file lets a data node serve clients that ask a Redis Sentinel for the primary. They connect
// to the node's HTTP port, which defaults to Sentinel's port.
//
// Sentinel clients on the HTTP port get ordinary transport sessions, with a table of Sentinel
// commands only and with small buffers. Protected mode, users and passwords are the same as on the
// client port. Client libraries have a separate setting for that password (sentinel_password).
//
// Clients with TLS have their own server, because events name ports that subscribers connect to.

const (
	maxCommandBytes = 64 << 10 // Per command.
	maxOutputBytes  = 4 << 20  // Unread replies and messages per client.
	maxTotalBytes   = 64 << 20 // The input of all clients, and likewise their output.
)

// portServers holds the servers for clients without and with TLS.
type portServers struct {
	servers  [2]*transport.Server
	users    *security.Users
	revision atomic.Uint64 // The revision of users that sessions were last checked against.
}

// AttachPort creates the servers for Sentinel clients, the first without TLS and the second with
// TLS, and starts publishing events to them. The caller supplies their connections and closes them.
func (s *Embedded) AttachPort(users *security.Users, log hclog.Logger) [2]*transport.Server {
	ports := &portServers{users: users}
	ports.revision.Store(users.Revision())
	limits := Limits(s.host.Config)
	for i := range ports.servers {
		ports.servers[i] = transport.New(transport.Options{
			Router: NoGroups{}, Table: s.table(), Users: users, Sentinel: true, Databases: 1,
			Version: s.host.Config.Current().RedisVersion, Limits: limits,
			Logger: log.Named("sentinel"),
		})
	}
	s.ports.Store(ports)
	return ports.servers
}

// DetachPort stops announcing the port and publishing events to it.
func (s *Embedded) DetachPort() { s.ports.Store(nil) }

// publish sends a message to subscribers.
func (p *portServers) publish(channel string, text func(tls bool) string) {
	for i, s := range p.servers {
		s.Publish([]byte(channel), []byte(text(i == 1)))
	}
}

// listened reports whether any client subscribes to +switch-master.
func (p *portServers) listened() bool {
	return slices.ContainsFunc(p.servers[:], func(s *transport.Server) bool { return s.Listened(switchMaster) })
}

// retire closes all connections, so that their clients turn to another Sentinel.
func (p *portServers) retire() {
	if p == nil {
		return
	}
	for _, s := range p.servers {
		s.Retire()
	}
}

// review ends the sessions whose users were changed.
func (p *portServers) review() {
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

// NoGroups is the router for sessions that have no access to data.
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

// Limits returns the limits for Sentinel clients: small buffers, and connection settings that
// follow the configuration.
func Limits(cfg *config.Config) *transport.Limits {
	l := transport.NewLimits()
	for _, small := range []*atomic.Int64{&l.ProtoMaxBulkLen, &l.QueryBuffer, &l.UnauthenticatedQ} {
		small.Store(maxCommandBytes)
	}
	for _, output := range []*atomic.Int64{&l.OutputHard, &l.PubSubHard} {
		output.Store(maxOutputBytes)
	}
	l.TotalInput.Store(maxTotalBytes)
	l.QueuedInput.Store(maxTotalBytes)
	l.TotalOutput.Store(maxTotalBytes)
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
func (s *Embedded) table() *transport.Table {
	info, role := s.host.Info, s.host.Role
	info.Run, role.Run = handlers{s}.info(s.infoSections()), handlers{s}.role
	return newTable(embeddedSessionCommands, dataSubcommands, &info, &role, s.command)
}
