// Package requests validates and records requests to change a cluster, such as changing, upgrading
// or adopting databases, removing machines and moving shards.
//
// [Requests] accepts each request immediately, or rejects it with the reason. An accepted request
// is stored as desired state, which the leading manager then implements (see package control). Its
// completion therefore depends neither on the caller nor on the manager that accepted it.
package requests

import (
	"context"
	"sync/atomic"

	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/survey"
)

// Machines provides access to the managers of all machines.
type Machines interface {
	control.Machines
	// Reach tries a connection from a machine. It returns the error text, or "" on success.
	Reach(ctx context.Context, machine int, address string) string
}

// Requests validates and stores change requests. Safe for concurrent use.
type Requests struct {
	Cluster  *atomic.Pointer[cluster.Cluster] // set before the first request
	Machines Machines
	Surveyor *survey.Surveyor
	Release  string // this manager's release
	Rights   int    // version of the ACL rules for new databases
}

func (q *Requests) state() *state.State { return q.Cluster.Load().State() }
