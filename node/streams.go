package node

import (
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/quorate/quorate/slots"
)

// Tools such as backup must reach every node, but the operator socket leads to only one. In cluster
// mode, that node can therefore relay the connection (CLIENT OPERATOR-NODE) to the other nodes'
// servers through the peer port. See transport/operator_node.go.

// ServeStreams sets the handler for connections that other nodes open with OpenStream. It does
// nothing in plain mode.
func (n *Node) ServeStreams(f func(net.Conn)) {
	if n.Router.Cluster() {
		n.core.Mux.HandleStreams(f)
	}
}

// OpenStream connects to the stream handler of the node with the given ID or client address. It
// returns nil, nil if that is this node.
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

// findNode returns the node with the given ID or client address.
func findNode(m *slots.Map, name string) (found *slots.Node, err error) {
	if n := m.Nodes[name]; n != nil {
		return n, nil
	}
	host, text, _ := net.SplitHostPort(name) // An invalid name yields port 0, which matches no node.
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
