package admin

import (
	"context"

	"github.com/quorate/quorate/admin/internal/sentinelapi"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/transport"
)

// This file connects package sentinelapi to an Admin, and exports what other packages use of it.

// OneServer reports whether the node was started as one of several in plain mode. A node that joins
// others later answers SENTINEL only on its HTTP port, because the command table of the client port
// never changes at runtime.
func (a *Admin) OneServer() bool {
	if a.Config == nil {
		return false
	}
	s := a.Config.Current()
	return s.Several() && !s.ClusterEnabled
}

// SentinelCommand creates the node's embedded Sentinel and returns its SENTINEL command.
func (a *Admin) SentinelCommand() *transport.Command {
	a.sentinel = sentinelapi.NewEmbedded(a.sentinelHost(), func() *node.Node { return a.Node })
	return a.sentinel.Command()
}

// WatchNodes monitors the other nodes until stop is closed. In cluster mode, it returns at once.
func (a *Admin) WatchNodes(clients *transport.Server, stop <-chan struct{}) {
	if a.sentinel != nil {
		a.sentinel.Watch(clients, a.demoted, stop)
	}
}

func (a *Admin) sentinelHost() sentinelapi.Host {
	return sentinelapi.Host{
		Config: a.Config, Started: a.Started, RunID: a.RunID,
		Info: *a.infoCommand(), Role: *a.Replication().replicationCommands()[0],
		InfoSection: a.infoSection,
	}
}

// infoSection returns the fields of the named INFO section.
func (a *Admin) infoSection(c *transport.Session, name string) string {
	var f fields
	for _, s := range sections {
		if s.name == name {
			s.write(a, c, &f)
		}
	}
	return f.String()
}

// SentinelProcess is a standalone Sentinel. It joins each monitored server as a witness, which
// votes in elections but serves no data. It is safe for concurrent use.
type SentinelProcess = sentinelapi.Process

// SentinelOptions configures a SentinelProcess.
type SentinelOptions struct {
	// Admin describes the process. Its Node is nil.
	Admin *Admin
	// Join returns a witness that has joined the server m, or is joining it. place is the server's
	// index within the process.
	Join func(ctx context.Context, m *config.SentinelMaster, place int) (*node.Node, error)
	// Forget moves aside the files of a witness that was closed permanently.
	Forget func(name string) error
	// Log writes a line in the wording of Redis Sentinel. If loud is set, it is a warning.
	Log func(loud bool, line string)
}

// NewSentinelProcess returns a Sentinel that monitors nothing until Start is called.
func NewSentinelProcess(o SentinelOptions) *SentinelProcess {
	a := o.Admin
	return sentinelapi.NewProcess(sentinelapi.ProcessOptions{
		Host: a.sentinelHost(), ACL: *a.ACL().aclCommand(), Shutdown: *a.shutdownCommand(),
		Stop: func() { a.Stop() }, Join: o.Join, Forget: o.Forget, Log: o.Log,
	})
}

// SentinelDir returns the data directory of a Sentinel's witness for the named server.
func SentinelDir(s *config.Settings, name string) string { return sentinelapi.Dir(s, name) }

// SentinelLimits returns the limits for Sentinel clients.
func SentinelLimits(cfg *config.Config) *transport.Limits { return sentinelapi.Limits(cfg) }

// NoGroups is the router for sessions that have no access to data.
type NoGroups = sentinelapi.NoGroups
