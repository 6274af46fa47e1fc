package machine

import (
	"context"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/state"
)

// stateApplier applies the cluster state to this machine. It implements cluster.Host.
type stateApplier struct {
	ctx   context.Context // Done when the manager closes.
	id    int
	host  *host.Host
	peers *peers
	log   hclog.Logger
}

// Removed tells the monitor to take the machine out of the cluster.
func (a stateApplier) Removed() { a.peers.removed.Store(true) }

// Apply updates the trusted CAs and the running servers to match s.
func (a stateApplier) Apply(s *state.State) {
	if err := a.host.FollowAuthority(s, a.id, a.peers.connect); err != nil {
		a.log.Error("cannot issue the machine's certificate", "reason", err)
	}
	a.host.Apply(s, a.id)
}

// Sweep deletes the servers that are no longer in s.
func (a stateApplier) Sweep(s *state.State) error { return a.host.Sweep(a.ctx, s, a.id) }
