package backup

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
)

// This file finds the node to which a restore sends its writes if the target is a plain server, one
// that is not in cluster mode. Nodes that have joined a plain server with REPLICAOF refuse writes
// unless they are the primary, so a restore follows the addresses in INFO. Those may lead elsewhere
// from this machine, or to a Redis server. A node is therefore used only if it has the cluster ID
// of the one that the user has named.

// maxMembers limits the addresses that a server can make the tool try.
const maxMembers = 64

// plainMembers is what a restore knows about the nodes of a plain server.
type plainMembers struct {
	cluster string
	addrs   []string
}

// findPrimary makes the topology of a plain server lead to a node that accepts writes.
func (t *topology) findPrimary(ctx context.Context) error {
	if t.isCluster() || isSocket(t.access.Addr) {
		return nil
	}
	t.members = &plainMembers{addrs: []string{t.access.Addr}}
	return t.await(ctx)
}

// candidates returns the addresses at which to ask for the topology.
func (t *topology) candidates() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.members != nil {
		return slices.Clone(t.members.addrs)
	}
	return slices.Clone(t.known)
}

// askPlain gives all slots to the node at c, or returns why that node is not suitable.
func (t *topology) askPlain(c *conn) (err error) {
	var info reply
	if t.members != nil {
		// The user may lack the permission.
		if info, err = c.do("INFO", "replication", "quorate"); err != nil && (!isRefusal(err) || isPassing(err)) {
			return err
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.members != nil {
		if err := t.members.learn(c.addr, string(info.Text)); err != nil {
			return err
		}
	}
	t.known = []string{c.addr}
	for i := range t.owner {
		t.owner[i] = c.addr
	}
	return nil
}

// learn reads a node's INFO, and returns an error if the restore must use another node.
func (m *plainMembers) learn(addr, info string) error {
	fields := map[string]string{}
	for line := range strings.Lines(info) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		fields[name] = value
	}
	if m.cluster == "" {
		m.cluster = fields["cluster_id"]
	}
	switch {
	case addr != m.addrs[0] && fields["cluster_id"] != m.cluster:
		return fmt.Errorf("%s belongs to another server", addr)
	case m.cluster == "", fields["quorate_follow_full_syncs"] != "": // The latter replicates from Redis.
		return nil
	case fields["master_link_status"] == "up":
		m.add(fields["master_host"], fields["master_port"])
	}
	for _, value := range fields {
		var host, port string
		if n, _ := fmt.Sscanf(strings.ReplaceAll(value, ",", " "), "ip=%s port=%s", &host, &port); n == 2 {
			m.add(host, port)
		}
	}
	if fields["slave_read_only"] == "1" {
		return refusal{addr, "READONLY this node is a replica, and its primary cannot be reached"}
	}
	return nil
}

func (m *plainMembers) add(host, port string) {
	if addr := net.JoinHostPort(host, port); len(m.addrs) < maxMembers && !slices.Contains(m.addrs, addr) {
		m.addrs = append(m.addrs, addr)
	}
}
