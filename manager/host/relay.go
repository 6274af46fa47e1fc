package host

import (
	"net"
	"time"

	"github.com/quorate/quorate/manager/relay"
	"github.com/quorate/quorate/manager/state"
)

// A database answers at its port on every machine: its members by themselves, and where it has none the relay passes clients on.

// portFree is how long a member waits until the relay has given its port up.
const portFree = 2 * time.Second

// passOn has the relay do what a state says, and reports whether there is one.
func (h *Host) passOn(s *state.State, id int) bool {
	c := &relay.Config{Ports: map[int]relay.Route{}}
	if at := s.Machines[id].Address; listens(at) == at {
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

// awaitPort waits until a port of this machine is free for a member that begins.
func (h *Host) awaitPort(s *state.State, id, port int) {
	for began := time.Now(); time.Since(began) < portFree; time.Sleep(20 * time.Millisecond) {
		l, err := net.Listen("tcp", s.Machines[id].Host(port))
		if err == nil {
			_ = l.Close() // it was only to see whether that works
			return
		}
	}
}

// StopRelay has nobody's clients passed on any more.
func (h *Host) StopRelay() error {
	h.relaying.Lock()
	defer h.relaying.Unlock()
	if !h.relays {
		return nil
	}
	return h.Servers.Relay(&relay.Config{})
}
