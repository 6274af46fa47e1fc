package state

import (
	"net"
	"strconv"
)

// Several machines can share an address, such as three managers on 127.0.0.1 or containers in one
// network namespace. Each then has an offset that is added to all its ports: with offset 100, the
// API listens on 9543, and a database with port 12000 on 12100. One port of a machine thus implies
// all others. The state holds base ports; Machine.Port and Machine.Host add the offset.
//
// Storing a port per database and machine would avoid collisions between offset ports, but clients
// would have to look up every port, even on machines where the database has no member.

// MaxPortOffset keeps the highest port for links between members below Linux's ephemeral port
// range, which starts at 32768.
const MaxPortOffset = 2700

// firstManagerPort and lastManagerPort delimit the ports reserved for the managers.
const firstManagerPort, lastManagerPort = 9443, 9446

// Port adds the machine's offset to a base port.
func (m *Machine) Port(usual int) int { return usual + m.PortOffset }

// Host returns the machine's HOST:PORT for a base port.
func (m *Machine) Host(usual int) string {
	return net.JoinHostPort(m.Address, strconv.Itoa(m.Port(usual)))
}

// HostOf returns the HOST:PORT at which a member serves clients.
func (s *State) HostOf(d *Database, member *Member) string {
	return s.Machines[member.Machine].Host(d.PortOf(member))
}

// Is reports whether both describe the same machine, as identified by address and port offset.
func (m *Machine) Is(other *Machine) bool {
	return m.Address == other.Address && m.PortOffset == other.PortOffset
}

// Ports returns the ports that a new database cannot use, because its client port or link port
// would collide with a port in use.
func (s *State) Ports() map[int]bool {
	all := map[int]bool{}
	for _, port := range s.clientPorts() {
		s.markConflicts(all, port)
	}
	for by := range s.offsetDifferences() {
		for port := firstManagerPort; by != 0 && port <= lastManagerPort; port++ { // CheckPort covers by == 0
			all[port+by], all[port+by-LinkPorts] = true, true
		}
	}
	return all
}

// clientPorts returns the client ports of all databases, including members' temporary ports.
func (s *State) clientPorts() (all []int) {
	for _, id := range s.DatabaseIDs() {
		d := s.Databases[id]
		for _, m := range append([]*Member{{}}, d.Members...) {
			all = append(all, d.PortOf(m))
		}
	}
	return all
}

// markConflicts adds to all the client ports that would collide with a database at port.
func (s *State) markConflicts(all map[int]bool, port int) {
	for by := range s.offsetDifferences() {
		all[port+by], all[port+by+LinkPorts], all[port+by-LinkPorts] = true, true, true
	}
}

// offsetDifferences returns 0 and the positive and negative differences between the port offsets of
// machines that share an address.
func (s *State) offsetDifferences() map[int]bool {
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

// CheckMachine checks that a new machine's ports are in range, and do not collide with those of
// other machines at the same address.
func (s *State) CheckMachine(m *Machine) *Problem {
	if m.PortOffset < 0 || m.PortOffset > MaxPortOffset {
		return Invalid("config_error", "the port offset %d must be between 0 and %d", m.PortOffset, MaxPortOffset)
	}
	var needed []int
	for port := firstManagerPort; port <= lastManagerPort; port++ {
		needed = append(needed, port)
	}
	for _, port := range s.clientPorts() {
		needed = append(needed, port, port+LinkPorts)
	}
	taken := map[int]int{} // machine IDs by port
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

// CheckPort validates a database's port. An adopted server's port may lie outside the usual range.
func CheckPort(port int, adopted bool) *Problem {
	if !adopted && (port < FirstPort || port > LastPort) {
		return Invalid("port_unavailable", "port: %d must be between %d and %d", port, FirstPort, LastPort)
	}
	if port < 1 || port+LinkPorts > 65535 || port >= firstManagerPort && port <= lastManagerPort || port+LinkPorts >= firstManagerPort && port+LinkPorts <= lastManagerPort {
		return Invalid("port_unavailable", "a database cannot use port %d: the managers reserve ports %d to %d, and replication also needs the database's port plus %d", port, firstManagerPort, lastManagerPort, LinkPorts)
	}
	return nil
}
