package sentinelapi

import (
	"testing"

	"github.com/quorate/quorate/slots"
)

type namingProcess struct {
	serviceOwner
	hostNames bool
}

func (p namingProcess) hostnames() bool { return p.hostNames }

// TestSentinelAnnouncedNames checks that the configured node keeps its configured name, and that
// the others have the names that they announce.
func TestSentinelAnnouncedNames(t *testing.T) {
	m := &slots.Map{Nodes: map[string]*slots.Node{
		"a": {ID: "a", Host: "10.0.0.1", Port: 6379},
		"b": {ID: "b", Host: "10.0.0.2", Port: 6379, Hostname: "b.example"},
		"c": {ID: "c", Host: "10.0.0.3", Port: 6379},
	}}
	for _, c := range []struct {
		of      string
		set     serviceSettings
		names   bool
		a, b, c string
	}{
		{"its address leads to the former master", serviceSettings{host: "a.example", port: 6379, resolvedAddrs: []string{"10.0.0.1"}}, true, "a.example", "b.example", "10.0.0.3"},
		{"it leads to none of them", serviceSettings{host: "service", port: 6379, resolvedAddrs: []string{"10.9.9.9"}}, true, "10.0.0.1", "b.example", "service"},
		{"it is announced", serviceSettings{host: "B.example", port: 6379}, true, "10.0.0.1", "B.example", "10.0.0.3"},
		{"an address", serviceSettings{host: "10.0.0.2", port: 6379}, true, "10.0.0.1", "b.example", "10.0.0.3"},
		{"addresses are asked for", serviceSettings{host: "a.example", port: 6379, resolvedAddrs: []string{"10.0.0.1"}}, false, "10.0.0.1", "10.0.0.2", "10.0.0.3"},
	} {
		s := &service{process: namingProcess{hostNames: c.names}, master: "c"}
		s.nameLocked(m, &c.set)
		for id, want := range map[string]string{"a": c.a, "b": c.b, "c": c.c} {
			if host, port := s.clientAddr(m.Nodes[id], false); host != want || port != 6379 {
				t.Errorf("%s: %s is shown as %s:%d, want %s", c.of, id, host, port, want)
			}
		}
		named := s.named.Load().id
		for id, n := range m.Nodes {
			if s.isAt(n, c.set.host, c.set.port) != (id == named) {
				t.Errorf("%s: whether the file names %s, and it names %s", c.of, id, named)
			}
		}
	}
}
