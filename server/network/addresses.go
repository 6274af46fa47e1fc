// Package network configures the networking of a server or Sentinel: its listeners for clients,
// peers and HTTP, its name, TLS, and authentication between nodes.
package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots"
)

// What a node listens on and what it is called are two things. It listens on all of bind, for clients as for
// other nodes; who may talk to it there is decided for each connection. Its name is what leads to it from elsewhere:
// cluster-announce-ip, else its entry in quorate-initial-nodes, else the address by which it reaches the others.
// The first and the last are found here, the entry by asking who answers there (node/internal/membership/address.go).

// listenAddrs returns the addresses to listen on for a port: those of bind. A leading "-" marks one that
// may be missing on this machine.
func listenAddrs(s *config.Settings, port int64) []string {
	var out []string
	for _, b := range s.Bind {
		a := net.JoinHostPort(bindHost(b), strconv.FormatInt(port, 10))
		if strings.HasPrefix(b, "-") {
			a = "-" + a
		}
		out = append(out, a)
	}
	return out
}

// clientAddrs returns the addresses to listen on for clients without TLS.
func clientAddrs(s *config.Settings) []string {
	if s.Port == 0 {
		return nil
	}
	return listenAddrs(s, s.Port)
}

// bindHost turns an address of the bind directive into a host to listen on.
func bindHost(addr string) string {
	switch addr = strings.TrimPrefix(addr, "-"); addr {
	case "*":
		return "0.0.0.0"
	case "::*":
		return "::"
	}
	return addr
}

// isWildcard reports whether a host means all addresses of this machine.
func isWildcard(host string) bool {
	ip := net.ParseIP(host)
	return host == "" || ip != nil && ip.IsUnspecified()
}

func isLoopback(host string) bool {
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback() || host == "localhost"
}

// networkOf returns the network for net.Listen: all addresses of one family don't include
// those of the other.
func networkOf(addr string) string {
	switch {
	case strings.HasPrefix(addr, "0.0.0.0:"):
		return "tcp4"
	case strings.HasPrefix(addr, "["):
		return "tcp6"
	}
	return "tcp"
}

// ownHost returns what a node that nobody has named is called: the address that connections to the first of the
// others come from which is on another machine, as far as the node listens on it. For a node without such others it
// is one that it listens on, the loopback address where it listens on all.
func ownHost(s *config.Settings, others []string) string {
	var listening []string
	for _, b := range s.Bind {
		listening = append(listening, bindHost(b))
	}
	if len(listening) == 0 {
		return "127.0.0.1" // see peerNetwork
	}
	for _, other := range others {
		host := sourceOf(s, other)
		if host == "" || isLoopback(host) {
			continue
		}
		if slices.Contains(listening, host) || slices.ContainsFunc(listening, isWildcard) {
			return host
		}
		// It listens on other addresses than it calls from.
		if i := slices.IndexFunc(listening, func(l string) bool { return !isLoopback(l) }); i >= 0 {
			return listening[i]
		}
	}
	switch listening[0] {
	case "0.0.0.0":
		return "127.0.0.1"
	case "::":
		return "::1"
	}
	return listening[0]
}

// sourceOf returns the address that connections to another node come from, "" if there is no way to it. No
// packet is sent for that.
func sourceOf(s *config.Settings, other string) string {
	if s.BindSourceAddr != "" {
		return s.BindSourceAddr
	}
	ctx, cancel := context.WithTimeout(context.Background(), 500*time.Millisecond) // other may be a name
	defer cancel()
	var d net.Dialer
	conn, err := d.DialContext(ctx, "udp", other)
	if err != nil {
		return ""
	}
	defer conn.Close()
	host, _, _ := net.SplitHostPort(conn.LocalAddr().String())
	return host
}

// announced returns what the operator has a node called, with zero fields where nothing is said.
func announced(s *config.Settings) slots.Node {
	a := s.Announce
	n := slots.Node{Host: a.IP, Hostname: a.Hostname, Zone: a.Zone, Port: int(a.Port), TLSPort: int(a.TLSPort), PeerPort: int(a.BusPort)}
	if n.Hostname == "" && !s.ClusterEnabled {
		n.Hostname = hostnameIn(s.ReplicaAnnounceIP)
	}
	if n.TLSPort == 0 {
		n.TLSPort = int(s.TLS.Port)
	}
	if s.Port == 0 && a.Port == 0 {
		n.Port = n.TLSPort // by which such a node is named
	}
	return n
}

// hostnameIn returns what replica-announce-ip says if that is a name: Redis takes names there, too, for Sentinels that show them.
func hostnameIn(announced string) string {
	if _, err := netip.ParseAddr(announced); err == nil || !config.IsHostname(announced) {
		return ""
	}
	return announced
}

// initialNodes returns the nodes of quorate-initial-nodes. Every node's peer port stands in the same relation to
// its client port.
func initialNodes(s *config.Settings, peerPort int64) ([]node.Address, error) {
	var out []node.Address
	for _, text := range s.InitialNodes {
		host, p, err := net.SplitHostPort(text)
		if err != nil {
			return nil, fmt.Errorf("quorate-initial-nodes: %w", err)
		}
		port, err := strconv.Atoi(p)
		if err != nil {
			return nil, fmt.Errorf("quorate-initial-nodes: port of %s: %w", text, err)
		}
		out = append(out, node.Address{Host: host, Port: port, PeerPort: port + int(peerPort-s.ClientPort())})
	}
	return out, nil
}

// NameNode sets in a node's options what it listens on for other nodes and what it is called.
func NameNode(o *node.Options, cfg *config.Config, log hclog.Logger) error {
	s := cfg.Current()
	port, err := s.EffectivePeerPort()
	if err != nil {
		return err
	}
	if o.InitialNodes, err = initialNodes(s, port); err != nil {
		return err
	}
	var others []string
	for _, a := range o.InitialNodes {
		others = append(others, a.PeerAddr())
	}
	o.Self = node.Address{Host: ownHost(s, others), Port: int(s.ClientPort()), PeerPort: int(port)}
	host, master, _ := strings.Cut(s.ReplicaOf, " ")
	replica := slices.Contains(s.InitialNodes, net.JoinHostPort(host, master)) // the directive changes with whom it follows
	o.Announced = func() slots.Node {
		n := announced(cfg.Current())
		n.Replica = replica
		return n
	}
	o.HostFor = func(other string) string { return ownHost(cfg.Current(), []string{other}) }
	o.Endpoint = func() string { return cfg.Current().Announce.Endpoint }
	o.Network = peerNetwork{addrs: listenAddrs(s, port), source: func() string { return cfg.Current().BindSourceAddr }}
	if host := simulated.At(s.DataPath()); host != nil {
		o.Network = host
	}
	warnUnreachable(s, log)
	return nil
}

// RenameNode has CONFIG SET change what a node is called and where its connections come from.
func RenameNode(cfg *config.Config, n *node.Node) {
	names := []string{"cluster-announce-ip", "cluster-announce-hostname", "cluster-announce-port",
		"cluster-announce-tls-port", "cluster-announce-bus-port", "bind-source-addr", "availability-zone", "replica-announce-ip"}
	cfg.OnApply(func(old, next *config.Settings) error {
		if next.BindSourceAddr == old.BindSourceAddr || next.BindSourceAddr == "" {
			return nil
		}
		l, err := net.Listen("tcp", net.JoinHostPort(next.BindSourceAddr, "0"))
		if err != nil {
			return errors.New("bind-source-addr is not an address of this machine")
		}
		return l.Close()
	}, names...)
	for _, name := range names {
		cfg.OnChange(name, func(*config.Settings) { n.Addresses.Renamed() })
	}
	cfg.OnChange("quorate-witness", func(*config.Settings) { n.Pace.Stir() })
}

// warnUnreachable says in time why nodes on other machines won't find this one.
func warnUnreachable(s *config.Settings, log hclog.Logger) {
	if slices.ContainsFunc(s.Bind, func(b string) bool { return !isLoopback(bindHost(b)) }) {
		return
	}
	for _, node := range s.InitialNodes {
		if host, _, _ := net.SplitHostPort(node); !isLoopback(host) {
			log.Warn("nodes on other machines cannot connect to this node: bind lists only loopback addresses",
				"node", node, "bind", strings.Join(s.Bind, " "))
			return
		}
	}
}
