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

// The slot map has each node's address and announced hostname. With announce-hostnames, a Sentinel
// returns hostnames, because TLS clients verify them. The first primary may announce no hostname,
// or a different one than "sentinel monitor" has. Like Redis, the Sentinel then returns the
// configured name. Nodes are identified by ID, so it remembers which ID that name stands for.

// namedNode is the node that the configuration names.
type namedNode struct {
	id, host string
	port     int
}

// nameLocked records which node the configuration names, once a primary is known. A host that
// matches no node, such as a proxy, stands for the primary. The caller holds s.mu.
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

// configuredIn returns the ID of the node that the configuration names as the primary, or "".
func (s *service) configuredIn(m *slots.Map, set *serviceSettings) string {
	if set.host == "" {
		return ""
	}
	for id, n := range m.Nodes {
		if s.isAt(n, set.host, set.port) || hasPort(n, set.port) && slices.Contains(set.resolvedAddrs, n.Host) {
			return id
		}
	}
	return ""
}

// isAt reports whether host and port refer to n.
func (s *service) isAt(n *slots.Node, host string, port int) bool {
	if k := s.named.Load(); k != nil && k.host == host && k.port == port {
		return k.id == n.ID
	}
	return hasPort(n, port) && (n.Host == host || n.Hostname != "" && strings.EqualFold(n.Hostname, host))
}

func hasPort(n *slots.Node, port int) bool { return n.Port == port || n.TLSPort == port }

// clientAddr returns the host and port by which clients reach a node.
func (s *service) clientAddr(n *slots.Node, tls bool) (host string, port int) {
	host, port = n.Host, n.ClientPort(tls)
	if s.process.hostnames() {
		if k := s.named.Load(); k != nil && k.id == n.ID && !isAddress(k.host) {
			host = k.host
		} else if n.Hostname != "" {
			host = n.Hostname
		}
	}
	if port == 0 { // The node accepts only TLS clients.
		port = n.TLSPort
	}
	return host, port
}

func isAddress(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}

// resolveLimit is the timeout of a DNS lookup.
const resolveLimit = time.Second

// resolve looks up the configured host. If that fails, only announced names can match it.
func (w *watched) resolve(ctx context.Context, host string) {
	if isAddress(host) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, resolveLimit)
	defer cancel()
	if found, err := net.DefaultResolver.LookupHost(ctx, host); err == nil {
		w.resolvedAddrs.Store(&found)
	}
}
