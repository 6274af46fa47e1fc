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
	users    *security.Users
	revision atomic.Uint64 // of the users by which sessions were looked at
}

// AttachPort creates the servers for Sentinel clients, the first without TLS and the second with
// TLS, and starts publishing events to them. The caller supplies their connections and closes them.
func (s *Embedded) AttachPort(users *security.Users, log hclog.Logger) [2]*transport.Server {
	ports := &sentinelPorts{users: users}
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

// Limits follow the configuration in who may come, and leave little room.
func Limits(cfg *config.Config) *transport.Limits {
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
func (s *Embedded) table() *transport.Table {
	info, role := s.host.Info, s.host.Role
	info.Run, role.Run = sentinelCommands{s}.info(s.infoSections()), sentinelCommands{s}.role
	return sentinelTable(sentinelPortCommands, dataSubcommands, &info, &role, s.command)
}
