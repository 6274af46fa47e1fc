package machine

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"net"
	"os"
	"regexp"
	"runtime"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
	"github.com/quorate/quorate/manager/trust"
)

// This file creates a new cluster with this machine as its only member ("quorate manager create").
// It builds the first state: a certificate authority, an administrator, and the system database,
// which is the Quorate server in which the managers store that state. Other machines then join with
// the administrator's password (join.go).

// Place holds the network location of a machine that creates or joins a cluster.
type Place struct {
	Address  string // For other machines. The default is the manager's own, or the first routable one.
	External []string
	Zone     string
}

var (
	clusterName = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9.-]{0,62}[A-Za-z0-9])?$`)
	// Basic authentication forbids a colon.
	userName = regexp.MustCompile(`^[^\s@<>&":]{1,100}(@[^\s@<>&":]{1,100})?$`)
)

// Create implements [Manager.Create].
func (m *membership) Create(name, user, password string, p Place) *state.Problem {
	switch {
	case !clusterName.MatchString(name) || strings.Contains(name, ".."):
		return state.Invalid("config_error", "invalid cluster name %.80q: expected a domain name of at most 64 characters, such as cluster.local", name)
	case !userName.MatchString(user):
		return state.Invalid("config_error", "invalid user name %.80q: expected an email address or a single word such as admin", user)
	case checkPassword(password) != nil:
		return checkPassword(password)
	}
	at, problem := m.describe(p)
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

// describe validates p and returns this machine's entry for the cluster state.
func (m *membership) describe(p Place) (*state.Machine, *state.Problem) {
	p.Address = cmp.Or(p.Address, m.opt.Address, firstAddress())
	ip := net.ParseIP(p.Address)
	if ip == nil || ip.IsUnspecified() || ip.IsMulticast() {
		return nil, state.Invalid("config_error", "%.80q is not an address of this machine", p.Address)
	}
	if l, err := net.Listen("tcp", net.JoinHostPort(p.Address, "0")); err != nil {
		return nil, state.Invalid("config_error", "%s is not an address of this machine: %v", p.Address, err)
	} else {
		_ = l.Close() // The listener was only a probe.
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

// random generates an unguessable ID or secret.
func random() (string, error) {
	b := make([]byte, 20)
	_, err := rand.Read(b)
	return hex.EncodeToString(b), err
}

// checkPassword validates the password of a cluster's first administrator.
func checkPassword(password string) *state.Problem {
	if len(password) < 8 || len(password) > 128 {
		return state.Invalid("config_error", "the password must have 8 to 128 characters")
	}
	return nil
}

// hostname returns the machine's name, or the error's text if it is unknown.
func hostname() string {
	name, err := os.Hostname()
	return cmp.Or(name, fmt.Sprint(err))
}
