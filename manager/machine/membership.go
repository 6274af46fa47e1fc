package machine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/manager/actions"
	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/servers"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// membership takes the machine into a cluster and out of it. It owns machine.json, whose existence
// decides whether the machine is a member. At most one Create or Join runs at a time.
type membership struct {
	*core
	host    *host.Host
	servers *servers.Set
	peers   *peers
	// begin starts the manager's background work once the machine is in a cluster.
	begin func(*identity, *state.State, *cluster.AddressBook) error

	addresses *cluster.AddressBook // Opened by resume or enter.

	mu       sync.Mutex
	progress Progress
}

// identity is the content of machine.json.
type identity struct {
	Cluster string `json:"cluster"`
	Machine int    `json:"machine"`
}

// resume starts the servers from the local state file, even if no other machine responds.
func (m *membership) resume() error {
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
	if err := m.updateAddress(s, own.Machine); err != nil {
		return err
	}
	if s, err = m.catchUp(own, s); s == nil || err != nil {
		return err
	}
	return m.begin(own, s, m.addresses)
}

// clean removes the remains of an interrupted Create or Join.
func (m *membership) clean() error {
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

// updateAddress checks whether this machine still has its address, and records the new one if not.
func (m *membership) updateAddress(s *state.State, id int) error {
	was := m.addresses.Locate(s).Machines[id].Address
	at := m.opt.Address
	if l, err := net.Listen("tcp", net.JoinHostPort(was, "0")); err == nil {
		at = cmp.Or(at, was)
		_ = l.Close() // The listener was only a probe.
	}
	if at == "" {
		at = firstAddress()
	}
	if at == was {
		return nil
	}
	m.opt.Log.Warn("this machine's address changed", "before", was, "now", at)
	_, err := m.addresses.Note(map[int]cluster.MachineAddress{id: {Address: at, Since: time.Now().UnixMilli()}})
	return err
}

// The values of Progress.State, as Redis Enterprise names them.
const (
	Idle      = "idle"
	Creating  = "creating_cluster"
	Joining   = "joining_cluster"
	Recovers  = "recovering_cluster"
	Erroneous = "error"
	Completed = "completed"
)

// Progress is the status of creating, joining or recovering a cluster.
type Progress struct {
	State      string
	Code, Text string // Set after an error.
	Began, End time.Time
}

// Progress implements [Manager.Progress].
func (m *membership) Progress() Progress {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.progress
	if p.State == "" {
		p.State = Idle
	}
	if m.State() != nil && p.State == Idle { // The machine joined before this process started.
		p.State, p.Began = Completed, m.State().Cluster.Created
		p.End = p.Began
	}
	if s := m.State(); s != nil && s.Recovery != nil {
		p = Progress{State: Recovers, Began: time.UnixMilli(s.Cluster.Generation)}
	}
	return p
}

// start runs a Create or Join in the background and records its outcome.
func (m *membership) start(kind string, run func(context.Context) error) *state.Problem {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now := m.progress.State; m.State() != nil || now == Creating || now == Joining {
		return &state.Problem{Code: "already_bootstrapped", Text: "this machine is already in a cluster, or is creating or joining one", Busy: true}
	}
	m.progress = Progress{State: kind, Began: time.Now()}
	m.spawn(func() {
		ctx, cancel := context.WithTimeout(m.ctx, 2*time.Minute)
		defer cancel()
		err := run(ctx)
		if err != nil {
			err = errors.Join(err, m.rollBack())
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		m.progress.End = time.Now()
		if err == nil {
			m.progress.State = Completed
			return
		}
		m.opt.Log.Error("cannot create or join the cluster", "reason", err)
		p := &state.Problem{Code: "internal_error"}
		errors.As(err, &p)
		m.progress.State, m.progress.Code, m.progress.Text = Erroneous, p.Code, err.Error()
	})
	return nil
}

// rollBack cleans up after a failed Create or Join.
func (m *membership) rollBack() error {
	if m.cluster.Load() != nil {
		return nil // The machine is already a member.
	}
	return m.clean()
}

// enter starts the local member of the system database and makes this machine part of the cluster.
// Writing machine.json is the commit point. For a new cluster, first stores the initial state.
func (m *membership) enter(ctx context.Context, s *state.State, machine int, first func(*system.DB) error) (err error) {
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
	if err := m.awaitSystemDatabase(ctx, db, name, first != nil); err != nil {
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
	return m.begin(own, s, m.addresses)
}

// awaitSystemDatabase waits until the local member of the system database returns the state. If
// empty is set, an empty database is also accepted.
func (m *membership) awaitSystemDatabase(ctx context.Context, db *system.DB, name string, empty bool) error {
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
		if !retry.Sleep(ctx, 20*time.Millisecond) {
			return errors.Join(errors.New("the system database is not responding"), err)
		}
	}
}
