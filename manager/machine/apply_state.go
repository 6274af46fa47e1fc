package machine

import (
	"context"
	"fmt"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/state"
)

// here has this machine be as a state says: it is the cluster.Host.
type here struct {
	ctx   context.Context // of the manager
	id    int
	host  *host.Host
	peers *peers
	log   hclog.Logger
}

// Removed has the machine leave the cluster.
func (h here) Removed() { h.peers.dismissed.Store(true) }

// Apply has the machine trust whom a state says, and run what it says.
func (h here) Apply(s *state.State) {
	if err := h.host.FollowAuthority(s, h.id, h.peers.connect); err != nil {
		h.log.Error("cannot issue the machine's certificate", "reason", err)
	}
	h.host.Apply(s, h.id)
}

// Sweep removes servers that the cluster doesn't know any more.
func (h here) Sweep(s *state.State) error { return h.host.Sweep(h.ctx, s, h.id) }

// newer returns why another machine may have a newer state than this one, nil if none has.
func (m *Manager) newer(ctx context.Context, s *state.State) error {
	own := m.Machine()
	for id, r := range m.peers.Look(ctx, false) {
		if r.Revision > s.Revision || r.Revision == s.Revision && id < own {
			return fmt.Errorf("node %d has the newest state", id)
		}
	}
	for id := range s.Machines {
		if !m.peers.Up(id) {
			return fmt.Errorf("node %d, which may have a newer state, is not responding", id)
		}
	}
	return nil
}
