// Package cluster holds one machine's view of the cluster's state. A [Cluster] follows the system
// database, and caches the state in a file for use while that database is unavailable.
//
// [Cluster.Change] commits a change together with its events. [WithPrecondition] makes it fail if a
// resource has changed since the caller read it. An [AddressBook] tracks the machines' current
// addresses outside the state, because the system database has no majority if they all change at
// once.
//
// A [Host] applies the state to this machine, and package control acts on it for the whole cluster.
// This package imports neither implementation, so it also works with an in-memory database (package
// clustertest).
package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// Database is the system database. *system.DB implements it.
type Database interface {
	Load(ctx context.Context) (*state.State, error)
	Await(ctx context.Context, revision int64) error
	Commit(ctx context.Context, id string, from, to *state.State, events []system.Event) error
	Restore(ctx context.Context, s *state.State) error
	Renew(ctx context.Context, was, to *state.State) error
	Leads(ctx context.Context) (bool, error)
	Events(ctx context.Context, most int, since, until time.Time) ([]system.Event, error)
}

// Host applies the state to the local machine. Its methods are never called concurrently.
type Host interface {
	// Apply configures the machine according to s, and logs any failures.
	Apply(s *state.State)
	// Sweep removes the servers and files that s no longer contains. s always comes from the system
	// database, never from the local file.
	Sweep(s *state.State) error
	// Removed is called when this machine is no longer in the cluster.
	Removed()
}

// Options holds the dependencies of a Cluster.
type Options struct {
	Machine   int // the ID of this machine
	Database  Database
	Host      Host
	Addresses *AddressBook
	File      string // the path of the local state file
	Log       hclog.Logger
	// Newer returns an error if another machine may have a newer state than s.
	Newer func(ctx context.Context, s *state.State) error
	// Unanswered is called repeatedly while the system database is unavailable.
	Unanswered func()
}

// Cluster is one machine's view of the cluster. Safe for concurrent use.
type Cluster struct {
	Options
	news     chan struct{} // capacity 1; signals a state change
	changing changeLock

	stored atomic.Pointer[state.State] // as stored in the system database
	view   atomic.Pointer[state.State] // stored, with the current addresses
	read   atomic.Pointer[time.Time]   // time of the last successful load
	newest freshness
	recent atomic.Pointer[[]system.Event] // see CacheEvents

	removed atomic.Bool // this machine isn't in the cluster any more

	accepting sync.Mutex // serializes saving a state and applying it to the host
	replaced  bool       // Replace has written the file; guarded by accepting
}

// New returns a Cluster with the initial state s, and applies s to the host.
func New(o Options, s *state.State) *Cluster {
	c := &Cluster{Options: o, news: make(chan struct{}, 1), changing: make(changeLock, 1)}
	c.apply(s) // c is not shared yet, so no lock is needed
	return c
}

// State returns the last known state with the machines' current addresses. It must not be modified.
func (c *Cluster) State() *state.State { return c.view.Load() }

// Stored returns the state as it is stored in the system database, or will be after a recovery. It
// must not be modified.
func (c *Cluster) Stored() *state.State { return c.stored.Load() }

// Machine returns the ID of this machine.
func (c *Cluster) Machine() int { return c.Options.Machine }

// Moved returns the current machine addresses that differ from those in the system database.
func (c *Cluster) Moved() map[int]string { return c.Addresses.Moved(c.Stored()) }

// AsOf returns when the state was last loaded from the system database, or the zero time if it has
// only been read from the file.
func (c *Cluster) AsOf() time.Time {
	if at := c.read.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

// News returns a channel that signals state changes to a single receiver.
func (c *Cluster) News() <-chan struct{} { return c.news }

// Leads reports whether the leader of the system database is on this machine.
func (c *Cluster) Leads(ctx context.Context) (bool, error) { return c.Database.Leads(ctx) }

// Events returns a limited number of events between two times, the newest first.
func (c *Cluster) Events(ctx context.Context, most int, since, until time.Time) ([]system.Event, error) {
	return c.Database.Events(ctx, most, since, until)
}
