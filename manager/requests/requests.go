// Package requests validates and records requests to change a cluster, such as changing databases,
// removing machines and moving shards. Each request is decided at once, with the reason if it can't
// be met. What is accepted is stored, and the leading manager brings it about: see package control.
//
//   - databases.go: databases; changed.go: how the log describes a change
//   - upgrade.go: they get the release of the managers
//   - move.go: their shards are to be elsewhere, or to be led from elsewhere
//   - adopt.go, reach.go: servers that were started by hand (package adopt) become databases
//   - machines.go: machines; zones.go: their zones
package requests

import (
	"context"
	"sync/atomic"

	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/survey"
)

// Machines are the managers of all machines.
type Machines interface {
	control.Machines
	// Reach returns why a machine doesn't reach an address, "" if it does.
	Reach(ctx context.Context, machine int, address string) string
}

// Requests decides them. Safe for concurrent use.
type Requests struct {
	Cluster  *atomic.Pointer[cluster.Cluster] // there are no requests before this machine is in one
	Machines Machines
	Surveyor *survey.Surveyor
	Release  string // that this manager has brought
	Rights   int    // of the users of new databases
}

func (q *Requests) state() *state.State { return q.Cluster.Load().State() }
