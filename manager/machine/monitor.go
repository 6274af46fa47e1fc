package machine

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/state"
)

// monitor polls the other machines, and reacts if one has moved, if the leading manager has failed,
// or if the cluster has continued without this machine.
type monitor struct {
	*core
	host   *host.Host
	peers  *peers
	depart func() // Takes the machine out of its cluster.
}

// watch polls the other machines until the manager closes or has to restart.
func (m *monitor) watch() {
	for m.ctx.Err() == nil {
		m.peers.Look(m.ctx, false)
		if m.peers.removed.Load() {
			m.depart()
			return
		}
		if m.peers.superseded.Load() {
			m.opt.Log.Warn("the cluster was recovered without this machine; restarting the manager with the new state")
			m.requestRestart()
			return
		}
		m.findMoved()
		m.takeOver()
		retry.Sleep(m.ctx, pollInterval)
	}
}

// findMoved looks for unresponsive machines at other addresses: those that their hostnames resolve
// to, those in Options.Peers, and this machine's own, which they may share with another port
// offset.
func (m *monitor) findMoved() {
	s := m.State()
	own := s.Machines[m.Machine()]
	for id, at := range s.Machines {
		if id == m.Machine() || m.peers.Up(id) {
			continue
		}
		ctx, cancel := context.WithTimeout(m.ctx, 2*time.Second)
		places, _ := net.DefaultResolver.LookupHost(ctx, at.Name) // Most are down, not moved.
		for _, place := range append(append(places, own.Address), m.opt.Peers...) {
			there := &state.Machine{ID: id, Address: place, PortOffset: at.PortOffset}
			if there.Is(at) || there.Is(own) {
				continue
			}
			r := &Report{}
			if err := m.peers.ask(ctx, there, http.MethodGet, m.peers.reportPath(false), nil, r); err == nil {
				m.peers.learn(r.Seats)
			}
		}
		cancel()
	}
}
