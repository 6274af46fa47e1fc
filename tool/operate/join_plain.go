package operate

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots"
)

// This file adds a node to a plain server, whose nodes appear to clients as one Redis server
// instead of a cluster. A node joins in one of two ways. With quorate-initial-nodes it joins
// automatically, over the peer port, and then behaves like the original nodes. Without that
// directive it runs as a separate server until it gets REPLICAOF. It then logs in to the client
// port as a Redis replica does, and refuses writes like one.

// initialNodesAdvice describes the way of joining that needs no REPLICAOF.
const initialNodesAdvice = "start it with an empty dir and with quorate-initial-nodes set to this server's nodes"

// joinPlain makes the node at addr a member of this plain server, unless it is one, and returns it.
func (c *Cluster) joinPlain(ctx context.Context, s *node.State, addr string) (*node.NodeState, error) {
	if n, err := find(s, addr); err == nil && n.Up {
		return n, nil
	}
	other := &Cluster{Access: c.Access, Show: c.Show, Out: c.Out, secondary: true}
	other.Access.Addr = addr
	its, err := other.State(ctx)
	switch {
	case err != nil:
		return nil, fmt.Errorf("the server at %s does not respond: start it in plain mode, "+
			"with the same passwords as the other nodes (%w)", printable(addr), err)
	case its.Mode == "cluster":
		return nil, fmt.Errorf("%s is in cluster mode, but this server is in plain mode: "+
			"start it without cluster-enabled and with an empty dir", addr)
	case len(its.Nodes) == 0 && its.Reason != "", len(its.Nodes) > 1 && its.Cluster == s.Cluster:
		return c.awaitAutomaticJoin(ctx, other, addr)
	case len(its.Nodes) > 1:
		return nil, fmt.Errorf(`%s belongs to another server: remove it there first with "quorate cluster remove"`, addr)
	}
	return c.joinAsReplica(ctx, addr)
}

// awaitAutomaticJoin waits for a node that is joining because of its quorate-initial-nodes.
func (c *Cluster) awaitAutomaticJoin(ctx context.Context, other *Cluster, addr string) (added *node.NodeState, err error) {
	began := time.Now()
	err = c.until(ctx, "", func(s *node.State) (bool, error) {
		if n, err := find(s, addr); err == nil && n.Up {
			added = n
			return true, nil
		}
		if time.Since(began) < retryTimeout {
			c.report(Event{Action: "add", Text: "waiting for " + addr + " to join"})
			return false, nil
		}
		reason := "see its log for the cause. If it was removed earlier, " + initialNodesAdvice
		if its, err := other.State(ctx); err == nil && len(its.Nodes) == 0 {
			reason = cut(its.Reason, 600)
		}
		return true, fmt.Errorf("%s has not joined after %s: %s", addr, retryTimeout, reason)
	})
	return added, err
}

// joinAsReplica sends REPLICAOF to the separate server at addr, and waits until it has the data.
func (c *Cluster) joinAsReplica(ctx context.Context, addr string) (added *node.NodeState, err error) {
	keys, err := c.askAt(ctx, addr, "INFO", "keyspace")
	if err != nil {
		return nil, err
	}
	if strings.Contains(keys, "keys=") {
		return nil, fmt.Errorf("%s has keys that it would lose by joining: run FLUSHALL on it if you do not need them, "+
			"and CHANGES DROP for any captures", addr)
	}
	ip, port, err := resolve(ctx, c.known[0])
	if err != nil {
		return nil, err
	}
	c.report(Event{Action: "add", Text: "adding " + addr})
	if _, err := c.askAt(ctx, addr, "REPLICAOF", ip, port); err != nil {
		return nil, fmt.Errorf("%w. To add the node without REPLICAOF, %s", err, initialNodesAdvice)
	}
	warned := false
	err = c.until(ctx, "", func(s *node.State) (bool, error) {
		n, err := find(s, addr)
		member := err == nil && n.Up
		if member && hasFirst(s, n.ID) {
			added = n
			return true, nil
		}
		if !member && !warned {
			if reason := c.connectionProblem(ctx, addr); reason != "" {
				warned = true
				c.notice(Event{Action: "wait", Text: fmt.Sprintf("%s cannot connect to %s and keeps trying: %s\n"+
					"Its masterauth must be a valid client password there, and it needs tls-replication yes "+
					"if that port requires TLS. Alternatively, %s.",
					addr, net.JoinHostPort(ip, port), cut(reason, 400), initialNodesAdvice)})
			}
		}
		if member || !warned {
			c.report(Event{Action: "add", Text: "copying data to " + addr})
		}
		return false, nil
	})
	return added, err
}

// connectionProblem returns why the server at addr cannot connect to its primary, or "" unless it
// has been failing for several seconds.
func (c *Cluster) connectionProblem(ctx context.Context, addr string) string {
	const seconds = 5
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	info, err := c.askAt(ctx, addr, "INFO", "replication")
	if err != nil {
		return ""
	}
	field := func(name string) string {
		_, rest, _ := strings.Cut(info, "\n"+name+":")
		value, _, _ := strings.Cut(rest, "\r")
		return value
	}
	down, err := strconv.Atoi(field("master_link_down_since_seconds"))
	if err != nil || down < seconds || field("master_sync_in_progress") != "0" {
		return ""
	}
	return field("quorate_follow_last_error")
}

// hasFirst reports whether a node has an up-to-date replica of a plain server's first shard.
func hasFirst(s *node.State, id string) bool {
	return slices.ContainsFunc(s.Groups, func(g node.GroupState) bool {
		return g.ID == slots.FirstGroup && slices.ContainsFunc(g.Members, func(m node.MemberState) bool { return m.Node == id && m.Up && m.Behind <= maxNormalLag })
	})
}
