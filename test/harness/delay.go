package harness

import (
	"context"
	"net"
	"time"

	"github.com/quorate/quorate/test/machines"
)

// placeDelayed puts the nodes on machines with a delay between them.
func (c *Cluster) placeDelayed(o Options) error {
	w, err := machines.NewDelayed(o.Nodes, o.Delay)
	if err != nil {
		return err
	}
	c.machines, c.addrs = w, w.Addrs()
	return nil
}

// RoundTrip measures the round trip between the first two nodes. It returns zero if they share the
// loopback interface, or if there is only one node.
func (c *Cluster) RoundTrip() (time.Duration, error) {
	if c.machines == nil || c.Len() < 2 {
		return 0, nil
	}
	return c.machines.RoundTrip(0, 1)
}

// DialLocal connects to addr. If that is the address of a node with its own machine, it connects
// from that machine, so that the connection costs the same as one to a node on loopback.
func (c *Cluster) DialLocal(ctx context.Context, addr string) (conn net.Conn, err error) {
	dial := func() (err error) {
		conn, err = (&net.Dialer{Timeout: replyTimeout}).DialContext(ctx, "tcp", addr)
		return err
	}
	if i := c.Index(addr); i >= 0 && c.machines != nil {
		err = c.machines.Inside(i, dial)
	} else {
		err = dial()
	}
	return conn, err
}
