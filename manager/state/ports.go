package state

import (
	"net"
	"strconv"
)

// Several machines may have one address: three managers on a computer that has only 127.0.0.1, or containers that share a network. Then each has
// an offset, which is added to all its ports: with 100 its API is at 9543, and the database at port 12000 is at 12100 there. So who knows one
// port of a machine knows all. Everywhere else a port is the usual one, as without an offset; Machine.Port and Machine.Host return the real one.
//
// The other way was to give every database a port of its own on each machine, and to store them. Then nothing could collide by a sum, as it can
// now; but clients would have to look up each port, also where a database has no member.

// MaxPortOffset keeps the highest port of members' links below those that Linux gives to outgoing connections, from 32768 on.
const MaxPortOffset = 2700

// firstManagerPort and lastManagerPort are the ports of the managers.
const firstManagerPort, lastManagerPort = 9443, 9446

// Port returns which port of the machine a usual one is.
func (m *Machine) Port(usual int) int { return usual + m.PortOffset }

// Host returns the machine's address and a usual port as one text.
func (m *Machine) Host(usual int) string {
	return net.JoinHostPort(m.Address, strconv.Itoa(m.Port(usual)))
}

// HostOf returns where the clients of a member are served, as one text.
func (s *State) HostOf(d *Database, member *Member) string {
	return s.Machines[member.Machine].Host(d.PortOf(member))
}

// Is reports whether two descriptions are of one machine: there can't be two at the same ports.
func (m *Machine) Is(other *Machine) bool {
	return m.Address == other.Address && m.PortOffset == other.PortOffset
}

// Ports returns those that a new database can't have: others have them, or would have their members' links there.
func (s *State) Ports() map[int]bool {
	all := map[int]bool{}
	for _, port := range s.served() {
		s.take(all, port)
	}
	for by := range s.distances() {
		for port := firstManagerPort; by != 0 && port <= lastManagerPort; port++ { // CheckPort refuses the usual ones
			all[port+by], all[port+by-LinkPorts] = true, true
		}
	}
	return all
}

// served returns the ports of clients that databases have, or members meanwhile.
func (s *State) served() (all []int) {
	for _, id := range s.DatabaseIDs() {
		d := s.Databases[id]
		for _, m := range append([]*Member{{}}, d.Members...) {
			all = append(all, d.PortOf(m))
		}
	}
	return all
}

// take adds those ports that no other database can have beside one at a port.
func (s *State) take(all map[int]bool, port int) {
	for by := range s.distances() {
		all[port+by], all[port+by+LinkPorts], all[port+by-LinkPorts] = true, true, true
	}
}

// distances returns by how much ports of machines with the same address differ, in both directions, and 0.
func (s *State) distances() map[int]bool {
	all := map[int]bool{0: true}
	for _, a := range s.Machines {
		for _, b := range s.Machines {
			if a.Address == b.Address {
				all[a.PortOffset-b.PortOffset] = true
			}
		}
	}
	return all
}

// CheckMachine returns why a new machine can't have its ports, nil if it can: others at its address may need them.
func (s *State) CheckMachine(m *Machine) *Problem {
	if m.PortOffset < 0 || m.PortOffset > MaxPortOffset {
		return Invalid("config_error", "the port offset %d must be between 0 and %d", m.PortOffset, MaxPortOffset)
	}
	var needed []int
	for port := firstManagerPort; port <= lastManagerPort; port++ {
		needed = append(needed, port)
	}
	for _, port := range s.served() {
		needed = append(needed, port, port+LinkPorts)
	}
	taken := map[int]int{} // machines by their ports
	for id, other := range s.Machines {
		for _, port := range needed {
			if other.Address == m.Address {
				taken[other.Port(port)] = id
			}
		}
	}
	for _, port := range needed {
		if id := taken[m.Port(port)]; id != 0 {
			return Invalid("config_error", "with port offset %d, the machine needs port %d, which node %d uses at the same address: start its manager with another --port-offset", m.PortOffset, m.Port(port), id)
		}
		if m.Port(port) > 65535 {
			return Invalid("config_error", "a database uses port %d, which is out of range on a machine with port offset %d", port-LinkPorts, m.PortOffset)
		}
	}
	return nil
}

// CheckPort returns why a database can't have a port that somebody has named, nil if it can. An adopted server brings its own.
func CheckPort(port int, adopted bool) *Problem {
	if !adopted && (port < FirstPort || port > LastPort) {
		return Invalid("port_unavailable", "port: %d must be between %d and %d", port, FirstPort, LastPort)
	}
	if port < 1 || port+LinkPorts > 65535 || port >= firstManagerPort && port <= lastManagerPort || port+LinkPorts >= firstManagerPort && port+LinkPorts <= lastManagerPort {
		return Invalid("port_unavailable", "a database cannot use port %d: the managers reserve ports %d to %d, and replication also needs the database's port plus %d", port, firstManagerPort, lastManagerPort, LinkPorts)
	}
	return nil
}
