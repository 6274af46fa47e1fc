package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/test/harness"
)

// These faults lose acknowledged writes. Two of a shard's three replicas are lost, and the shard
// continues from the third, which stopped earlier than they did.

// lossTime is how long the other nodes continue after a survivor has stopped.
const lossTime = 700 * time.Millisecond

func isRecovery(kind string) bool { return faultNamed(kind).recovers }

// recoverCluster rebuilds the cluster with "quorate recover" from the nodes that survivors selects.
func (n *Nodes) recoverCluster(e Event) error {
	if err := n.complete(healTime); err != nil {
		return err
	}
	var members []int // beginning with e.Node
	for i := range n.nodes {
		if node := (e.Node + i) % len(n.nodes); n.member[node].Load() {
			members = append(members, node)
		}
	}
	survivors, err := n.survivors(members)
	if err != nil {
		return err
	}
	args, flag := []string{"recover", "--yes"}, "--dir"
	for _, survivor := range survivors {
		if err := n.nodes[survivor].Kill(); err != nil {
			return err
		}
		args, flag = append(args, flag, n.disks[survivor]), "--add"
		time.Sleep(lossTime)
	}
	if err := n.kill(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), healTime)
	defer cancel()
	path, args := n.net.Command(e.Node, n.binary, args)
	out, err := exec.CommandContext(ctx, path, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("quorate recover: %w: %s", err, out)
	}
	err = n.nodes[e.Node].Note(string(out))
	for _, p := range n.nodes {
		err = errors.Join(err, os.MkdirAll(filepath.Dir(p.LogPath()), 0o755), p.Note(harness.PutBack)) // terms start again
	}
	for _, other := range members[1:] {
		err = errors.Join(err, n.wipe(other))
	}
	return errors.Join(err, n.nodes[e.Node].Start()) // heal starts the others
}

// survivors returns the shortest prefix of members that has a replica of every shard. Its last node
// is then the only survivor of some shard, which has therefore lost its majority.
func (n *Nodes) survivors(members []int) ([]int, error) {
	seen, needed := map[string]bool{}, 1
	for i, node := range members {
		groups, err := n.groups(node)
		if err != nil {
			return nil, err
		}
		for name := range groups {
			if !seen[name] {
				seen[name], needed = true, i+1
			}
		}
	}
	return members[:needed], nil
}

// recoverShard runs "quorate cluster recover" while the other shards keep their writes. It needs
// five nodes, so that the slot map keeps its majority. The two lost nodes return afterwards.
func (n *Nodes) recoverShard(e Event) error {
	n.moving.Lock() // the replicas must stay where they are
	defer n.moving.Unlock()
	if err := n.until(healTime, func() error { return cmp.Or(n.movesOver(), n.incomplete()) }); err != nil {
		return err
	}
	hosts, err := n.threeReplicaShards()
	if err != nil || len(hosts) == 0 {
		return err
	}
	shard := slices.Sorted(maps.Keys(hosts))[e.Draw%uint64(len(hosts))]
	host := func(i int) *harness.Process { return n.nodes[hosts[shard][(e.Node+i)%3]] }
	if err := host(0).Kill(); err != nil {
		return err
	}
	time.Sleep(lossTime)
	if err := errors.Join(host(1).Kill(), host(2).Kill(), host(0).Start()); err != nil {
		return err
	}
	id := strings.TrimPrefix(shard, "group")
	// The tool does nothing until the cluster has noticed the loss.
	err = n.until(healTime, func() error {
		r, err := n.ask(hosts[shard][e.Node%3], "CLUSTER", "RECOVER")
		if err == nil && !strings.Contains(string(r.Str), `"group":`+id+",") {
			err = fmt.Errorf("%s has lost two replicas, but CLUSTER RECOVER replies %s", shard, r.Str)
		}
		return err
	})
	if err != nil {
		return err
	}
	n.notes = append(n.notes, fmt.Sprintf("recovering %s from %s", shard, host(0).Name()))
	ctx, cancel := context.WithTimeout(context.Background(), healTime)
	defer cancel()
	return n.operate(ctx, -1, "recover", []string{id, "--yes"})
}

// threeReplicaShards returns the nodes of each shard that has three replicas.
func (n *Nodes) threeReplicaShards() (map[string][]int, error) {
	hosts := map[string][]int{}
	for i := range n.nodes {
		if !n.member[i].Load() {
			continue
		}
		groups, err := n.groups(i)
		if err != nil {
			return nil, err
		}
		for name := range groups {
			hosts[name] = append(hosts[name], i)
		}
	}
	maps.DeleteFunc(hosts, func(name string, nodes []int) bool { return name == "group0" || len(nodes) != 3 })
	return hosts, nil
}
