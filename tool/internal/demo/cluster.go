package demo

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

const (
	nodeCount = 3
	host      = "127.0.0.1"
	// peerOffset is the distance from a node's client port to its port for the other nodes.
	peerOffset = 10000
	// maxPort is the highest first port that leaves room for all peer ports.
	maxPort = 65535 - peerOffset - (nodeCount - 1)
	// Free ports are chosen from this range. Its peer ports are below 32768, where Linux starts to
	// assign ports to outgoing connections, so none of those takes the port of the killed node.
	firstFreePort, lastFreePort = 21100, 22700
)

// cluster is three nodes that form one server in plain mode, in a temporary directory.
type cluster struct {
	dir   string
	nodes []*node
}

// newCluster chooses the ports and creates the temporary directory. It starts no node.
func newCluster(program string, port int) (*cluster, error) {
	port, err := choosePorts(port)
	if err != nil {
		return nil, err
	}
	parent, err := filepath.Abs(os.TempDir())
	c := &cluster{}
	if err == nil {
		c.dir, err = os.MkdirTemp(parent, "quorate-demo-")
	}
	if err != nil {
		return nil, fmt.Errorf("cannot create a temporary directory: %w; set TMPDIR to a writable one", err)
	}
	var addrs []string
	for i := range nodeCount {
		addrs = append(addrs, address(port+i))
	}
	for i, addr := range addrs {
		dir := filepath.Join(c.dir, "node-"+strconv.Itoa(i+1))
		args := []string{
			"--bind", host, "--port", strconv.Itoa(port + i), "--quorate-metrics-port", "0",
			"--appendfsync", "always", "--quorate-initial-nodes",
		}
		c.nodes = append(c.nodes, &node{
			number: i + 1, addr: addr, dir: dir, program: program, args: append(args, addrs...),
		})
	}
	return c, nil
}

// close kills all nodes and deletes the temporary directory.
func (c *cluster) close() error {
	for _, n := range c.nodes {
		n.kill()
	}
	if err := os.RemoveAll(c.dir); err != nil {
		return fmt.Errorf("cannot delete the temporary directory: %w", err)
	}
	return nil
}

// poll refreshes the state of every node. It fails if one has exited unexpectedly.
func (c *cluster) poll(ctx context.Context) error {
	for _, n := range c.nodes {
		if err := n.poll(ctx); err != nil {
			return err
		}
	}
	return nil
}

// primary returns the primary as of the last poll, or nil unless exactly one node had that role.
func (c *cluster) primary() (primary *node) {
	for _, n := range c.nodes {
		if n.role == rolePrimary {
			if primary != nil {
				return nil
			}
			primary = n
		}
	}
	return primary
}

// healthy reports whether, as of the last poll, there was a primary and any node could be stopped.
func (c *cluster) healthy() bool {
	for _, n := range c.nodes {
		if !n.complete {
			return false
		}
	}
	return c.primary() != nil
}

// addrs returns the client addresses of the nodes.
func (c *cluster) addrs() (addrs []string) {
	for _, n := range c.nodes {
		addrs = append(addrs, n.addr)
	}
	return addrs
}

// logs returns the last log lines of every node.
func (c *cluster) logs() string {
	var b strings.Builder
	for _, n := range c.nodes {
		b.WriteString(n.lastLogLines())
	}
	return b.String()
}

// choosePorts returns the first of the nodes' consecutive client ports: port, or a random one if
// port is zero. All client and peer ports were free when it looked.
func choosePorts(port int) (int, error) {
	if port != 0 {
		if err := checkPorts(port); err != nil {
			return 0, fmt.Errorf("cannot use the ports from %d: %w; choose others with --port", port, err)
		}
		return port, nil
	}
	var err error
	for range 100 {
		port = firstFreePort + rand.IntN(lastFreePort-firstFreePort)
		if err = checkPorts(port); err == nil {
			return port, nil
		}
	}
	return 0, fmt.Errorf("cannot find free ports: %w; choose some with --port", err)
}

// checkPorts returns an error if the nodes could not listen on the ports that start at first.
func checkPorts(first int) error {
	for port := first; port < first+nodeCount; port++ {
		for _, p := range []int{port, port + peerOffset} {
			l, err := net.Listen("tcp", address(p))
			if err != nil {
				return err
			}
			if err := l.Close(); err != nil {
				return err
			}
		}
	}
	return nil
}

func address(port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }
