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

// This file adds a node to a cluster. The slot map may still list an earlier node at the same
// address, and CLUSTER MEET replies before the node has joined. The node is therefore asked for its
// ID, and counts as a member only when both it and the cluster report the membership.

// join adds the node at addr unless it is already a member, and returns its state.
func (c *Cluster) join(ctx context.Context, s *node.State, addr string) (*node.NodeState, error) {
	if _, _, err := net.SplitHostPort(addr); err != nil {
		return nil, fmt.Errorf("invalid address %s: expected host:port", printable(addr))
	}
	if s.Mode != "cluster" {
		return c.joinPlain(ctx, s, addr)
	}
	id, err := c.identify(ctx, s, addr)
	if err != nil {
		return nil, err
	}
	return c.awaitJoin(ctx, s, id, addr)
}

const (
	meetInterval = 10 * time.Second // Between attempts of CLUSTER MEET.
	joinTimeout  = 3 * time.Minute  // For the whole join, allowing for a busy machine.
	probeTimeout = 5 * time.Second  // For querying the joining node.
)

// awaitJoin repeats CLUSTER MEET until the cluster lists the node, and waits until the node
// confirms its membership.
func (c *Cluster) awaitJoin(ctx context.Context, s *node.State, id, addr string) (*node.NodeState, error) {
	var asked time.Time
	warned := false
	for began, turn := time.Now(), 0; ; {
		if n := byID(s, id); n != nil && n.Up && c.belongs(ctx, s, id, addr) {
			return n, nil
		}
		switch {
		case ctx.Err() != nil:
			return nil, errDetached
		case time.Since(began) > joinTimeout:
			return nil, fmt.Errorf("%s has not joined after %s and is still trying: see its log for the cause", addr, joinTimeout)
		case byID(s, id) == nil && time.Since(asked) > meetInterval:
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
			return nil, errDetached
		}
		if now, err := c.stateWithout(ctx, addr); err == nil {
			s = now
		}
	}
}

// belongs reports whether the node at addr has the given ID and considers itself a member of s.
func (c *Cluster) belongs(ctx context.Context, s *node.State, id, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	itself, err := c.askAt(ctx, addr, "CLUSTER", "MYID")
	if err != nil || itself != id {
		return false
	}
	its, err := (&Cluster{Access: c.Access, known: []string{addr}}).State(ctx)
	return err == nil && its.Cluster == s.Cluster && byID(its, id) != nil
}

// meet sends CLUSTER MEET to the node at addr. Each turn names a different member, because a member
// that has just failed is still reported as up for a while.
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

// identify returns the ID of the node at addr, or an error if it is not a member and cannot join.
func (c *Cluster) identify(ctx context.Context, s *node.State, addr string) (id string, err error) {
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
				"cluster-enabled yes and the same passwords as the other nodes (%w)", printable(addr), err)
		case len(its.Nodes) > 1 && its.Cluster != s.Cluster:
			return "", fmt.Errorf(`%s belongs to another cluster: run "quorate cluster remove %[1]s" in that cluster, then CLUSTER RESET on the node`, addr)
		case byID(its, id) != nil:
			return id, nil
		case len(its.Nodes) > 0 && time.Since(began) > retryTimeout:
			return "", fmt.Errorf("%s was removed from the cluster: run CLUSTER RESET on it to add it as a new node", addr)
		case time.Since(began) > retryTimeout:
			return "", fmt.Errorf("%s is waiting for the nodes in its quorate-initial-nodes: start it without that directive", addr)
		}
		if !retry.Sleep(ctx, pollEvery) {
			return "", ctx.Err()
		}
	}
}

// resolve converts addr to an IP address, as CLUSTER MEET requires. It prefers IPv4.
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
