package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/test/faulty"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

const askTimeout = 2 * time.Second

// Nodes are the servers of a run.
type Nodes struct {
	net      Network
	addrs    []string
	disks    []string // their directories of data
	dir      string   // of the run
	binary   string   // the present build
	cluster  bool
	made     string // see made.go
	clients  int    // that work
	nodes    []*harness.Process
	member   []atomic.Bool // it belongs to the cluster, and clients may ask it; else it is a spare
	idle     []bool        // a spare that doesn't run
	added    map[int]bool  // it came as a spare, and the others know it by its address
	old      bool          // there are nodes of the first release, which doesn't say whether a cluster is complete
	damaged  []bool        // its files were damaged: it may refuse to start
	unsynced []bool        // a sync of it may have failed: it may not start
	notes    []string

	controls []faulty.Controls // of the nodes' clocks and syncs; none if the plan has no such faults
	ends     []func() error    // what heal has to end
	changes  []func() error    // what it waits for when all faults are over
	now      func() int64      // the time in the history
	times    groupTimes
	watch    *clusterWatch // nil before the nodes are one cluster
	moving   sync.Mutex    // held for each order that has slots move
}

// startNodes starts the servers of a plan with their files in dir. Disks that are to be filled are the nodes' own.
func startNodes(network Network, dir, binary string, plan *Plan) (*Nodes, error) {
	n := &Nodes{net: network, addrs: network.Addrs(), dir: dir, binary: binary, cluster: plan.Cluster, made: plan.Made, clients: plan.Clients}
	first := binary
	if plan.has(func(kind string, _ fault) bool { return kind == "upgrade" }) {
		var err error
		if first, err = harness.Released(); err != nil {
			return nil, err
		}
	}
	n.old = first != binary
	small := plan.has(func(kind string, _ fault) bool { return kind == "full" || kind == "region-full" })
	controlled := plan.has(func(_ string, f fault) bool { return f.build })
	n.damaged, n.unsynced, n.idle = make([]bool, len(n.addrs)), make([]bool, len(n.addrs)), make([]bool, len(n.addrs))
	n.member = make([]atomic.Bool, len(n.addrs))
	for i, addr := range n.addrs {
		name := fmt.Sprint("node", i)
		disk := filepath.Join(dir, fmt.Sprint("disk", i))
		n.disks = append(n.disks, disk)
		err := os.MkdirAll(disk, 0o700)
		if err == nil && small {
			err = mountDisk(disk)
		}
		if err != nil {
			return nil, errors.Join(err, n.stop())
		}
		// Snapshots are frequent, so that nodes that come back are sent some. Faults last seconds, and are to have leaders change.
		args := []string{"--cluster-node-timeout", "1000", "--dir", disk, "--protected-mode", "no", "--masterauth", "between-nodes", "--save", "",
			"--enable-debug-command", "yes", "--quorate-snapshot-log-bytes", "1mb", "--quorate-min-free-bytes", "24mb"}
		if n.old {
			host, _, _ := net.SplitHostPort(addr) // made by newNetwork
			args = append(args, "--bind", host)   // by default the first release hears other nodes on the loopback interface only
		} else {
			// The stored replies of ONCE must outlive the clock jumps of a run, each of up to an hour.
			args = append(args, "--quorate-compare-every", "2", "--quorate-once-ttl", "604800")
		}
		if n.cluster {
			args = append(args, "--cluster-enabled", "yes")
		} else if !n.old {
			args = append(args, "--loglevel", "verbose") // has the elections: see leaders.go
		}
		if plan.CrossSlot {
			args = append(args, "--quorate-cross-slot", "yes")
		}
		if plan.Regions > 1 {
			args = append(args, "--quorate-region-secret", regionSecret)
		}
		if n.made == madeReplicaOf {
			// Replicas do for their clients what the others do: they hand writes on, and answer with nothing old.
			args = append(args, "--replica-read-only", "no", "--replica-serve-stale-data", "no")
		}
		if err := n.install(i, first); err != nil {
			return nil, errors.Join(err, n.stop())
		}
		path, args := network.Command(i, n.program(i), args)
		p := harness.NewProcess(name, filepath.Join(dir, name), path, args...)
		env := []string{"GOMAXPROCS=1"}
		if controlled {
			c, err := faulty.NewControls(filepath.Join(dir, name+".faults"))
			if err != nil {
				return nil, errors.Join(err, n.stop())
			}
			n.controls = append(n.controls, c)
			env = append(env, c.Env())
		}
		p.SetEnv(env...)
		n.nodes = append(n.nodes, p)
		n.member[i].Store(i < plan.Nodes)
		n.idle[i] = i >= plan.Nodes
	}
	n.nameMembers()
	for _, p := range n.nodes[:plan.Nodes] {
		if err := p.Start(); err != nil {
			return nil, errors.Join(err, n.stop())
		}
	}
	return n, nil
}

// stop ends all servers, and removes what they have on small disks.
func (n *Nodes) stop() error {
	errs := []error{n.kill()}
	for _, c := range n.controls {
		errs = append(errs, c.Close())
	}
	for _, disk := range n.disks {
		errs = append(errs, unmountDisk(disk))
	}
	return errors.Join(errs...)
}

// wipe removes the files of a node that doesn't run.
func (n *Nodes) wipe(i int) error {
	if err := n.nodes[i].Note(harness.EmptyDisk); err != nil {
		return err
	}
	files, err := filepath.Glob(filepath.Join(n.disks[i], "*"))
	for _, f := range files {
		err = errors.Join(err, os.RemoveAll(f))
	}
	return err
}

func (n *Nodes) kill() error {
	var errs []error
	for _, p := range n.nodes {
		errs = append(errs, p.Kill())
	}
	return errors.Join(errs...)
}

func (n *Nodes) ask(i int, args ...string) (wire.Reply, error) {
	return wire.Once(context.Background(), n.addrs[i], askTimeout, args...)
}

// crashes starts nodes again that have ended by themselves. One whose files were damaged may refuse them, and then
// comes back as a new node, as the manual says. A server that stops rather than risk data exits with status 70, which is
// noted; any other end is a fault of the program.
func (n *Nodes) crashes() error {
	for i, p := range n.nodes {
		err := p.Crashed()
		switch {
		case err == nil:
			continue
		case strings.Contains("\n"+p.LogTail(500), "\npanic: "):
			return fmt.Errorf("node %d panicked: %w", i, err)
		case n.damaged[i]:
			n.notes = append(n.notes, fmt.Sprintf("node %d refused damaged files and was wiped: %s", i, p.LogTail(1)))
			if err := n.wipe(i); err != nil {
				return err
			}
			n.damaged[i] = false
		case p.ExitCode() == 70, n.unsynced[i]:
			n.unsynced[i] = false
			n.notes = append(n.notes, fmt.Sprintf("node %d stopped itself: %s", i, p.LogTail(1)))
		default:
			return fmt.Errorf("%w: %s", err, p.LogTail(1))
		}
		if err := p.Start(); err != nil {
			return err
		}
	}
	return nil
}

// complete waits until every member serves and has all its replicas. No slots move meanwhile: nodes that have just changed don't say that they
// are complete.
func (n *Nodes) complete(limit time.Duration) error {
	n.moving.Lock()
	defer n.moving.Unlock()
	return n.until(limit, n.incomplete)
}

// until waits until nothing is in the way any more.
func (n *Nodes) until(limit time.Duration, incomplete func() error) error {
	return poll.Until(context.Background(), limit, func() error {
		if err := n.crashes(); err != nil {
			return poll.Stop(err)
		}
		err := incomplete()
		if n.watch != nil && n.watch.over() {
			return poll.Stop(errors.New("the nodes aren't one cluster"))
		}
		if err == nil {
			clear(n.damaged)
			return nil
		}
		return fmt.Errorf("without faults, and not whole: %w", err)
	})
}

func (n *Nodes) incomplete() error {
	for i := range n.nodes {
		if !n.member[i].Load() {
			continue
		}
		r, err := n.ask(i, "INFO", "quorate")
		if err != nil {
			return err
		}
		text := string(r.Str)
		if n.cluster {
			if r, err = n.ask(i, "CLUSTER", "INFO"); err != nil {
				return err
			}
			text += string(r.Str)
			if !strings.Contains(text, "cluster_state:ok") {
				return fmt.Errorf("node %d: cluster_state isn't ok", i)
			}
		}
		if n.old {
			continue
		}
		if !strings.Contains(text, "complete:yes") && !strings.Contains(text, "complete:true") {
			return fmt.Errorf("node %d says %s", i, line(text, "incomplete"))
		}
	}
	return nil
}

// line returns the first line of a text that has a word.
func line(text, word string) string {
	for l := range strings.Lines(text) {
		if strings.Contains(l, word) {
			return strings.TrimSpace(l)
		}
	}
	return "no line with " + word
}

// groups returns what INFO quorate says about a node's replicas, by the name of their group; group0 is the control group.
func (n *Nodes) groups(i int) (map[string]map[string]string, error) {
	r, err := n.ask(i, "INFO", "quorate")
	out := map[string]map[string]string{}
	for l := range strings.Lines(string(r.Str)) {
		name, text, _ := strings.Cut(strings.TrimSpace(l), ":")
		if !strings.HasPrefix(name, "group") || !strings.Contains(text, "chain=") {
			continue
		}
		out[name] = map[string]string{}
		for f := range strings.SplitSeq(text, ",") {
			field, value, _ := strings.Cut(f, "=")
			out[name][field] = value
		}
	}
	return out, err
}
