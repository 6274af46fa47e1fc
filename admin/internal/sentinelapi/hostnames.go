package sentinelapi

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/slots"
)

// What nodes are called. The slot map has their addresses, and the names that they announce. With announce-hostnames a Sentinel gives
// names, as clients with TLS check them. The first master may announce none, or another one than "sentinel monitor" names. Redis
// gives the one in the file then, and so does this. The file names it by host and port, and the nodes know each other by their IDs:
// so the Sentinel remembers for which ID the name in the file stands.

// namedNode is the node that the configuration names.
type namedNode struct {
	id, host string
	port     int
}

// nameLocked remembers which node the configuration names, once a master is known. A host that leads to none of them, such as the name
// of a service in front of it, stands for the master. The caller holds s.mu.
func (s *service) nameLocked(m *slots.Map, set *serviceSettings) {
	if set.host == "" || s.master == "" || s.named.Load() != nil {
		return
	}
	id := s.configuredIn(m, set)
	if id == "" {
		id = s.master
	}
	s.named.Store(&namedNode{id, set.host, set.port})
}

// configuredIn returns the ID of the node that was the master last by the configuration, or "".
func (s *service) configuredIn(m *slots.Map, set *serviceSettings) string {
	if set.host == "" {
		return ""
	}
	for id, n := range m.Nodes {
		if s.isAt(n, set.host, set.port) || hasPort(n, set.port) && slices.Contains(set.leadsTo, n.Host) {
			return id
		}
	}
	return ""
}

// isAt reports whether a host and a port are those of a node.
func (s *service) isAt(n *slots.Node, host string, port int) bool {
	if k := s.named.Load(); k != nil && k.host == host && k.port == port {
		return k.id == n.ID
	}
	return hasPort(n, port) && (n.Host == host || n.Hostname != "" && strings.EqualFold(n.Hostname, host))
}

func hasPort(n *slots.Node, port int) bool { return n.Port == port || n.TLSPort == port }

// place returns the host and port by which clients reach a node.
func (s *service) place(n *slots.Node, tls bool) (host string, port int) {
	host, port = n.Host, n.ClientPort(tls)
	if s.process.hostnames() {
		if k := s.named.Load(); k != nil && k.id == n.ID && !isAddress(k.host) {
			host = k.host
		} else if n.Hostname != "" {
			host = n.Hostname
		}
	}
	if port == 0 { // it has clients with TLS only
		port = n.TLSPort
	}
	return host, port
}

func isAddress(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}

// resolveLimit is how long the name of a host may take.
const resolveLimit = time.Second

// resolve finds out where the host in the file leads. Without an answer only what nodes call themselves counts.
func (w *watched) resolve(ctx context.Context, host string) {
	if isAddress(host) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, resolveLimit)
	defer cancel()
	if found, err := net.DefaultResolver.LookupHost(ctx, host); err == nil {
		w.leadsTo.Store(&found)
	}
}
