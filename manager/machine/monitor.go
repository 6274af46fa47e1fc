package machine

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/state"
)

// Where this machine is, and how it finds the others: see cluster.AddressBook.

// ownAddress finds out whether this machine still has its address, and which one it has if not.
func (m *Manager) ownAddress(s *state.State, id int) error {
	was := m.addresses.Locate(s).Machines[id].Address
	at := m.opt.Address
	if l, err := net.Listen("tcp", net.JoinHostPort(was, "0")); at == "" && err == nil {
		at = was
		_ = l.Close() // it was only to see whether that works
	}
	if at == "" {
		at = firstAddress()
	}
	if at == was {
		return nil
	}
	m.opt.Log.Warn("this machine's address changed", "before", was, "now", at)
	_, err := m.addresses.Note(map[int]cluster.MachineAddress{id: {Address: at, Since: time.Now().UnixMilli()}})
	return err
}

// learn takes in where another machine says that machines are. If that is news the servers here get it, too: those that find nobody at the old
// addresses begin again with the new ones.
func (m *Manager) learn(all map[int]cluster.MachineAddress) {
	if m.cluster.Load().Learn(all) {
		m.host.Wake(m.ctx, m.State(), m.Machine())
	}
}

// seek looks for machines that don't answer where they were: at the addresses that their hosts' names have now, and that somebody has named. Those
// with other port offsets may be at this machine's own.
func (m *Manager) seek() {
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
				m.learn(r.Seats)
			}
		}
		cancel()
	}
}

// watch keeps looking whether the other machines are up.
func (m *Manager) watch() {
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
		m.pause(pulseEvery)
	}
}
