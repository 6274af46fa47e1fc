package node

import (
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/quorate/quorate/slots"
)

// The operator of a cluster's node gets to the servers of the others by the port for nodes: transport/operator_node.go says why.

// ServeStreams sets who serves the connections that other nodes open by OpenStream. In plain mode nobody opens any.
func (n *Node) ServeStreams(f func(net.Conn)) {
	if n.Router.Cluster() {
		n.core.Mux.HandleStreams(f)
	}
}

// OpenStream connects with who serves streams at another node, named by its ID or as clients find it. It returns nil for this node.
func (n *Node) OpenStream(name string) (net.Conn, error) {
	to, err := findNode(n.Map(), name)
	switch {
	case err != nil:
		return nil, err
	case to.ID == n.ID():
		return nil, nil
	}
	c, err := n.core.Mux.OpenStream(to.ID, to.PeerAddr())
	if err != nil {
		return nil, fmt.Errorf("node %s at %s is unreachable: %w", to.ID, to.PeerAddr(), err)
	}
	return c, nil
}

// findNode returns the node that has an ID, or an address for clients.
func findNode(m *slots.Map, name string) (found *slots.Node, err error) {
	if n := m.Nodes[name]; n != nil {
		return n, nil
	}
	host, text, _ := net.SplitHostPort(name) // no node has the port 0
	port, _ := strconv.Atoi(text)
	for _, id := range m.NodeIDs() {
		n := m.Nodes[id]
		if port == 0 || port != n.Port && port != n.TLSPort || host == "" || host != n.Host && host != n.Hostname {
			continue
		}
		if found != nil {
			return nil, fmt.Errorf("%s is the address of several nodes: specify one by its ID", name)
		}
		found = n
	}
	if found == nil {
		return nil, errors.New("the cluster has no node " + strconv.Quote(name))
	}
	return found, nil
}
