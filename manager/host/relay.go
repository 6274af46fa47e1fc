package host

import (
	"net"
	"time"

	"github.com/quorate/quorate/manager/relay"
	"github.com/quorate/quorate/manager/state"
)

// A database is reachable at its port on every machine. Where no member listens on that port, the
// relay process forwards connections to one.

// portReleaseTimeout is how long a new member waits for the relay to release its port.
const portReleaseTimeout = 2 * time.Second

// configureRelay updates the relay's routes from s, and reports whether this machine has a relay.
func (h *Host) configureRelay(s *state.State, id int) bool {
	c := &relay.Config{Ports: map[int]relay.Route{}}
	if at := s.Machines[id].Address; bindAddresses(at) == at {
		c.Address = at
	}
	for _, n := range s.DatabaseIDs() {
		d := s.Databases[n]
		if member := d.RunsOn(id); member != nil && member.Port == 0 || d.Adoption.On(s.Machines[id]) || d.Status == state.Deleting || d.Status == state.Failed {
			continue
		}
		route := relay.Route{Clients: d.Wanted.Clients}
		for _, member := range d.AskedFirst() {
			if member.Joined && !member.Empty {
				route.Members = append(route.Members, s.HostOf(d, member))
			}
		}
		if len(route.Members) > 0 {
			c.Ports[s.Machines[id].Port(d.Wanted.Port)] = route
		}
	}
	h.relaying.Lock()
	defer h.relaying.Unlock()
	if len(c.Ports) == 0 && !h.relays {
		return false // most clusters need none
	}
	h.relays = true
	if err := h.Servers.Relay(c); err != nil {
		h.Log.Error("cannot relay clients to other machines", "reason", err)
	}
	return true
}

// awaitPort waits up to portReleaseTimeout for a local port to become free.
func (h *Host) awaitPort(s *state.State, id, port int) {
	for began := time.Now(); time.Since(began) < portReleaseTimeout; time.Sleep(20 * time.Millisecond) {
		l, err := net.Listen("tcp", s.Machines[id].Host(port))
		if err == nil {
			_ = l.Close() // only a probe
			return
		}
	}
}

// StopRelay removes all routes, so that the relay accepts no more connections.
func (h *Host) StopRelay() error {
	h.relaying.Lock()
	defer h.relaying.Unlock()
	if !h.relays {
		return nil
	}
	return h.Servers.Relay(&relay.Config{})
}
