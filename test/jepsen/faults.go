package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/quorate/quorate/test/faulty"
	"github.com/quorate/quorate/test/poll"
)

// fault is a kind of fault. What it has begun is ended by Nodes.heal.
type fault struct {
	begin    func(n *Nodes, e Event) error
	between  func(w *World, e Event) error // in its place: it needs regions
	forgets  bool                          // acknowledged writes may be lost
	links    bool                          // it needs networks or disks of the nodes' own
	build    bool                          // it needs a server of package faulty
	released bool                          // it needs the first release
	loses    bool                          // a node loses data: the next fault waits until all is whole again
	clusters bool                          // it exists in cluster mode only
	shards   bool                          // it exists in plain mode with several groups only
	captures bool                          // it needs a capture or an index, and several shards
	sparse   bool                          // it needs five nodes and several shards
	recovers bool                          // it needs a workload that allows lost writes
}

// faults are those that happen within a cluster.
//
//	kill, kill-all, pause   SIGKILL of one node or of all, SIGSTOP
//	pause-all               SIGSTOP of all nodes
//	cut, deaf, mute         a node's links deliver nothing; nothing to it; nothing from it
//	one-way, half           a link delivers nothing in one direction; the links between two halves deliver nothing
//	bridge, ring            only one node reaches both halves; each node reaches its neighbours only
//	link, parts, rivals     the link between two nodes is broken: by itself; after all links were for a moment; or while the other
//	                        nodes stand still, so that they find the requests of two candidates at once
//	lossy, slow             a node's links lose a fifth of their packets; it sends 1 Mbit/s
//	full                    a node's disk is full
//	restart, rolling        one node ends and starts again; all do, in turn
//	lead, slots             leadership moves; slots move
//	empty, wipe             a node comes back with an empty disk and the same file; wipe kills another one meanwhile. After redis-cli
//	                        and replicaof (see made.go) no other fault comes at the same time: a new node whose file names nobody
//	                        can't know the others if it doesn't hear them
//	damage                  a killed node's log or snapshot has a wrong bit or is cut off
//	member                  cluster mode: a spare node joins or takes the place of another; if it has joined, the next time one leaves
//	overload                ten times as many clients come, and send as fast as they can
//	upgrade                 cluster mode: the nodes begin with the first release and get the present build one by one, before all
//	                        other faults. Without -faults one in four such runs has it
//	clock, strobe           a node's wall clock jumps by up to an hour, forwards or backwards, and back at the end; or it does so
//	                        25 times a second. Checks allow for what the clocks of nodes that may have led were off by, and for no more
//	moving                  plain mode with several groups: slots move all the time, from the beginning to the end of the run, and the number of
//	                        groups changes. Other faults come meanwhile
//	slow-sync, failed-sync  each sync of a node takes 0.1 s more; one of them fails, and the node must end itself
//	capture-slots           the slot of a capture's stream migrates, or slot 0, or both
//	recover, recover-shard  the cluster, or a shard, is recovered from outdated replicas. Without
//	                        -faults, about half of the runs of the workload mirror have them
var faults = map[string]fault{
	"kill":      {begin: func(n *Nodes, e Event) error { return n.nodes[e.Node].Kill() }},
	"kill-all":  {begin: func(n *Nodes, _ Event) error { return n.kill() }},
	"pause":     {begin: func(n *Nodes, e Event) error { return n.signal(e.Node, syscall.SIGSTOP) }},
	"pause-all": {begin: pauseAll},
	"restart":   {begin: restart},
	"rolling":   {begin: rolling},
	"lead":      {begin: lead},
	"slots":     {begin: moveSlots, clusters: true},
	"wipe":      {begin: wipe, loses: true},
	"empty":     {begin: emptyDisk, loses: true},
	"damage":    {begin: damage, loses: true},
	"member":    {begin: changeMembers, clusters: true, loses: true},
	"upgrade":   {begin: upgrade, clusters: true, released: true, loses: true},
	"overload":  {begin: overload},
	"moving":    {shards: true}, // Plan.draw sees to it

	"capture-slots": {begin: (*Nodes).moveCaptureSlots, captures: true},
	"recover":       {begin: (*Nodes).recoverCluster, recovers: true, loses: true},
	"recover-shard": {begin: (*Nodes).recoverShard, sparse: true, recovers: true, loses: true},

	"clock":       {build: true, begin: stepClock},
	"strobe":      {build: true, begin: strobeClock},
	"slow-sync":   {build: true, begin: slowSyncs},
	"failed-sync": {build: true, begin: failSync},

	"cut":     {links: true, begin: cutIf(func(_, from, to, node int) bool { return from == node || to == node })},
	"deaf":    {links: true, begin: cutIf(func(_, _, to, node int) bool { return to == node })},
	"mute":    {links: true, begin: cutIf(func(_, from, _, node int) bool { return from == node })},
	"link":    {links: true, begin: cutIf(between)},
	"parts":   {links: true, begin: mendInParts},
	"rivals":  {links: true, begin: rivals},
	"one-way": {links: true, begin: cutIf(func(n, from, to, node int) bool { return from == node && to == (node+1)%n })},
	"half":    {links: true, begin: cutIf(func(n, from, to, node int) bool { return side(n, from, node) != side(n, to, node) })},
	// A bridge: two halves that only one node sees both of.
	"bridge": {links: true, begin: cutIf(func(n, from, to, node int) bool {
		return from != node && to != node && side(n, from, node+1) != side(n, to, node+1)
	})},
	// A ring: each node sees its two neighbours. Of three nodes, each sends to one neighbour only.
	"ring": {links: true, begin: cutIf(func(n, from, to, _ int) bool {
		apart := (to - from + n) % n
		return apart != 1 && (n == 3 || apart != n-1)
	})},
	"lossy": {links: true, begin: lossy},
	"full":  {links: true, begin: fill},
	"slow":  {links: true, begin: func(n *Nodes, e Event) error { return n.net.Slow(e.Node) }},
}

// faultNamed returns one of these, or of regionFaults.
func faultNamed(kind string) fault {
	if f, is := regionFaults[kind]; is {
		return f
	}
	return faults[kind]
}

// allowed is what a mode and a machine allow.
type allowed struct{ cluster, shards, links, build, released, regions, forgets, captures, sparse, recovers bool }

var allAllowed = allowed{true, true, true, true, true, true, true, true, true, true}

// here returns what this machine allows.
func here(cluster, shards bool) allowed {
	return allowed{cluster: cluster, shards: shards, links: canHarmLinks(), build: faulty.Possible(), released: cluster && canUpgrade()}
}

// faultNames returns the kinds that can be made.
func faultNames(a allowed) []string {
	var out []string
	for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(faults)), maps.Keys(regionFaults)) {
		f := faultNamed(name)
		if f.between != nil && !a.regions || f.forgets && !a.forgets || f.captures && !a.captures || f.sparse && !a.sparse || f.recovers && !a.recovers {
			continue
		}
		if (!f.links || a.links) && (!f.clusters || a.cluster) && (!f.shards || a.shards) && (!f.build || a.build) && (!f.released || a.released) {
			out = append(out, name)
		}
	}
	slices.Sort(out)
	return out
}

func (n *Nodes) signal(i int, s syscall.Signal) error {
	if !n.nodes[i].Running() {
		return nil
	}
	return n.nodes[i].Signal(s)
}

// heal ends all faults but lost data.
func (n *Nodes) heal() error {
	errs := []error{n.net.Heal()}
	for i := range n.nodes {
		errs = append(errs, n.signal(i, syscall.SIGCONT))
	}
	for _, end := range n.ends {
		errs = append(errs, end())
	}
	n.ends = nil
	for i, p := range n.nodes {
		if err := os.Remove(filepath.Join(n.disks[i], filler)); !errors.Is(err, os.ErrNotExist) {
			errs = append(errs, err)
		}
		if !n.idle[i] && !p.Running() && p.Crashed() == nil {
			errs = append(errs, p.Start())
		}
	}
	errs = append(errs, n.crashes())
	for _, change := range n.changes {
		errs = append(errs, change())
	}
	n.changes = nil
	return errors.Join(errs...)
}

// restart ends a node as an operator does, and starts it again at once. One that can't end in time, as the others don't
// answer or it is paused, is killed.
func restart(n *Nodes, e Event) error {
	p := n.nodes[e.Node]
	if err := n.signal(e.Node, syscall.SIGCONT); err != nil || !p.Running() {
		return err
	}
	if err := p.Stop(10 * time.Second); err != nil {
		n.notes = append(n.notes, err.Error())
	}
	return p.Start()
}

// rolling restarts all nodes, each when the one before is back. Another fault at the same time may keep it from that.
func rolling(n *Nodes, e Event) error {
	for i := range n.nodes {
		if err := restart(n, Event{Node: (e.Node + i) % len(n.nodes)}); err != nil {
			return err
		}
		poll.Holds(context.Background(), 10*time.Second, func() bool { return n.incomplete() == nil })
	}
	return nil
}

// lead gives leadership to another node. In cluster mode a node that ends does so, and gets it back later.
func lead(n *Nodes, e Event) error {
	if n.cluster {
		return restart(n, e)
	}
	if _, err := n.ask(e.Node, "FAILOVER"); err != nil {
		n.notes = append(n.notes, err.Error()) // nobody leads, or another fault is in the way
	}
	return nil
}

// moveSlots has a node take half of each range that others serve.
func moveSlots(n *Nodes, e Event) error {
	r, err := n.ask(e.Node, "CLUSTER", "SLOTS")
	args := []string{"CLUSTER", "MIGRATION", "IMPORT"}
	for _, run := range r.Elems {
		first, _ := run.Elems[0].Int()
		last, _ := run.Elems[1].Int()
		if node := run.Elems[2].Elems; nodeAt(n.addrs, string(node[0].Str)+":"+string(node[1].Str)) != e.Node {
			args = append(args, strconv.FormatInt(first, 10), strconv.FormatInt(first+(last-first)/2, 10))
		}
	}
	if err == nil && len(args) > 3 {
		_, err = n.ask(e.Node, args...)
	}
	if err != nil {
		n.notes = append(n.notes, err.Error()) // another move, or another fault, is in the way
	}
	return nil
}

// wipe has a node begin without its files, and kills another one meanwhile.
func wipe(n *Nodes, e Event) error {
	p := n.nodes[e.Node]
	if err := errors.Join(p.Kill(), n.nodes[(e.Node+1)%len(n.nodes)].Kill(), n.wipe(e.Node)); err != nil {
		return err
	}
	return p.Start()
}

// emptyDisk has a node begin without its files.
func emptyDisk(n *Nodes, e Event) error {
	p := n.nodes[e.Node]
	return errors.Join(p.Kill(), n.wipe(e.Node), p.Start())
}

// damage changes a bit in a file of a node's log or snapshots that was killed, or cuts its end off, and starts it again.
func damage(n *Nodes, e Event) error {
	p, r := n.nodes[e.Node], rand.New(rand.NewPCG(e.Draw, 2))
	if err := p.Kill(); err != nil {
		return err
	}
	var files []string
	for _, pattern := range []string{"log/*.log", "*/snapshots/*/*", "group*/*/*/state.bin"} {
		found, err := filepath.Glob(filepath.Join(n.disks[e.Node], "quorate-data", pattern))
		if err != nil {
			return err
		}
		files = append(files, found...)
	}
	if len(files) == 0 {
		if _, err := os.Stat(filepath.Join(n.disks[e.Node], "quorate-data", "group-1")); err != nil {
			return p.Start() // A simultaneous fault has just emptied its disk.
		}
		return fmt.Errorf("node %d has no files to damage", e.Node)
	}
	file := files[r.IntN(len(files))]
	b, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	used := len(b)
	for used > 1 && b[used-1] == 0 { // a segment ends in zeros
		used--
	}
	if used == 0 {
		return p.Start()
	}
	at := r.IntN(used)
	if r.IntN(3) == 0 { // the newest record, which could be taken for one that was being written
		at = used - 1 - r.IntN(min(used, 200))
	}
	what := fmt.Sprintf("a bit changed at %d", at)
	if r.IntN(3) == 0 {
		b, what = b[:at], fmt.Sprintf("cut at %d", at)
	} else {
		b[at] ^= 1 << r.IntN(8)
	}
	n.damaged[e.Node] = true
	n.notes = append(n.notes, fmt.Sprintf("%s of node %d: %s of %d", filepath.Base(file), e.Node, what, used))
	if err := os.WriteFile(file, b, 0o600); err != nil {
		return err
	}
	return p.Start()
}

// filler is the file that takes a disk's room.
const filler = "filler"

// diskBytes is the size of a disk that can be filled.
const diskBytes = 160 << 20

// fill writes until the disk of a node is full.
func fill(n *Nodes, e Event) error {
	f, err := os.Create(filepath.Join(n.disks[e.Node], filler))
	if err != nil {
		return err
	}
	block := make([]byte, 64<<10)
	for written := 0; err == nil; written += len(block) {
		if _, err = f.Write(block); written > diskBytes {
			err = errors.New("the disk isn't the node's own")
		}
	}
	if errors.Is(err, syscall.ENOSPC) {
		err = nil
	}
	return errors.Join(err, f.Close())
}
