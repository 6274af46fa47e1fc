package machine

import (
	"context"

	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/regions"
	"github.com/quorate/quorate/manager/requests"
	"github.com/quorate/quorate/manager/survey"
	"github.com/quorate/quorate/manager/users"
)

// connect creates the parts of the manager. Each gets the core and the parts above it that it uses.
// The calls that go the other way are marked as callbacks.
func (m *Manager) connect() {
	c, o := &m.core, m.opt
	m.host = host.New(host.Options{
		Dir: o.Dir, Version: o.Version, Servers: m.servers, Log: o.Log, DefaultUser: defaultUser,
		// Callback: a starting server needs its users from the leading manager.
		Settle: func(ctx context.Context, id int) error { return m.admission.settle(ctx, id) },
	})
	m.jobs = newJobs(c, m.servers)
	m.keeper = &users.Keeper{Log: o.Log}
	m.auth = newAuthenticator(c)
	m.logs = &localLogs{core: c, servers: m.servers, jobs: m.jobs}
	reports := &reporter{core: c, host: m.host, jobs: m.jobs, keeper: m.keeper}
	m.peers = &peers{
		ctx: c.ctx, cluster: &c.cluster, host: m.host, report: reports.report,
		seen: map[int]contact{},
	}

	m.Surveyor = &survey.Surveyor{Cluster: &c.cluster, Machines: m.peers}
	m.Requests = &requests.Requests{
		Cluster: &c.cluster, Machines: m.peers, Surveyor: m.Surveyor,
		Release: m.servers.Newest(), Rights: rulesVersion,
	}
	m.operator = Operator{
		core: c, servers: m.servers, peers: m.peers, logs: m.logs, keeper: m.keeper,
		surveyor: m.Surveyor, requests: m.Requests,
	}
	m.keeper.Cluster = m.operator // Callback: the keeper sends users to servers on all machines.
	m.regions = &regions.Watch{Servers: m.operator}

	m.admission = &admission{core: c, host: m.host, peers: m.peers}
	m.servers.Started = m.admission.started // Callback: every started server needs admission.
	m.databaseUsers = &databaseUsers{core: c, peers: m.peers}
	m.recovery = &recovery{core: c, servers: m.servers, peers: m.peers}
	m.membership = &membership{
		core: c, host: m.host, servers: m.servers, peers: m.peers,
		begin: m.begin, // Callback: only the manager knows all the work that has to start.
	}
	m.monitor = &monitor{core: c, host: m.host, peers: m.peers, depart: m.membership.depart}
	m.joinServer = &joinServer{core: c, up: m.peers.Up, gate: m.auth.gate}
	m.peerServer = &peerServer{
		core: c, host: m.host, servers: m.servers, peers: m.peers,
		reporter: reports, logs: m.logs, admission: m.admission,
	}
}
