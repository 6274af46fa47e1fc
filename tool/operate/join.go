package operate

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node"
)

// How a node becomes a member. The map may still name another one at its address, and CLUSTER MEET is answered before the nodes have met. So
// the node itself says who it is, and it counts as a member when it and the cluster both say so.

// join makes the node at an address a member, if it isn't, and returns it.
func (c *Cluster) join(ctx context.Context, s *node.State, addr string) (*node.NodeState, error) {
	if _, _, err := net.SplitHostPort(addr); err != nil {
		return nil, fmt.Errorf("invalid address %s: expected host:port", plain(addr))
	}
	if s.Mode != "cluster" {
		return c.joinPlain(ctx, s, addr)
	}
	// A member may have had the address before: the node itself says who it is.
	id, err := c.lookAt(ctx, s, addr)
	if err != nil {
		return nil, err
	}
	return c.joined(ctx, s, id, addr)
}

const (
	meetAgain  = 10 * time.Second // until a node gets the request again, with another member's address
	joinsIn    = 3 * time.Minute  // a node, on a busy machine, too
	asksJoined = 5 * time.Second  // a node that joins may take to say how it is
)

// joined has a node join, and returns it when the cluster and the node itself both say that it is a member.
func (c *Cluster) joined(ctx context.Context, s *node.State, id, addr string) (*node.NodeState, error) {
	var asked time.Time
	warned := false
	for began, turn := time.Now(), 0; ; {
		if n := byID(s, id); n != nil && n.Up && c.belongs(ctx, s, id, addr) {
			return n, nil
		}
		switch {
		case ctx.Err() != nil:
			return nil, errGoesOn
		case time.Since(began) > joinsIn:
			return nil, fmt.Errorf("%s has not joined after %s and is still trying: see its log for the cause", addr, joinsIn)
		case byID(s, id) == nil && time.Since(asked) > meetAgain:
			c.report(Event{Action: "add", Node: id, Text: "adding " + addr})
			if err := c.meet(ctx, s, addr, turn); err != nil {
				return nil, fmt.Errorf("%w. To add a node that has data, first run FLUSHALL and CLUSTER RESET on it, which deletes that data", err)
			}
			turn, asked = turn+1, time.Now()
		case byID(s, id) == nil && turn > 1 && !warned:
			warned = true
			c.notice(Event{Action: "wait", Node: id, Text: addr + " has not joined yet: see its log for the cause. " +
				"Check that it has the cluster's masterauth and certificates, and that its peer port is reachable."})
		}
		if !retry.Sleep(ctx, pollEvery) {
			return nil, errGoesOn
		}
		if now, err := c.stateWithout(ctx, addr); err == nil {
			s = now
		}
	}
}

// belongs reports whether the node at an address is that member of a cluster, as it says itself.
func (c *Cluster) belongs(ctx context.Context, s *node.State, id, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, asksJoined)
	defer cancel()
	itself, err := c.askAt(ctx, addr, "CLUSTER", "MYID")
	if err != nil || itself != id {
		return false
	}
	its, err := (&Cluster{Access: c.Access, known: []string{addr}}).State(ctx)
	return err == nil && its.Cluster == s.Cluster && byID(its, id) != nil
}

// meet has the node at an address join a member, at each turn another one: one that has just died counts as up for a while.
func (c *Cluster) meet(ctx context.Context, s *node.State, addr string, turn int) error {
	up := slices.DeleteFunc(slices.Clone(s.Nodes), func(n node.NodeState) bool { return !n.Up || c.addressOf(&n) == addr })
	if len(up) == 0 {
		return errors.New("no node of the cluster is up")
	}
	member := up[turn%len(up)]
	ip, port, err := resolve(ctx, member.Address)
	if err != nil {
		return err
	}
	_, err = c.askAt(ctx, addr, "CLUSTER", "MEET", ip, port, strconv.Itoa(member.PeerPort))
	return err
}

// lookAt asks the node at an address who it is, and returns its ID if it is a member or can become one.
func (c *Cluster) lookAt(ctx context.Context, s *node.State, addr string) (id string, err error) {
	other := &Cluster{Access: c.Access, Show: c.Show, Out: c.Out, secondary: true}
	other.Access.Addr = addr
	for began := time.Now(); ; {
		its, err := other.State(ctx)
		if err == nil {
			id, err = c.askAt(ctx, addr, "CLUSTER", "MYID")
		}
		switch {
		case its != nil && its.Mode != "cluster":
			return "", fmt.Errorf("%s is in plain mode: start it with cluster-enabled yes and an empty dir", addr)
		case err != nil:
			return "", fmt.Errorf("the node at %s does not respond: start it with "+
				"cluster-enabled yes and the same passwords as the other nodes (%w)", plain(addr), err)
		case len(its.Nodes) > 1 && its.Cluster != s.Cluster:
			return "", fmt.Errorf(`%s belongs to another cluster: run "quorate cluster remove %[1]s" in that cluster, then CLUSTER RESET on the node`, addr)
		case byID(its, id) != nil:
			return id, nil
		case len(its.Nodes) > 0 && time.Since(began) > patience:
			return "", fmt.Errorf("%s was removed from the cluster: run CLUSTER RESET on it to add it as a new node", addr)
		case time.Since(began) > patience:
			return "", fmt.Errorf("%s is waiting for the nodes in its quorate-initial-nodes: start it without that directive", addr)
		}
		if !retry.Sleep(ctx, pollEvery) {
			return "", ctx.Err()
		}
	}
}

// resolve returns the IP address that CLUSTER MEET asks for.
func resolve(ctx context.Context, addr string) (ip, port string, err error) {
	host, port, _ := net.SplitHostPort(addr)
	found, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	if err != nil {
		return "", "", err
	}
	best := found[0]
	if i := slices.IndexFunc(found, func(a net.IPAddr) bool { return a.IP.To4() != nil }); i >= 0 {
		best = found[i]
	}
	return best.String(), port, nil
}
