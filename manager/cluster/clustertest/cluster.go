// Package clustertest provides a cluster with an in-memory system database for tests.
package clustertest

import (
	"context"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// Cluster is a test cluster as seen from machine 1.
type Cluster struct {
	*cluster.Cluster
	Database *Database
	Host     *Host
}

// New returns a cluster in which every machine has a member of the system database. Machine 1 has
// the primary.
func New(t testing.TB, machines int) *Cluster {
	t.Helper()
	s := state.New("id", "cluster.local", time.Now())
	d := &state.Database{ID: state.System, Status: state.Active}
	s.Databases[state.System] = d
	for id := 1; id <= machines; id++ {
		s.Machines[id] = &state.Machine{ID: id, Address: "127.0.0.1", PortOffset: 10 * id, Memory: 8 << 30}
		s.AddMember(d, id).Joined = true
	}
	dir := t.TempDir()
	book, err := cluster.OpenAddressBook(filepath.Join(dir, "addresses.json"))
	if err != nil {
		t.Fatal(err)
	}
	c := &Cluster{Database: &Database{now: s, changed: make(chan struct{}), leads: true}, Host: &Host{}}
	c.Cluster = cluster.New(cluster.Options{Machine: 1, Database: c.Database, Host: c.Host, Addresses: book, File: filepath.Join(dir, "state.json"),
		Log: hclog.NewNullLogger(), Newer: func(context.Context, *state.State) error { return nil }, Unanswered: func() {}}, s)
	return c
}

// Set changes the state without an event, as another machine could.
func (c *Cluster) Set(t testing.TB, edit func(*state.State)) {
	t.Helper()
	c.Database.Set(edit)
	if err := c.Refresh(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// Happened returns the types of the logged events, the oldest first.
func (c *Cluster) Happened(t testing.TB) (types []string) {
	t.Helper()
	events, err := c.Events(t.Context(), 1000, time.Time{}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	for _, event := range slices.Backward(events) {
		types = append(types, event.Type)
	}
	return types
}

var _ cluster.Database = &system.DB{} // the real implementation
