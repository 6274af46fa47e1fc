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

// Database is the system database, as *system.DB has it.
type Database interface {
	Load(ctx context.Context) (*state.State, error)
	Await(ctx context.Context, revision int64) error
	Commit(ctx context.Context, id string, from, to *state.State, events []system.Event) error
	Restore(ctx context.Context, s *state.State) error
	Renew(ctx context.Context, was, to *state.State) error
	Leads(ctx context.Context) (bool, error)
	Events(ctx context.Context, most int, since, until time.Time) ([]system.Event, error)
}

// Host has a machine be as a state says. It is called by one at a time.
type Host interface {
	// Apply has the machine work by a state. What fails goes into the log.
	Apply(s *state.State)
	// Sweep removes what a state doesn't have any more. It is one that the system database has had.
	Sweep(s *state.State) error
	// Removed says that the machine isn't in the cluster any more.
	Removed()
}

// Options say what a cluster's state works with.
type Options struct {
	Machine   int // this one
	Database  Database
	Host      Host
	Addresses *AddressBook
	File      string // that keeps the state
	Log       hclog.Logger
	// Newer returns why another machine may have a newer state than the given one, nil if none has.
	Newer func(ctx context.Context, s *state.State) error
	// Unanswered is called again and again while the system database doesn't answer.
	Unanswered func()
}

// Cluster is a cluster as one machine knows it. Safe for concurrent use.
type Cluster struct {
	Options
	news     chan struct{} // of one: the state is another one
	changing turns

	stored atomic.Pointer[state.State] // as the system database has it
	view   atomic.Pointer[state.State] // the same with present addresses
	read   atomic.Int64                // Unix time in ms when it was last known to be the newest
	newest freshness
	recent atomic.Pointer[[]system.Event] // see CacheEvents

	removed atomic.Bool // this machine isn't in the cluster any more

	accepting sync.Mutex // the file has what is stored, and the host works by it
	replaced  bool       // the file has what another manager is to begin with; guarded by accepting
}

// New returns a cluster with the state that is known of it, and has the host work by that.
func New(o Options, s *state.State) *Cluster {
	c := &Cluster{Options: o, news: make(chan struct{}, 1), changing: make(turns, 1)}
	c.apply(s) // nobody else has it yet
	return c
}

// State returns what is known, with the present addresses of the machines. Nobody changes it.
func (c *Cluster) State() *state.State { return c.view.Load() }

// Stored returns the state as the system database has it, or is to have it. Nobody changes it.
func (c *Cluster) Stored() *state.State { return c.stored.Load() }

// Machine returns the number of this machine.
func (c *Cluster) Machine() int { return c.Options.Machine }

// Moved returns the present addresses of the machines of which the system database has others.
func (c *Cluster) Moved() map[int]string { return c.Addresses.Moved(c.Stored()) }

// AsOf returns when the state was last known to be the newest, the zero time if it has only been read from the file.
func (c *Cluster) AsOf() time.Time {
	if at := c.read.Load(); at != 0 {
		return time.UnixMilli(at)
	}
	return time.Time{}
}

// News returns a channel that somebody can receive from when the state has changed.
func (c *Cluster) News() <-chan struct{} { return c.news }

// Leads reports whether the leader of the system database is on this machine.
func (c *Cluster) Leads(ctx context.Context) (bool, error) { return c.Database.Leads(ctx) }

// Events returns what has happened, the newest first: at most so many, between two times.
func (c *Cluster) Events(ctx context.Context, most int, since, until time.Time) ([]system.Event, error) {
	return c.Database.Events(ctx, most, since, until)
}
