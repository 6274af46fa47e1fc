package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestClusterLife uses "quorate cluster" to grow a three-node cluster, move slots, drain a node,
// replace a dead one and shrink the cluster. No key is lost.
func TestClusterLife(t *testing.T) {
	t.Parallel()
	c := e2e.StartLoopbackCluster(t)
	e2e.Shards(t, c)
	binary, err := harness.Binary()
	e2e.Must(t, err)
	const keys = 300
	for i := range keys {
		e2e.OnCluster(t, c.Addr(0), "SET", fmt.Sprint("key:", i), fmt.Sprint("value:", i))
	}
	all := func() {
		t.Helper()
		for i := range keys {
			if got := e2e.OnCluster(t, c.Addr(0), "GET", fmt.Sprint("key:", i)); string(got.Str) != fmt.Sprint("value:", i) {
				t.Fatalf("key %d is %q", i, got.Raw)
			}
		}
	}
	run := func(want string, args ...string) string {
		t.Helper()
		out, err := e2e.RunTool("", binary, append([]string{"cluster", args[0], "--server", c.Addr(0)}, args[1:]...)...)
		if err != nil || !strings.Contains(out, want) {
			t.Fatalf("quorate cluster %s: %v, no %q in\n%s", strings.Join(args, " "), err, want, out)
		}
		return out
	}
	refused := func(want string, args ...string) {
		t.Helper()
		out, err := e2e.RunTool("", binary, append([]string{"cluster", args[0], "--server", c.Addr(0)}, args[1:]...)...)
		if err == nil || !strings.Contains(out, want) {
			t.Fatalf("quorate cluster %s: %v, no %q in\n%s", strings.Join(args, " "), err, want, out)
		}
	}
	state := func() *node.State {
		t.Helper()
		s := &node.State{}
		e2e.Must(t, json.Unmarshal([]byte(run("{", "status", "--json")), s))
		return s
	}
	e2e.Eventually(t, "it is complete", func() error {
		if s := state(); s.Complete != "yes" || s.SlotsServed != 16384 || len(s.Groups) != 4 {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
	run("The cluster can survive the loss of any one node.", "status")
	refused("would have the data, but", "remove", c.Addr(2))
	refused("there is no node", "remove", "10.0.0.1:1")
	refused("does not respond: start it", "add", "127.0.0.1:1")

	fourth, fourthNode := e2e.StartNode(t, "--cluster-enabled", "yes")
	e2e.AwaitConn(t, fourth, nil, "PING").Close()
	run("has joined the cluster", "add", fourth)
	run("has joined the cluster", "add", fourth) // again
	if out := run("slots from", "rebalance", "--dry-run"); strings.Count(out, "\n") != 3 {
		t.Errorf("the plan is\n%s", out)
	}
	run("The slots are balanced", "rebalance")
	for _, n := range state().Nodes {
		if n.Slots != 4096 {
			t.Errorf("%s has %d slots", n.Address, n.Slots)
		}
	}
	run("Nothing to move: the slots are balanced", "rebalance", "--dry-run")
	run("All of these slots are on", "move", "0-99,200", "--to", c.Addr(1))
	run("All of these slots are on", "move", "0-99", "200", "--to", c.Addr(1)) // again
	all()

	run("is drained", "drain", fourth)
	for _, n := range state().Nodes {
		if n.Address == fourth && (n.State != "drained" || n.Slots != 0 || n.Groups != 0) {
			t.Errorf("drained, it is %+v", n)
		}
	}
	all()
	run("replicas again", "drain", "--undo", fourth)

	fifth, _ := e2e.StartNode(t, "--cluster-enabled", "yes")
	e2e.AwaitConn(t, fifth, nil, "PING").Close()
	e2e.Must(t, fourthNode.Kill())
	run("has replaced", "replace", fourth, fifth)
	all()
	run("has been removed from the cluster", "remove", fifth)
	if s := state(); len(s.Nodes) != 3 {
		t.Errorf("%d nodes are left", len(s.Nodes))
	}
	all()
	refused("no slots", "move", "--to", c.Addr(0))
	refused("invalid slot range", "move", strconv.Itoa(1<<20), "--to", c.Addr(0))
}

var lifeCurve = flag.String("e2e.curve", "bin/cluster-life.svg", "where TestClusterLifeUnderLoad draws how its commands went, from the top of the repository")

// TestClusterLifeUnderLoad changes a cluster under load. It creates the cluster with redis-cli,
// grows it, kills a leader during slot migration, shrinks it, replaces a dead node and performs a
// rolling restart. No reply is wrong, no write is lost or duplicated, and errors occur only while
// nodes are down.
func TestClusterLifeUnderLoad(t *testing.T) {
	if !*e2e.LongRuns {
		t.Skip("two minutes: TestClusterLife and TestCourseCluster are the short forms")
	}
	t.Setenv("GOMAXPROCS", "1") // nine servers share the machine's processors
	x := startClusterExercise(t, 9, courseNode)
	binary, err := harness.Binary()
	e2e.Must(t, err)
	x.says("[OK] All 16384 slots covered.", all, yes)
	l := startLifeClients(x, 100_000)
	t.Cleanup(func() { t.Logf("\n%s", &l.curve) })
	keys := len(l.keys) + len(l.script)
	members := []int{0, 1, 2, 3, 4, 5}
	wellAgain := func() {
		t.Helper()
		x.complete(members)
		x.check(keys)
	}

	// Until a shard returns to its preferred primary, both that and the interim one count its keys.
	returnShards := func() {
		t.Helper()
		returnAfter := func(seconds string) {
			for _, node := range members {
				x.prints("redis-cli -p $"+strconv.Itoa(node)+" config set quorate-spread-leaders-after "+seconds, "OK")
			}
		}
		returnAfter("0")
		e2e.Eventually(t, "the shards have returned", func() error { return e2e.CheckPreferredLeaders(harness.Addr(x.ports[0])) })
		returnAfter("300")
	}

	l.curve.BeginStep("two nodes are added")
	for _, add := range []string{"$6", "$7"} {
		x.says("[OK] New node added correctly.", "redis-cli --cluster add-node 127.0.0.1:"+add+" 127.0.0.1:$0")
	}
	members = append(members, 6, 7)
	wellAgain()

	const rebalance = "redis-cli --cluster rebalance 127.0.0.1:$0 --cluster-use-empty-masters"
	l.curve.BeginStep("slots are rebalanced")
	ctx, cancel := context.WithTimeout(t.Context(), 2*e2e.Timeout)
	defer cancel()
	_, output, end := x.begin(ctx, rebalance)
	e2e.Eventually(t, "slots move", func() error {
		if strings.Count(output(), "#") < 200 {
			return errors.New(output())
		}
		return nil
	})
	l.curve.BeginStep("a leader is killed meanwhile")
	e2e.Must(t, x.nodes[1].Kill())

	t.Logf("rebalance ended with %v", end()) // redis-cli gives up if it needs the killed node
	// Without the option, redis-cli waits for the killed node.
	x.works("redis-cli --cluster fix 127.0.0.1:$0 --cluster-fix-with-unreachable-masters")
	x.works("redis-cli --cluster check 127.0.0.1:$0")
	l.curve.BeginStep("the killed node is back")
	e2e.Must(t, x.nodes[1].Start())
	x.complete(members)
	returnShards()
	wellAgain()
	l.curve.BeginStep("the rest is rebalanced")
	x.works(rebalance)
	for _, node := range []int{6, 7} {
		if n := x.served(node); n < 3000 || n > 3600 { // a fifth
			t.Errorf("node %d serves %d slots", node, n)
		}
	}
	wellAgain()

	l.curve.BeginStep("slots are moved back")
	left := x.id(7)
	x.run("redis-cli --cluster rebalance 127.0.0.1:$0 --cluster-weight " + left + "=0")
	wellAgain()
	l.curve.BeginStep("a node is removed")
	x.says("CLUSTER RESET SOFT", "redis-cli --cluster del-node 127.0.0.1:$0 "+left)
	members = members[:7]
	wellAgain()

	l.curve.BeginStep("another leader is killed")
	e2e.Must(t, x.nodes[2].Kill())
	x.works("redis-cli --cluster check 127.0.0.1:$0")
	l.curve.BeginStep("a new node takes its place")
	out, err := e2e.RunTool("", binary, strings.Fields(x.fill("cluster replace 127.0.0.1:$2 127.0.0.1:$8 --server 127.0.0.1:$0"))...)
	if err != nil {
		t.Fatalf("quorate cluster replace: %v\n%s", err, out)
	}
	members = []int{0, 1, 3, 4, 5, 6, 8}
	wellAgain()

	l.curve.BeginStep("each node is restarted")
	for i, node := range members {
		l.use(members[(i+1)%len(members)])
		e2e.Must(t, x.nodes[node].Stop(e2e.Timeout))
		e2e.Must(t, x.nodes[node].Start())
		x.complete(members)
	}
	returnShards()
	wellAgain()
	l.curve.BeginStep("nothing happens")
	time.Sleep(time.Second) // Record a baseline.
	l.finish()
	x.check(keys)
	x.replicasEqual(members)
	for _, f := range l.findings("a leader is killed meanwhile", "the killed node is back", "another leader is killed", "a new node takes its place", "each node is restarted") {
		t.Error(f)
	}
	root, err := harness.Root()
	e2e.Must(t, err)
	path := filepath.Join(root, *lifeCurve)
	e2e.Must(t, os.WriteFile(path, []byte(l.curve.SVG()), 0o644))
	t.Log("drawn: ", path)
}

// works repeats a command line until it succeeds. redis-cli fails for a while after a node is
// killed.
func (x *clusterExercise) works(line string) {
	x.t.Helper()
	e2e.Eventually(x.t, line, func() error {
		words := strings.Fields(x.fill(line))
		began := time.Now()
		out, err := e2e.RunTool("", words[0], words[1:]...)
		x.t.Logf("%v %s: %v", time.Since(began).Round(time.Millisecond), line, err)
		if err != nil {
			return fmt.Errorf("%w: %s", err, out[max(0, len(out)-2000):])
		}
		return nil
	})
}

// replicasEqual waits until all replicas of each group have applied the same entries.
func (x *clusterExercise) replicasEqual(nodes []int) {
	x.t.Helper()
	e2e.Eventually(x.t, "replicas are equal", func() error {
		type state struct{ applied, chain string }
		states, replicas := map[string]state{}, map[string]int{}
		for _, node := range nodes {
			groups, err := e2e.GroupInfo(harness.Addr(x.ports[node]))
			if err != nil {
				return err
			}
			for name, g := range groups {
				s := state{g["applied"], g["chain"]}
				if before, ok := states[name]; s.applied == "" || s.chain == "" || ok && s != before {
					return fmt.Errorf("%s: node %d has %v, another %v", name, node, s, before)
				}
				states[name] = s
				replicas[name]++
			}
		}
		for name, n := range replicas {
			if n < 2 {
				return fmt.Errorf("%s has %d replicas: %v", name, n, replicas)
			}
		}
		return nil
	})
}
