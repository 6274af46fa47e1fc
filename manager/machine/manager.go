package machine

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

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
	"github.com/quorate/quorate/manager/trust"
	"github.com/quorate/quorate/manager/users"
)

// Ports of a machine, beside those of its databases.
const (
	ManagerPort = 9446 // managers among themselves
)

// Options say where a manager works.
type Options struct {
	Dir     string   // of everything
	Address string   // of this machine, if nobody says another one when it comes to a cluster
	Program string   // that servers run: this one
	Memory  int64    // bytes that databases may be promised; 0: what the machine has
	Peers   []string // addresses of other machines, for a cluster whose machines all have other ones than before
	Version string
	Log     hclog.Logger
	// PortOffset is added to all ports of this machine. Once it is in a cluster it can't be another one: the others know it.
	PortOffset int
	// Tasks returns further ones for the leading manager, of features that stand above this package; nil: there are none.
	Tasks func(*Manager) []control.Task
}

// endsWithin is how long a manager may take to end.
const endsWithin = 10 * time.Second

// Manager is the manager of a machine. Safe for concurrent use.
type Manager struct {
	*requests.Requests
	*survey.Surveyor

	opt       Options
	lock      *os.File
	servers   *servers.Set
	passwords *trust.Passwords
	lockout   trust.Lockout
	origins   origins
	peers     *peers
	bootstrap bootstrap

	cluster   atomic.Pointer[cluster.Cluster] // nil: the machine isn't in one
	addresses *cluster.AddressBook
	host      *host.Host
	talks     talks
	jobs      *actions.Runner
	keeper    *users.Keeper
	regions   *regions.Watch
	figures   atomic.Pointer[figures.Keeper]
	audit     *audit.Log
	outage    atomic.Pointer[alerts.Outage]  // nil like cluster
	leader    atomic.Pointer[control.Leader] // nil like cluster

	restart    chan struct{} // closed when this manager has to end and another one to begin
	restarting sync.Once
	ctx        context.Context
	stop       context.CancelFunc
	wg         sync.WaitGroup
}

// identity is which machine of which cluster this is.
type identity struct {
	Cluster string `json:"cluster"`
	Machine int    `json:"machine"`
}

// Open takes the directory, and goes on where the last manager there has ended.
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
	// One that was just told to end needs a moment.
	for began := time.Now(); syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil; time.Sleep(50 * time.Millisecond) {
		if time.Since(began) > endsWithin {
			return nil, errors.Join(fmt.Errorf("another manager is already using %s", o.Dir), lock.Close())
		}
	}
	m := &Manager{opt: o, lock: lock, passwords: trust.NewPasswords(), audit: audit.Open(filepath.Join(o.Dir, "audit.log"), audit.Limit), restart: make(chan struct{})}
	m.lockout.Locked = Users{m}.LockedOut
	m.ctx, m.stop = context.WithCancel(context.Background())
	m.keeper = &users.Keeper{Cluster: m.Operator(), Log: o.Log}
	m.regions = &regions.Watch{Servers: m.Operator()}
	if m.servers, err = servers.Open(o.Dir, o.Program, o.Version, o.Log); err == nil {
		m.host = host.New(host.Options{Dir: o.Dir, Version: o.Version, Servers: m.servers, Log: o.Log, DefaultUser: defaultUser, Settle: rightsOf{m}.settle})
		m.servers.Started = rightsOf{m}.started
		m.peers = &peers{host: m.host, cluster: &m.cluster, report: m.report, learn: m.learn, seen: map[int]sight{}}
		m.Surveyor = &survey.Surveyor{Cluster: &m.cluster, Machines: m.peers}
		m.Requests = &requests.Requests{Cluster: &m.cluster, Machines: m.peers, Surveyor: m.Surveyor, Release: m.servers.Newest(), Rights: rights}
		m.jobs = newJobs(m)
		err = m.resume()
	}
	if err != nil {
		m.Close()
		return nil, err
	}
	return m, nil
}

func (m *Manager) path(name string) string { return filepath.Join(m.opt.Dir, name) }

// resume has the servers run that the state file names, before anybody else answers.
func (m *Manager) resume() error {
	own := &identity{}
	err := state.ReadJSON(m.path("machine.json"), own)
	if errors.Is(err, fs.ErrNotExist) {
		return m.clean()
	}
	if err != nil {
		return err
	}
	if m.addresses, err = cluster.OpenAddressBook(m.path("addresses.json")); err != nil {
		return err
	}
	s, err := state.Load(m.path("state.json"))
	if err != nil {
		return fmt.Errorf("%w. Copy this file from another machine of the cluster", err)
	}
	if s.Cluster.ID != own.Cluster || s.Machines[own.Machine] == nil {
		return fmt.Errorf("%s belongs to a different cluster or machine than %s", m.path("state.json"), m.path("machine.json"))
	}
	if was := s.Machines[own.Machine].PortOffset; was != m.opt.PortOffset {
		return fmt.Errorf("this machine joined its cluster with port offset %d, not %d: start its manager with --port-offset %[1]d", was, m.opt.PortOffset)
	}
	if err := m.ownAddress(s, own.Machine); err != nil {
		return err
	}
	if s, err = m.catchUp(own, s); s == nil || err != nil {
		return err
	}
	return m.begin(own, s)
}

// clean removes what was left when a manager ended while it made or joined a cluster.
func (m *Manager) clean() error {
	names, err := m.servers.Names()
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := m.servers.Delete(m.ctx, name); err != nil {
			return err
		}
	}
	return actions.RemoveAll(m.ctx, m.opt.Dir)
}

// begin has the manager work for a cluster.
func (m *Manager) begin(own *identity, s *state.State) error {
	if err := m.host.FollowAuthority(m.addresses.Locate(s), own.Machine, m.peers.connect); err != nil {
		return err
	}
	db := system.Open(m.servers.Socket(serverName(state.System, s.Databases[state.System].MemberOn(own.Machine))))
	context.AfterFunc(m.ctx, func() { _ = db.Close() }) // else somebody would wait for news until they come
	c := cluster.New(cluster.Options{Machine: own.Machine, Database: db, Host: here{m.ctx, own.Machine, m.host, m.peers, m.opt.Log}, Addresses: m.addresses, File: m.path("state.json"), Log: m.opt.Log,
		Newer: m.newer, Unanswered: Recoverer{m}.beginEmpty}, s)
	m.keepFigures(c)
	outage := alerts.NewOutage(c, m, m.path(outageFile), m.Operator().Complain)
	m.outage.Store(outage)
	m.cluster.Store(c)
	l := &control.Leader{Cluster: c, Tasks: m.tasks(c), Log: m.opt.Log}
	m.leader.Store(l)
	if err := (door{m}).serve(); err != nil {
		return err
	}
	m.spawn(func() { c.Follow(m.ctx) })
	m.spawn(func() { l.Run(m.ctx) })
	m.spawn(func() { outage.Run(m.ctx) })
	m.spawn(m.watch)
	m.spawn(m.keepCertified)
	m.spawn(func() { m.watchLogins().Run(m.ctx) })
	m.spawn(func() { m.jobs.Run(m.ctx) })
	return nil
}

// keepCertified renews the machine's certificate in time. Who shows it reads it again: the API and the other managers' links at once, servers from
// their files.
func (m *Manager) keepCertified() {
	// The hour is measured by the wall clock, because timers stop while a machine is suspended.
	checked := time.Now().Round(0)
	for m.pause(time.Minute); m.ctx.Err() == nil; m.pause(time.Minute) {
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

func (m *Manager) pause(d time.Duration) {
	select {
	case <-m.ctx.Done():
	case <-time.After(d):
	}
}

// spawn starts a goroutine that ends with m.ctx, and that Close waits for.
func (m *Manager) spawn(run func()) {
	m.wg.Add(1)
	go func() {
		defer m.wg.Done()
		run()
	}()
}

// Certificate returns what the API shows: the machine's, or nil before it is in a cluster.
func (m *Manager) Certificate() *tls.Certificate { return m.host.Certificate() }

// State returns what this machine knows of the cluster, nil if it is in none. Nobody changes it.
func (m *Manager) State() *state.State {
	if c := m.cluster.Load(); c != nil {
		return c.State()
	}
	return nil
}

// stored returns the state as the system database has it, or is to have it; nil like State.
func (m *Manager) stored() *state.State {
	if c := m.cluster.Load(); c != nil {
		return c.Stored()
	}
	return nil
}

// change edits the state: see cluster.Change.
func (m *Manager) change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error) {
	c := m.cluster.Load()
	if c == nil {
		return nil, &state.Problem{Code: "node_not_in_cluster", Text: "this machine is not in a cluster", Busy: true}
	}
	return c.Change(ctx, who, edit)
}

// AsOf returns when the state was last known to be the newest. It is the zero time if this process hasn't read the system database yet, and works by
// the file.
func (m *Manager) AsOf() time.Time {
	if c := m.cluster.Load(); c != nil {
		return c.AsOf()
	}
	return time.Time{}
}

// operate has a member run commands that change it, wherever it is, and returns their replies.
func (m *Manager) operate(ctx context.Context, s *state.State, d *state.Database, member *state.Member, commands ...[]any) ([]string, error) {
	return m.peers.Command(ctx, s, d, member, s.Term, commands)
}

// command has a member run commands, with the leading manager's term if they change something.
func (m *Manager) command(ctx context.Context, s *state.State, d *state.Database, member *state.Member, term int64, commands [][]any) ([]string, error) {
	return m.peers.Command(ctx, s, d, member, term, commands)
}

// Machine returns the number of this machine, 0 if it is in no cluster.
func (m *Manager) Machine() int {
	if c := m.cluster.Load(); c != nil {
		return c.Machine()
	}
	return 0
}

// Restart is closed when another manager has to begin in place of this one: the machine has left its cluster, and has nothing of it any more, or the
// cluster goes on without most of its machines.
func (m *Manager) Restart() <-chan struct{} { return m.restart }

// Close ends the manager. The servers go on.
func (m *Manager) Close() {
	m.stop()
	m.wg.Wait()
	if m.servers != nil {
		m.servers.Leave()
	}
	_ = m.lock.Close() // which gives the directory free
}

// serverName is the name of a member's server.
func serverName(database int, member *state.Member) string { return state.ServerName(database, member) }

// hostname returns the machine's name.
func hostname() string {
	name, err := os.Hostname()
	return cmp.Or(name, fmt.Sprint(err))
}
