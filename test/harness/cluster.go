package harness

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/machines"
	"github.com/quorate/quorate/test/poll"
)

// Options describe a cluster to start. The zero value is three Quorate nodes
// with default settings.
type Options struct {
	Kind     Kind     // what to run; nil is Quorate
	Nodes    int      // 0 means 3
	Dir      string   // parent of the cluster's directory; "" is os.TempDir
	Binary   string   // "" is what the kind finds by itself
	Args     []string // added to every node's command line
	Env      []string // added to every node's environment
	PortBase int      // of nodes on the loopback interface; 0 draws random free ports
	// Loopback has the nodes of New share the loopback interface. By default several nodes have a machine each, where machines can be
	// made, and listen at Redis's port on their default addresses.
	Loopback bool
	Ready    time.Duration
	// Delay is the one-way delay of packets between nodes. If it is not zero, each node gets its
	// own machine, regardless of Loopback and PortBase.
	Delay time.Duration
}

// Kind says how to start a node and how to make a cluster of started nodes.
type Kind interface {
	// Binary returns the program to run.
	Binary() (string, error)
	// Args returns the command line of node i of a cluster at these addresses.
	Args(addrs []string, i int, dir string) []string
	// Alive returns nil when the node answers at all, before the cluster is formed.
	Alive(ctx context.Context, addr string) error
	// Form is called once, when all nodes are alive.
	Form(ctx context.Context, c *Cluster) error
	// Ready returns nil when the node serves; it is asked again until it does.
	Ready(ctx context.Context, addr string) error
}

const (
	replyTimeout = 5 * time.Second
	stopGrace    = 15 * time.Second
	pollEvery    = 20 * time.Millisecond
)

// Cluster is a set of nodes of one kind. Safe for concurrent use, except that
// no two calls may work on the same node at once.
type Cluster struct {
	kind     Kind
	ready    time.Duration
	dir      string
	addrs    []string
	nodes    []*Process
	machines *machines.Network // nil on the loopback interface
}

// Start starts a cluster and waits until it serves. The nodes share the loopback interface unless
// o.Delay is set. The caller must call Stop.
func Start(ctx context.Context, o Options) (*Cluster, error) {
	o.Loopback = true
	return start(ctx, o)
}

func start(ctx context.Context, o Options) (c *Cluster, err error) {
	if o.Kind == nil {
		o.Kind = Quorate{Cluster: true}
	}
	if o.Nodes == 0 {
		o.Nodes = 3
	}
	if o.Ready == 0 {
		o.Ready = 30 * time.Second
	}
	if o.Binary == "" {
		path, err := o.Kind.Binary()
		if err != nil {
			return nil, err
		}
		o.Binary = path
		o.Args = append(promptFor(o.Kind), o.Args...)
	}
	c = &Cluster{kind: o.Kind, ready: o.Ready}
	if err := c.place(o); err != nil {
		return nil, err
	}
	if c.dir, err = os.MkdirTemp(o.Dir, "quorate-test-"); err != nil {
		return nil, errors.Join(err, c.Stop())
	}
	for i := range c.addrs {
		name := "node" + strconv.Itoa(i+1)
		nodeDir := filepath.Join(c.dir, name)
		p := NewProcess(name, nodeDir, o.Binary, append(o.Kind.Args(c.addrs, i, nodeDir), o.Args...)...)
		if c.machines != nil {
			p.on = func(program string, args []string) (string, []string) { return c.machines.Command(i, program, args) }
		}
		p.env = o.Env
		c.nodes = append(c.nodes, p)
	}
	if err := c.start(ctx); err != nil {
		for _, n := range c.nodes {
			err = errors.Join(err, n.Crashed())
		}
		err = fmt.Errorf("%w\n%s", err, c.LogTails(15))
		return nil, errors.Join(err, c.Stop())
	}
	return c, nil
}

// Prompt has nodes replace each other as soon as they can, and lead again what was theirs: tests would wait for minutes otherwise.
// A test that names a binary of the present build says it itself.
var Prompt = []string{"--cluster-node-timeout", "1000", "--quorate-spread-leaders-after", "0"}

// Patient has nodes wait as they do by default, in place of Prompt: groups are calm only where silence is no failure for some seconds.
var Patient = []string{"--cluster-node-timeout", "15001"}

func promptFor(k Kind) []string {
	switch k.(type) {
	case Quorate, Created:
		return Prompt
	}
	return nil
}

// place decides where the nodes are.
func (c *Cluster) place(o Options) error {
	if o.Delay != 0 {
		return c.placeDelayed(o)
	}
	if o.Nodes > 1 && !o.Loopback && !simulates && o.PortBase == 0 && machines.Possible() == nil {
		w, err := machines.New(o.Nodes)
		if err == nil {
			c.machines, c.addrs = w, w.Addrs()
		}
		return err
	}
	ports, err := FreePorts(o.Nodes, o.PortBase)
	c.addrs = Addrs(ports)
	return err
}

func (c *Cluster) start(ctx context.Context) error {
	for _, n := range c.nodes {
		if err := n.Start(); err != nil {
			return err
		}
	}
	for i := range c.nodes {
		if err := c.waitFor(ctx, i, func() error { return c.kind.Alive(ctx, c.Addr(i)) }); err != nil {
			return err
		}
	}
	if err := c.kind.Form(ctx, c); err != nil {
		return err
	}
	return c.WaitReady(ctx)
}

// New is Start for tests: failures end the test, the cluster is stopped with
// it, and a failed test prints the nodes' last log lines. Without a binary to
// test the test is skipped. A failure to start may be retried, unless a node crashed.
func New(tb testing.TB, o Options) *Cluster {
	tb.Helper()
	c, err := start(context.Background(), o)
	if errors.Is(err, ErrNoBinary) {
		tb.Skip(err)
	}
	if crashed(err) {
		tb.Fatal(err)
	}
	flaky.Must(tb, err)
	tb.Cleanup(func() {
		for _, n := range c.nodes {
			if err := n.Crashed(); err != nil {
				tb.Error(err)
			}
		}
		if tb.Failed() {
			tb.Log(c.LogTails(40))
		}
		if err := c.Stop(); err != nil {
			tb.Error(err)
		}
	})
	return c
}

// Len returns the number of nodes.
func (c *Cluster) Len() int { return len(c.nodes) }

// Addr returns the client address of node i, counted from 0.
func (c *Cluster) Addr(i int) string { return c.addrs[i] }

// Addrs returns the client addresses of all nodes, running or not.
func (c *Cluster) Addrs() []string { return slices.Clone(c.addrs) }

// Index returns the node that listens on addr, or -1.
func (c *Cluster) Index(addr string) int { return slices.Index(c.addrs, addr) }

// Node returns the process of node i, for signals and figures.
func (c *Cluster) Node(i int) *Process { return c.nodes[i] }

// Pids returns the process ids of the running nodes.
func (c *Cluster) Pids() []int {
	var out []int
	for _, n := range c.nodes {
		if pid := n.Pid(); pid != 0 {
			out = append(out, pid)
		}
	}
	return out
}

// Kill ends node i with SIGKILL.
func (c *Cluster) Kill(i int) error { return c.nodes[i].Kill() }

// Terminate ends node i with SIGTERM and waits until it has left.
func (c *Cluster) Terminate(i int) error { return c.nodes[i].Stop(stopGrace) }

// Restart starts node i again, after Kill or Terminate. It does not wait for
// the node to serve; WaitReady does.
func (c *Cluster) Restart(i int) error {
	if err := c.nodes[i].Kill(); err != nil {
		return err
	}
	return c.nodes[i].Start()
}

// Wipe removes the data of node i, which must not be running.
func (c *Cluster) Wipe(i int) error { return c.nodes[i].Wipe() }

// WaitReady waits until every running node says that it serves.
func (c *Cluster) WaitReady(ctx context.Context) error {
	for i, n := range c.nodes {
		if !n.Running() && n.Crashed() == nil {
			continue // killed or terminated by the test
		}
		err := c.waitFor(ctx, i, func() error { return c.kind.Ready(ctx, c.Addr(i)) })
		if err != nil {
			return err
		}
	}
	return nil
}

// waitFor repeats check until it returns nil, the node exits, or the time for
// getting ready is over.
func (c *Cluster) waitFor(ctx context.Context, i int, check func() error) error {
	// The interval is fixed because benchmarks measure how long nodes take to become ready.
	return poll.Every(ctx, pollEvery, c.ready, func() error {
		err := check()
		if err == nil {
			return nil
		}
		if err := c.nodes[i].Crashed(); err != nil {
			return poll.Stop(err)
		}
		return fmt.Errorf("%s (%s) not ready: %w", c.nodes[i].Name(), c.Addr(i), err)
	})
}

// LogTails returns the last lines of every node's log.
func (c *Cluster) LogTails(lines int) string {
	var b strings.Builder
	for i, n := range c.nodes {
		fmt.Fprintf(&b, "--- %s %s\n%s\n", n.Name(), c.Addr(i), n.LogTail(lines))
	}
	return b.String()
}

// Stop ends all nodes at once, first with SIGTERM, and removes the cluster's
// directory.
func (c *Cluster) Stop() error {
	results := make(chan error, len(c.nodes))
	for _, n := range c.nodes {
		// Ends within the grace period; waited for below.
		go func() { results <- n.Stop(stopGrace) }()
	}
	var errs []error
	for range c.nodes {
		errs = append(errs, <-results)
	}
	if c.machines != nil {
		errs = append(errs, c.machines.Close())
	}
	return errors.Join(append(errs, os.RemoveAll(c.dir))...)
}
