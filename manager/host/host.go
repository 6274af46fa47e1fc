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

// Servers are the server processes of a machine, as *servers.Set runs them.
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

// Options say what a host works with.
type Options struct {
	Dir     string // of the manager
	Version string // of its program
	Servers Servers
	Log     hclog.Logger
	// DefaultUser returns what the user may do that clients of a database are without a name, as rules for ACL SETUSER.
	DefaultUser func(w *state.Wanted) []string
	// Settle has a database know who may do what there, as the newest state says, and returns when it does.
	Settle func(ctx context.Context, database int) error
}

// Host is this machine. Safe for concurrent use, but for Apply and Sweep, which one calls at a time.
type Host struct {
	Options
	began time.Time
	pair  atomic.Pointer[tls.Certificate]
	trust atomic.Pointer[Trust] // with the Unix time of the change as For; nil: it isn't in a cluster
	// names are the machines' names that the servers' certificate covers; nil before there is one.
	names atomic.Pointer[[]string]
	// certifying keeps a renewal and a change of the names from writing the files at the same time.
	certifying sync.Mutex

	relaying sync.Mutex
	relays   bool // a relay runs here, or has run; guarded by relaying
}

// New returns this machine, with what an earlier manager has left running.
func New(o Options) *Host {
	_, absent := os.Stat(filepath.Join(o.Dir, "servers", "relay"))
	return &Host{Options: o, began: time.Now(), relays: absent == nil}
}

func (h *Host) path(name string) string { return filepath.Join(h.Dir, name) }

// Apply has the machine run the servers that a state puts there, with the configuration that follows from it. What fails goes into the log.
func (h *Host) Apply(s *state.State, id int) {
	relays := h.passOn(s, id)
	for _, d := range s.Databases {
		member := d.RunsOn(id)
		if member == nil {
			continue
		}
		if err := h.writeClients(d); err != nil {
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
		if err := h.writeArchive(s, d, member); err != nil { // it says itself that it can't write an archive
			h.Log.Error("cannot write the credentials for a database's log archive", "database", d.Wanted.Name, "reason", err)
		}
		if member.Recover != 0 && (s.Recovery == nil || d.ID == state.System) { // nothing is given up before the cluster goes on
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

// Sweep removes servers that the cluster doesn't know any more, with their data. The state has to be one that the system database has had: what
// this machine kept may be older. Numbers of members are never used twice.
func (h *Host) Sweep(ctx context.Context, s *state.State, id int) error {
	names, err := h.Servers.Names()
	if err != nil {
		return err
	}
	given := map[string]bool{}     // up: they may have writes that nobody else has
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
				given[state.ServerName(d.ID, &state.Member{ID: member})] = true
			}
		}
	}
	stopper, canStop := h.Servers.(serverStopper)
	for _, name := range names {
		switch {
		case strings.HasPrefix(name, "system-") && s.Machines[id] != nil && s.Databases[state.System].RunsOn(id) == nil:
			// It is how we know; it goes when the machine leaves.
		case suspended[name] && canStop:
			err = errors.Join(err, stopper.Stop(ctx, name))
		case given[name]:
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
