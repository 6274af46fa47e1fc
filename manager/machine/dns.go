package machine

import (
	"net"
	"slices"

	"github.com/quorate/quorate/manager/names"
)

// Names resolves a database's name within the cluster's domain to the addresses of the machines
// that are up. An empty host means the cluster itself. It also reports whether the name exists.
func (m *Manager) Names(host string) ([]net.IP, bool) {
	s := m.State()
	if s == nil {
		return nil, false
	}
	port, named := names.Port(host)
	var all []net.IP
	known := false
	for _, id := range s.MachineIDs() {
		at := s.Machines[id]
		if host != "" && (!named || !slices.ContainsFunc(s.DatabaseIDs(), func(id int) bool { return at.Port(s.Databases[id].Wanted.Port) == port })) {
			continue
		}
		if known = true; !m.peers.Up(id) {
			continue
		}
		for _, text := range append(at.External, at.Address) {
			if ip := net.ParseIP(text); ip != nil {
				if !slices.ContainsFunc(all, ip.Equal) {
					all = append(all, ip)
				}
				break // One address per machine is enough, and external ones come first.
			}
		}
	}
	return all, known
}

// Domain returns the cluster's name, or "" if the machine is in no cluster.
func (m *Manager) Domain() string {
	if s := m.State(); s != nil {
		return s.Cluster.Name
	}
	return ""
}
