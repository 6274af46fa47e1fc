package machine

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/manager/actions"
	"github.com/quorate/quorate/manager/alerts"
	"github.com/quorate/quorate/manager/audit"
	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/figures"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/regions"
	"github.com/quorate/quorate/manager/requests"
	"github.com/quorate/quorate/manager/servers"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/survey"
	"github.com/quorate/quorate/manager/system"
	"github.com/quorate/quorate/manager/users"
)

// This file starts and stops a manager: the process on each machine that runs the database servers
// assigned to it, and accepts requests for the whole cluster. The managers share their desired
// state through the system database, a Quorate server with a node on every machine. The "leading"
// manager, on the machine of that database's primary, also runs the cluster-wide tasks.

// The ports of a machine, in addition to those of its databases.
const (
	ManagerPort = 9446 // For requests between managers.
)

// Options configures a Manager.
type Options struct {
	Dir     string   // The directory for all files.
	Address string   // The machine's address, unless Create or Join is given another.
	Program string   // The path of this executable, which the servers run.
	Memory  int64    // The bytes available to databases. 0 means all memory.
	Peers   []string // Addresses of other machines, in case all addresses have changed.
	Version string
	Log     hclog.Logger
	// PortOffset is added to all ports of this machine. It cannot change once the machine is in a
	// cluster, because the others rely on it.
	PortOffset int
	// Tasks returns additional tasks for the leading manager, from packages that import this one.
	// It may be nil.
	Tasks func(*Manager) []control.Task
}

// shutdownTimeout is how long Open waits for the previous manager to exit.
const shutdownTimeout = 10 * time.Second

// Manager is the manager of one machine. It assembles the parts, starts their background work, and
// presents them to the REST API. It is safe for concurrent use.
type Manager struct {
	core
	*requests.Requests
	*survey.Surveyor

	// These are fixed after Open.
	lock          *os.File // Locks the directory.
	audit         *audit.Log
	servers       *servers.Set
	host          *host.Host
	jobs          *actions.Runner
	keeper        *users.Keeper
	regions       *regions.Watch
	operator      Operator
	logs          *localLogs
	peers         *peers
	admission     *admission
	auth          *authenticator
	databaseUsers *databaseUsers
	recovery      *recovery
	membership    *membership
	monitor       *monitor
	joinServer    *joinServer
	peerServer    *peerServer

	// These are nil until the machine is in a cluster.
	figures atomic.Pointer[figures.Keeper]
	outage  atomic.Pointer[alerts.Outage]
}

// Open locks the directory and resumes from the state that the previous manager left there.
func Open(o Options) (*Manager, error) {
	dir, err := filepath.Abs(o.Dir)
	if err != nil {
		return nil, err
	}
	o.Dir = dir
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return nil, err
	}
	lock, err := os.OpenFile(filepath.Join(o.Dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	// The previous manager may still be shutting down.
	for began := time.Now(); syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil; time.Sleep(50 * time.Millisecond) {
		if time.Since(began) > shutdownTimeout {
			return nil, errors.Join(fmt.Errorf("another manager is already using %s", o.Dir), lock.Close())
		}
	}
	m := &Manager{core: core{opt: o, restart: make(chan struct{})}, lock: lock}
	m.ctx, m.stop = context.WithCancel(context.Background())
	m.audit = audit.Open(m.path("audit.log"), audit.Limit)
	if m.servers, err = servers.Open(o.Dir, o.Program, o.Version, o.Log); err == nil {
		m.connect()
		err = m.membership.resume()
	}
	if err != nil {
		m.Close()
		return nil, err
	}
	return m, nil
}

// begin connects to the system database and starts the background work for a cluster.
func (m *Manager) begin(own *identity, s *state.State, addresses *cluster.AddressBook) error {
	if err := m.host.FollowAuthority(addresses.Locate(s), own.Machine, m.peers.connect); err != nil {
		return err
	}
	db := system.Open(m.servers.Socket(serverName(state.System, s.Databases[state.System].MemberOn(own.Machine))))
	context.AfterFunc(m.ctx, func() { _ = db.Close() }) // Interrupts blocking reads.
	c := cluster.New(cluster.Options{
		Machine: own.Machine, Database: db, Addresses: addresses, File: m.path("state.json"), Log: m.opt.Log,
		Host:  stateApplier{m.ctx, own.Machine, m.host, m.peers, m.opt.Log},
		Newer: m.peers.newer, Unanswered: m.recovery.beginEmpty,
	}, s)
	m.keepFigures(c)
	outage := alerts.NewOutage(c, m, m.path(outageFile), m.Operator().Complain)
	m.outage.Store(outage)
	m.cluster.Store(c)
	l := &control.Leader{Cluster: c, Tasks: m.tasks(c), Log: m.opt.Log}
	m.admission.leader.Store(l)
	if err := m.peerServer.serve(m.Figures()); err != nil {
		return err
	}
	m.spawn(func() { c.Follow(m.ctx) })
	m.spawn(func() { c.CacheEvents(m.ctx) })
	m.spawn(func() { l.Run(m.ctx) })
	m.spawn(func() { outage.Run(m.ctx) })
	m.spawn(m.monitor.watch)
	m.spawn(m.keepCertified)
	m.spawn(func() { m.watchLogins().Run(m.ctx) })
	m.spawn(func() { m.jobs.Run(m.ctx) })
	return nil
}

// keepCertified renews the machine's certificate before it expires. The API and the connections
// between managers use the new one at once, and servers reload it from their files.
func (m *Manager) keepCertified() {
	// The hour is measured by the wall clock, because timers stop while a machine is suspended.
	checked := time.Now().Round(0)
	for retry.Sleep(m.ctx, time.Minute) {
		if time.Since(checked).Abs() < time.Hour {
			continue
		}
		checked = time.Now().Round(0)
		s, id := m.State(), m.Machine()
		if err := errors.Join(m.host.FollowAuthority(s, id, m.peers.connect), m.host.Certify(s, id)); err != nil {
			m.opt.Log.Error("cannot renew the machine's certificate", "reason", err)
		}
	}
}

// Certificate returns the machine's certificate for the API, or nil until it is in a cluster.
func (m *Manager) Certificate() *tls.Certificate { return m.host.Certificate() }

// Close stops the manager. The servers keep running.
func (m *Manager) Close() {
	m.stop()
	m.wg.Wait()
	if m.servers != nil {
		m.servers.Leave()
	}
	_ = m.lock.Close() // Unlocks the directory.
}

// serverName is the name of a member's server.
func serverName(database int, member *state.Member) string { return state.ServerName(database, member) }

// Latest reads the state from the system database. If that fails, it returns the last known state.
// The machine must be in a cluster.
func (m *Manager) Latest(ctx context.Context) *state.State {
	c := m.cluster.Load()
	_ = c.Refresh(ctx) // A later change reports the missing majority.
	return c.State()
}

// Freshen reloads the state if it may have missed a change of permissions and the system database
// is available.
func (m *Manager) Freshen(ctx context.Context) {
	if c := m.cluster.Load(); c != nil {
		c.Freshen(ctx)
	}
}
