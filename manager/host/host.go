// Package host manages the processes on the local machine: the servers that the cluster's state
// assigns to it, and the relay for databases that have no node on it.
//
// [Host.Apply] derives their configuration and certificates from the state, and package servers
// runs the processes. A [Host] also executes the leading manager's commands ([Operation]) on local
// servers, and describes the machine in a [Report].
//
// Users can lose their permissions while a machine is down. A starting server therefore waits for
// the leading manager to update its users before it admits clients (see admission.go).
package host

import (
	"context"
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/manager/relay"
	"github.com/quorate/quorate/manager/servers"
	"github.com/quorate/quorate/manager/state"
)

// Servers controls the server processes of a machine. *servers.Set implements it.
type Servers interface {
	Run(name, release, config string) error
	Recover(name string, order int64) error
	Refuse(name, why string)
	Restart(name string) error
	Delete(ctx context.Context, name string) error
	Retire(name string)
	SetAside(ctx context.Context, name string) error
	Relay(c *relay.Config) error
	Prune(used map[string]bool)

	Names() ([]string, error)
	Has(name string) bool
	Status() []servers.Status
	Socket(name string) string
	Operator(name string) *redis.Client
	Newest() string
	Releases() []string
}

// serverStopper extends Servers, which is a released interface and cannot gain methods.
type serverStopper interface {
	Stop(ctx context.Context, name string) error
}

var _ serverStopper = (*servers.Set)(nil)

// Options configures a Host.
type Options struct {
	Dir     string // the manager's directory
	Version string // the manager's version
	Servers Servers
	Log     hclog.Logger
	// DefaultUser returns the ACL SETUSER rules of a database's default user.
	DefaultUser func(w *state.Wanted) []string
	// Settle updates a database's users and permissions from the newest state, and waits until that
	// is done.
	Settle func(ctx context.Context, database int) error
}

// Host manages the local machine. It is safe for concurrent use, except that calls to Apply and
// Sweep must be serialized.
type Host struct {
	Options
	began time.Time
	pair  atomic.Pointer[tls.Certificate]
	trust atomic.Pointer[Trust] // For holds the monotonic time of the change; nil outside a cluster
	// names are the machines' names that the servers' certificate covers; nil before there is one.
	names atomic.Pointer[[]string]
	// certifying keeps a renewal and a change of the names from writing the files at the same time.
	certifying sync.Mutex

	relaying sync.Mutex
	relays   bool // a relay runs here, or has run; guarded by relaying
}

// New returns a Host, which takes over any relay that an earlier manager left running.
func New(o Options) *Host {
	_, absent := os.Stat(filepath.Join(o.Dir, "servers", "relay"))
	return &Host{Options: o, began: time.Now(), relays: absent == nil}
}

func (h *Host) path(name string) string { return filepath.Join(h.Dir, name) }

// Apply configures and starts the relay and the servers that s assigns to machine id. It logs
// failures.
func (h *Host) Apply(s *state.State, id int) {
	relays := h.configureRelay(s, id)
	for _, d := range s.Databases {
		member := d.RunsOn(id)
		if member == nil {
			continue
		}
		if err := h.writeClientCAs(d); err != nil {
			h.Log.Error("cannot write the client certificates", "database", d.Wanted.Name, "reason", err)
			continue
		}
		name := state.ServerName(d.ID, member)
		if member.Joined && len(d.Members) == 1 && !h.Servers.Has(name) {
			h.Servers.Refuse(name, "its data directory, which held the only replica, is missing. Delete the database, or restore the directory and restart the manager")
			continue
		}
		if relays && !h.Servers.Has(name) {
			h.awaitPort(s, id, d.PortOf(member))
		}
		if err := h.writeCertificates(s, d, member); err != nil {
			h.Log.Error("cannot write a database's certificates", "database", d.Wanted.Name, "reason", err)
			continue
		}
		// Start the server even if this fails. It reports the failing archive itself.
		if err := h.writeArchive(s, d, member); err != nil {
			h.Log.Error("cannot write the credentials for a database's log archive", "database", d.Wanted.Name, "reason", err)
		}
		// Recovering a database can discard writes, so it waits until the cluster's own recovery is
		// committed.
		if member.Recover != 0 && (s.Recovery == nil || d.ID == state.System) {
			if err := h.Servers.Recover(name, member.Recover); err != nil {
				h.Log.Error("cannot request the recovery of a server", "database", d.Wanted.Name, "reason", err)
				continue
			}
		}
		if err := h.Servers.Run(name, d.Release, h.Config(s, d, id)+h.archiveConfig(s, d, member)); err != nil {
			h.Log.Error("cannot start a server", "database", d.Wanted.Name, "reason", err)
		}
	}
	used := map[string]bool{}
	for _, d := range s.Databases {
		used[d.Release] = true
	}
	h.Servers.Prune(used)
}

// Sweep removes the servers that s no longer assigns to this machine, normally with their data. s
// must have been committed in the system database, because the local state file may be outdated.
// Member IDs are never reused, so a deleted server is never needed again.
func (h *Host) Sweep(ctx context.Context, s *state.State, id int) error {
	names, err := h.Servers.Names()
	if err != nil {
		return err
	}
	abandoned := map[string]bool{} // Dropped by a recovery; they may hold the only copy of writes.
	suspended := map[string]bool{} // A canceled adoption may need their votes again.
	for _, d := range s.Databases {
		if member := d.MemberOn(id); member != nil && d.Adoption != nil && d.Adoption.Off && d.Status != state.Deleting {
			suspended[state.ServerName(d.ID, member)] = true
		}
		if member := d.RunsOn(id); member != nil {
			names = slices.DeleteFunc(names, func(n string) bool { return n == state.ServerName(d.ID, member) })
		}
		if d.Loss != nil && d.Status != state.Deleting {
			for _, member := range d.Loss.Members {
				abandoned[state.ServerName(d.ID, &state.Member{ID: member})] = true
			}
		}
	}
	stopper, canStop := h.Servers.(serverStopper)
	for _, name := range names {
		switch {
		case strings.HasPrefix(name, "system-") && s.Machines[id] != nil && s.Databases[state.System].RunsOn(id) == nil:
			// The manager reads the state through this server. It is deleted when the machine
			// leaves.
		case suspended[name] && canStop:
			err = errors.Join(err, stopper.Stop(ctx, name))
		case abandoned[name]:
			h.Log.Warn("a server was removed by a recovery while this machine was offline; its data is kept until you delete it", "server", name)
			err = errors.Join(err, h.Servers.SetAside(ctx, name))
		case h.lastWritesPending(s, name):
			h.Servers.Retire(name)
		default:
			h.Log.Info("deleting a server that the cluster no longer uses", "server", name)
			err = errors.Join(err, h.Servers.Delete(ctx, name))
		}
	}
	return err
}
