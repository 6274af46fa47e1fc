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

// watch keeps looking whether the other machines are up.
func (m *monitor) watch() {
	for m.ctx.Err() == nil {
		m.peers.Look(m.ctx, false)
		if m.peers.dismissed.Load() {
			m.depart()
			return
		}
		if m.peers.overtaken.Load() {
			m.opt.Log.Warn("the cluster was recovered without this machine; restarting the manager with the new state")
			m.beginAnew()
			return
		}
		m.seek()
		m.succeed()
		retry.Sleep(m.ctx, pulseEvery)
	}
}

// seek looks for machines that don't answer where they were: at the addresses that their hosts' names have now, and that somebody has named. Those
// with other port offsets may be at this machine's own.
func (m *monitor) seek() {
	s := m.State()
	own := s.Machines[m.Machine()]
	for id, at := range s.Machines {
		if id == m.Machine() || m.peers.Up(id) {
			continue
		}
		ctx, cancel := context.WithTimeout(m.ctx, 2*time.Second)
		places, _ := net.DefaultResolver.LookupHost(ctx, at.Name) // most machines are away, and not elsewhere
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
