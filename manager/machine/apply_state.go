package machine

import (
	"context"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/state"
)

// stateApplier has this machine be as a state says: it is the cluster.Host.
type stateApplier struct {
	ctx   context.Context // of the manager
	id    int
	host  *host.Host
	peers *peers
	log   hclog.Logger
}

// Removed has the machine leave the cluster.
func (a stateApplier) Removed() { a.peers.dismissed.Store(true) }

// Apply has the machine trust whom a state says, and run what it says.
func (a stateApplier) Apply(s *state.State) {
	if err := a.host.FollowAuthority(s, a.id, a.peers.connect); err != nil {
		a.log.Error("cannot issue the machine's certificate", "reason", err)
	}
	a.host.Apply(s, a.id)
}

// Sweep removes servers that the cluster doesn't know any more.
func (a stateApplier) Sweep(s *state.State) error { return a.host.Sweep(a.ctx, s, a.id) }
