package machine

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"net"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
	"github.com/quorate/quorate/manager/trust"
)

// Place is what somebody says of a machine that comes to a cluster.
type Place struct {
	Address  string // where the others reach it; "": its first address that isn't only its own
	External []string
	Zone     string
}

// Steps of a machine on its way into a cluster, in the words of Redis Enterprise.
const (
	Idle      = "idle"
	Creating  = "creating_cluster"
	Joining   = "joining_cluster"
	Recovers  = "recovering_cluster"
	Erroneous = "error"
	Completed = "completed"
)

// Progress is how far a machine is on its way into a cluster.
type Progress struct {
	State      string
	Code, Text string // of an error
	Began, End time.Time
}

// bootstrap has one machine go one way at a time.
type bootstrap struct {
	mu  sync.Mutex
	now Progress
}

// Progress returns how far the machine is on its way into a cluster.
func (m *Manager) Progress() Progress {
	m.bootstrap.mu.Lock()
	defer m.bootstrap.mu.Unlock()
	p := m.bootstrap.now
	if p.State == "" {
		p.State = Idle
	}
	if m.State() != nil && p.State == Idle { // it came there before this process began
		p.State, p.Began = Completed, m.State().Cluster.Created
		p.End = p.Began
	}
	if s := m.State(); s != nil && s.Recovery != nil {
		p = Progress{State: Recovers, Began: time.UnixMilli(s.Cluster.Generation)}
	}
	return p
}

// start begins a way into a cluster, and goes it until it is done.
func (m *Manager) start(kind string, run func(context.Context) error) *state.Problem {
	m.bootstrap.mu.Lock()
	defer m.bootstrap.mu.Unlock()
	if now := m.bootstrap.now.State; m.State() != nil || now == Creating || now == Joining {
		return &state.Problem{Code: "already_bootstrapped", Text: "this machine is already in a cluster, or is creating or joining one", Busy: true}
	}
	m.bootstrap.now = Progress{State: kind, Began: time.Now()}
	m.spawn(func() {
		ctx, cancel := context.WithTimeout(m.ctx, 2*time.Minute)
		defer cancel()
		err := run(ctx)
		if err != nil {
			err = errors.Join(err, m.rollBack())
		}
		m.bootstrap.mu.Lock()
		defer m.bootstrap.mu.Unlock()
		m.bootstrap.now.End = time.Now()
		if err == nil {
			m.bootstrap.now.State = Completed
			return
		}
		m.opt.Log.Error("cannot create or join the cluster", "reason", err)
		p := &state.Problem{Code: "internal_error"}
		errors.As(err, &p)
		m.bootstrap.now.State, m.bootstrap.now.Code, m.bootstrap.now.Text = Erroneous, p.Code, err.Error()
	})
	return nil
}

// rollBack leaves nothing behind of a way that ended early.
func (m *Manager) rollBack() error {
	if m.cluster.Load() != nil {
		return nil // it has arrived
	}
	return m.clean()
}

var (
	clusterName = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9.-]{0,62}[A-Za-z0-9])?$`)
	userName    = regexp.MustCompile(`^[^\s@<>&":]{1,100}(@[^\s@<>&":]{1,100})?$`) // HTTP's Basic scheme ends it at a colon
)

// Create makes a cluster of this machine alone, with an administrator. It returns when that has begun; see Progress.
func (m *Manager) Create(name, user, password string, p Place) *state.Problem {
	switch {
	case !clusterName.MatchString(name) || strings.Contains(name, ".."):
		return state.Invalid("config_error", "invalid cluster name %.80q: expected a domain name of at most 64 characters, such as cluster.local", name)
	case !userName.MatchString(user):
		return state.Invalid("config_error", "invalid user name %.80q: expected an email address or a single word such as admin", user)
	case checkPassword(password) != nil:
		return checkPassword(password)
	}
	at, problem := m.here(p)
	if problem != nil {
		return problem
	}
	return m.start(Creating, func(ctx context.Context) error {
		id, err := random()
		if err != nil {
			return err
		}
		now := time.Now()
		s := state.New(id, name, now)
		if s.Cluster.Authority, err = trust.NewAuthority(id, now); err != nil {
			return err
		}
		login, err := trust.NewLogin(password)
		if err != nil {
			return err
		}
		login.Since = now.UTC().Truncate(time.Second)
		s.Cluster.Users[user] = &state.User{ID: 1, Email: user, Name: "Administrator", Login: login, Roles: []int{state.Administrators}}
		s.Cluster.LastMachine, at.ID, at.Joined = 1, 1, s.Cluster.Created
		s.Machines[1] = at
		secret, err := random()
		if err != nil {
			return err
		}
		d := &state.Database{ID: state.System, Created: s.Cluster.Created, Status: state.Active, Secret: secret, Release: m.servers.Newest(), Wanted: state.Wanted{
			Name: "system", Port: host.SystemPort, Shards: 1, Replicated: true, Eviction: "noeviction", Sync: "always"}}
		s.Databases[state.System] = d
		s.AddMember(d, 1)
		return m.enter(ctx, s, 1, func(db *system.DB) error {
			return db.Commit(ctx, id, &state.State{}, s, []system.Event{{Time: now, Type: events.ClusterCreated, Severity: "INFO", Who: user, Machine: 1}})
		})
	})
}

// enter has this machine be one of a cluster. From the moment when machine.json is there it is one, whatever happens; before it none.
func (m *Manager) enter(ctx context.Context, s *state.State, machine int, first func(*system.DB) error) (err error) {
	if m.addresses, err = cluster.OpenAddressBook(m.path("addresses.json")); err != nil {
		return err
	}
	if err := m.host.Certify(s, machine); err != nil {
		return err
	}
	d := s.Databases[state.System]
	name := serverName(state.System, d.MemberOn(machine))
	if err := m.servers.Run(name, d.Release, m.host.Config(s, d, machine)); err != nil {
		return err
	}
	db := system.Open(m.servers.Socket(name))
	defer db.Close()
	if err := m.answers(ctx, db, name, first != nil); err != nil {
		return err
	}
	if first != nil {
		if err := first(db); err != nil {
			return err
		}
	}
	if err := s.Save(m.path("state.json")); err != nil {
		return err
	}
	own := &identity{Cluster: s.Cluster.ID, Machine: machine}
	if err := state.WriteJSON(m.path("machine.json"), own); err != nil {
		return err
	}
	return m.begin(own, s)
}

// answers waits for the system database on this machine, which is empty or has the state.
func (m *Manager) answers(ctx context.Context, db *system.DB, name string, empty bool) error {
	for {
		_, err := db.Load(ctx)
		if err == nil || empty && errors.Is(err, system.ErrEmpty) {
			return nil
		}
		for _, one := range m.servers.Status() {
			if one.Name == name && one.Problem != "" {
				return errors.New("cannot start the system database: " + one.Problem)
			}
		}
		select {
		case <-ctx.Done():
			return errors.Join(errors.New("the system database is not responding"), err)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// here describes this machine.
func (m *Manager) here(p Place) (*state.Machine, *state.Problem) {
	p.Address = cmp.Or(p.Address, m.opt.Address, firstAddress())
	ip := net.ParseIP(p.Address)
	if ip == nil || ip.IsUnspecified() || ip.IsMulticast() {
		return nil, state.Invalid("config_error", "%.80q is not an address of this machine", p.Address)
	}
	if l, err := net.Listen("tcp", net.JoinHostPort(p.Address, "0")); err != nil {
		return nil, state.Invalid("config_error", "%s is not an address of this machine: %v", p.Address, err)
	} else {
		_ = l.Close() // it was only to see whether that works
	}
	if problem := state.CheckZone(p.Zone); problem != nil {
		return nil, problem
	}
	for _, e := range p.External {
		if net.ParseIP(e) == nil {
			return nil, state.Invalid("config_error", "%.80q is not an IP address", e)
		}
	}
	return &state.Machine{Name: hostname(), Address: p.Address, External: p.External, Zone: p.Zone, Cores: runtime.NumCPU(), Memory: m.memory(),
		PortOffset: m.opt.PortOffset}, nil
}

// firstAddress returns an address that others can reach, or 127.0.0.1 if there is none.
func firstAddress() string {
	for _, ip := range addresses() {
		if !ip.IsLoopback() && !ip.IsLinkLocalUnicast() {
			return ip.String()
		}
	}
	return "127.0.0.1"
}

// addresses returns all addresses of this machine.
func addresses() (all []net.IP) {
	list, err := net.InterfaceAddrs()
	if err != nil {
		return nil
	}
	for _, a := range list {
		if n, ok := a.(*net.IPNet); ok {
			all = append(all, n.IP)
		}
	}
	return all
}

// random returns an ID or secret that nobody can guess.
func random() (string, error) {
	b := make([]byte, 20)
	_, err := rand.Read(b)
	return hex.EncodeToString(b), err
}
