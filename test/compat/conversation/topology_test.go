package conversation

import (
	"context"
	"errors"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/test/compat/conversation/mixed"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// topology describes a Quorate server, and the node that most clients connect to.
type topology struct {
	name          string
	nodes, shards int
	entry         string // the quorate_role of the entry node, if it matters
	migrating     bool
	replicas      bool // All nodes but the first are read-only replicas.
	cluster       bool
}

var topologies = []topology{
	{name: "single", nodes: 1, shards: 1},
	{name: "primary", nodes: 3, shards: 1, entry: "leader"},
	{name: "follower", nodes: 3, shards: 1, entry: "follower"},
	{name: "shards", nodes: 3, shards: 4, entry: "follower"},
	{name: "migrating", nodes: 3, shards: 4, entry: "leader", migrating: true},
}

// startOracle starts the oracle, or skips the test if it is not installed.
func startOracle(t *testing.T, program string, args ...string) *server {
	t.Helper()
	if _, err := exec.LookPath(program); err != nil {
		t.Skip(program, "is not installed: test/oracle/peers.sh installs it")
	}
	c := harness.New(t, harness.Options{Kind: harness.Redis{Program: program}, Nodes: 1, Args: args})
	return &server{addrs: c.Addrs()}
}

// drawSettings returns settings that suit the topology and the flags.
func (top topology) drawSettings(r *rand.Rand) mixed.Settings {
	s := mixed.DrawSettings(r, top.cluster)
	if top.shards > 1 && !s.Has(rules.OrderedUnits) { // Before, several shards did not keep the order of a pipeline.
		s.Level = rules.OrderedUnits
	}
	if *previousFlag > 0 { // That release has other knobs, and some must be the same on all replicas.
		s.Knobs, s.Level = nil, 0
	}
	if len(s.Knobs) > 0 {
		// Low limits multiply the syncs and the CPU time of a command. On a real disk and a busy
		// machine, that would cause timeouts and elections although nothing has failed.
		s.Set("appendfsync", "no")
		s.Directives = append(s.Directives, harness.Patient...)
	}
	return s
}

// withReplicas is a server in plain mode whose nodes, except for the first, are read-only replicas.
type withReplicas struct{ harness.Quorate }

func (k withReplicas) Args(addrs []string, i int, dir string) []string {
	args := k.Quorate.Args(addrs, i, dir)
	if host, port, _ := strings.Cut(addrs[0], ":"); i > 0 {
		args = append(args, "--replicaof", host, port)
	}
	return args
}

func (withReplicas) Ready(ctx context.Context, addr string) error {
	_, err := wire.Once(ctx, addr, replyTimeout, "GET", "probe")
	return err
}

// start starts the nodes, which run until the test ends.
func (top topology) start(t *testing.T, settings mixed.Settings, args ...string) *server {
	t.Helper()
	binary, err := harness.Binary() // Naming it keeps the harness from shortening the timeouts.
	if err != nil {
		t.Fatal(err)
	}
	kind := harness.Quorate{Plain: top.nodes > 1 && !top.cluster, Cluster: top.cluster}
	o := harness.Options{Kind: kind, Binary: binary, Nodes: top.nodes, Loopback: true, Args: slices.Concat(settings.Directives, args),
		Env: []string{knob.Env + "=" + strings.Join(settings.Knobs, ",")}}
	if top.replicas {
		o.Kind = withReplicas{kind}
	}
	upgrades := *previousFlag > 0 && top.nodes > 1
	if upgrades {
		o.Binary = harness.Previous(t)
	}
	c := harness.New(t, o)
	for i := *previousFlag; upgrades && i < top.nodes; i++ {
		upgrade(t, c, i)
	}
	if top.shards > 1 {
		if err := c.Divide(t.Context(), top.shards); err != nil {
			t.Fatal(err)
		}
	}
	s := &server{addrs: c.Addrs(), sharded: top.shards > 1, migrating: top.migrating}
	if top.entry != "" {
		s.addrs = entryFirst(t, s.addrs, top.entry)
	}
	if s.sharded && *placementFlag != "" {
		place := []string{"CLUSTER", "MIGRATION", "PLACEMENT", *placementFlag}
		if _, err := wire.Once(t.Context(), s.addrs[0], replyTimeout, place...); err != nil {
			t.Fatal(err)
		}
	}
	if top.migrating {
		migrate(t, c)
	}
	return s
}

// upgrade restarts a node with the current build.
func upgrade(t *testing.T, c *harness.Cluster, i int) {
	current, err := harness.Binary()
	err = errors.Join(err, c.Terminate(i))
	c.Node(i).SetBinary(current)
	if err = errors.Join(err, c.Restart(i), c.WaitReady(t.Context())); err != nil {
		t.Fatal(err)
	}
}

// entryFirst orders the addresses so that the first node has the given role. If that node is a
// follower, the second is the primary.
func entryFirst(t *testing.T, addrs []string, role string) []string {
	t.Helper()
	primary := -1
	found, err := waitFor(replyTimeout, func() (bool, error) {
		for i, addr := range addrs {
			r, err := wire.Once(t.Context(), addr, replyTimeout, "INFO", "replication")
			if err != nil {
				return false, err
			}
			if strings.Contains(string(r.Str), "quorate_role:leader") {
				primary = i
			}
		}
		return primary >= 0, nil
	})
	if !found {
		t.Fatalf("no node is the primary (error: %v)", err)
	}
	at := 0
	if role == "follower" {
		at = 1
	}
	addrs[at], addrs[primary] = addrs[primary], addrs[at]
	return addrs
}

// migrate keeps changing the number of shards until the test ends.
func migrate(t *testing.T, c *harness.Cluster) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	completed := 0
	// Owned by the test. The cleanup stops it and waits for it before the nodes stop.
	wg.Go(func() {
		for counts := []int{2, 4, 3, 4}; ctx.Err() == nil; completed++ {
			if err := c.Divide(ctx, counts[completed%len(counts)]); err != nil {
				if ctx.Err() == nil {
					t.Errorf("change the number of shards: %v", err)
				}
				return
			}
		}
	})
	t.Cleanup(func() {
		cancel()
		wg.Wait()
		t.Logf("the number of shards changed %d times", completed)
	})
}
