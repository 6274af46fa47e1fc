package harness

import (
	"net"
	"strconv"

	"github.com/quorate/quorate/test/ports"
)

// PeerPortOffset is the distance between a node's client port and its peer
// port, in Quorate and in Redis Cluster.
const PeerPortOffset = ports.PeerOffset

// PagesOffset is the distance between a node's client port and that of its pages by default.
const PagesOffset = ports.PagesOffset

// PagesArg gives nodes their pages where they are by default. The ports must come from PagesBase.
var PagesArg = []string{"--quorate-metrics-port", "-1"}

// PagesBase returns the first of n client ports in a row for Options.PortBase, with free ports for their pages.
func PagesBase(n int) (int, error) { return ports.Row(n) }

// PagesAddr returns the address of the pages of node i.
func (c *Cluster) PagesAddr(i int) string {
	host, port := split(c.addrs[i])
	return net.JoinHostPort(host, strconv.Itoa(port+PagesOffset))
}

// FreePorts returns n client ports that are free together with their peer ports: see ports.Free.
func FreePorts(n, base int) ([]int, error) { return ports.Free(n, base) }

// split returns the parts of an address of a cluster.
func split(addr string) (host string, port int) {
	host, text, _ := net.SplitHostPort(addr) // Start has made it
	port, _ = strconv.Atoi(text)
	return host, port
}

// Host returns the host of a node's address.
func Host(addr string) string {
	host, _ := split(addr)
	return host
}

// Port returns the port of an address of a cluster.
func Port(addr string) int {
	_, port := split(addr)
	return port
}

// Addr is the loopback address of a port.
func Addr(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

// Addrs returns those of several.
func Addrs(ports []int) []string {
	out := make([]string, len(ports))
	for i, p := range ports {
		out[i] = Addr(p)
	}
	return out
}
