package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/test/machines"
)

// How the nodes of a run become one, by the ways of docs/install.md. Every node has the same few lines in its file, Redis's port
// and the default addresses to listen on.
const (
	madeInitial   = "initial"   // all have quorate-initial-nodes with addresses
	madeNames     = "names"     // the same with names that nobody knows at first
	madeRedisCLI  = "redis-cli" // each begins alone, and redis-cli --cluster create joins them
	madeReplicaOf = "replicaof" // one begins alone, and the others follow it
)

// ways returns how a cluster, or a server in plain mode, can be made here.
func ways(cluster, machines bool) []string {
	out := []string{madeInitial}
	if machines {
		out = append(out, madeNames)
	}
	if cluster {
		return append(out, madeRedisCLI)
	}
	return append(out, madeReplicaOf)
}

// choose sets how the nodes become one: as asked for, or drawn. The first release knows one way only.
// After a recovery, the wiped nodes must find the survivor in their configuration.
func (p *Plan) choose(made string, faults []string) error {
	possible := ways(p.Cluster, canHarmLinks())
	if slices.Contains(faults, "upgrade") || slices.Contains(faults, "recover") {
		possible = []string{madeInitial}
	}
	switch {
	case made == "":
		p.Made = possible[rand.New(rand.NewPCG(p.Seed, 4)).IntN(len(possible))]
	case slices.Contains(possible, made):
		p.Made = made
	default:
		return fmt.Errorf("nodes in %s mode can't be made by %q here: there are %s", p.mode(), made, strings.Join(possible, ", "))
	}
	return nil
}

// lateNames is for how long nodes run before their names are known.
const lateNames = time.Second

// nameMembers writes for the nodes with whom they begin when their disk is empty. A spare begins alone.
func (n *Nodes) nameMembers() {
	args := []string{"--quorate-initial-nodes"}
	for i := range n.addrs {
		if n.member[i].Load() {
			args = append(args, n.called(i))
		}
	}
	for i, p := range n.nodes {
		switch {
		case !n.member[i].Load(), n.made == madeRedisCLI, n.made == madeReplicaOf && i == 0:
			p.SetArgs()
		case n.made == madeReplicaOf:
			p.SetArgs(n.following(0)...)
		default:
			p.SetArgs(args...)
		}
	}
}

// called returns what the nodes' files call a node.
func (n *Nodes) called(i int) string {
	if n.made == madeNames && !n.added[i] { // under another name it would be one more node, and not take its own place
		return net.JoinHostPort(machines.MachineName(i), machines.Port)
	}
	return n.addrs[i]
}

// following returns the line of a replica.
func (n *Nodes) following(i int) []string {
	host, port, _ := net.SplitHostPort(n.addrs[i]) // made by newNetwork
	return []string{"--replicaof", host + " " + port}
}

// join has the nodes that were started become one.
func (n *Nodes) join() error {
	var members []int
	addrs := []string{"--cluster", "create"}
	for i := range n.addrs {
		if n.member[i].Load() {
			members, addrs = append(members, i), append(addrs, n.addrs[i])
		}
	}
	switch n.made {
	case madeNames:
		time.Sleep(lateNames)
		all := make([]int, len(n.addrs))
		for i := range all {
			all[i] = i
		}
		return n.net.Name(all...)
	case madeRedisCLI:
		for _, i := range members {
			if err := n.until(healTime, func() error { return second(n.ask(i, "PING")) }); err != nil {
				return err
			}
		}
		ctx, cancel := context.WithTimeout(context.Background(), healTime)
		defer cancel()
		out, err := exec.CommandContext(ctx, "redis-cli", append(addrs, "--cluster-yes")...).CombinedOutput()
		if err != nil {
			return fmt.Errorf("redis-cli --cluster create: %w\n%s", err, out)
		}
	case madeReplicaOf:
		return n.until(healTime, n.allFollow)
	}
	return nil
}

// allFollow returns nil when every node belongs to the same server.
func (n *Nodes) allFollow() error {
	cluster := ""
	for i := range n.nodes {
		if !n.member[i].Load() {
			continue
		}
		r, err := n.ask(i, "INFO", "quorate")
		if err != nil {
			return err
		}
		now := line(string(r.Str), "cluster_id:")
		if cluster == "" {
			cluster = now
		}
		if !strings.HasPrefix(now, "cluster_id:") || now != cluster {
			return fmt.Errorf("node %d has %q, and another %q", i, now, cluster)
		}
	}
	return nil
}

// nodeAt returns the node that others call by an address, or -1.
func nodeAt(addrs []string, addr string) int {
	for i := range addrs {
		if addr == addrs[i] || addr == net.JoinHostPort(machines.MachineName(i), machines.Port) {
			return i
		}
	}
	return -1
}

func second[T any](_ T, err error) error { return err }
