package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/machines"
)

// These tests run clusters on separate machines, where all nodes use the same port and the default
// bind addresses. They are minimal cases of the faults that test/jepsen generates at random.

// masters is a cluster whose nodes all started with the same configuration file.
type masters struct {
	*e2e.Network
	dirs []string // data directories
}

// newMasters starts nodes with a configuration file that contains no address. Unless the file lists
// the initial nodes, redis-cli creates the cluster.
func newMasters(t *testing.T, n int, lines ...string) *masters {
	t.Helper()
	t.Parallel()
	m := &masters{Network: e2e.NewNetwork(t, n)}
	binary, err := harness.Binary()
	e2e.Must(t, err)
	dir := t.TempDir()
	created := []string{"--cluster", "create"}
	for i := range n {
		data := filepath.Join(dir, fmt.Sprint("disk", i))
		file := filepath.Join(dir, fmt.Sprint("redis", i, ".conf"))
		text := "dir " + data + "\ncluster-enabled yes\ncluster-node-timeout 1000\nprotected-mode no\nmasterauth " + e2e.NetworkSecret + "\n" + strings.Join(lines, "\n") + "\n"
		e2e.Must(t, os.Mkdir(data, 0o700))
		e2e.Must(t, os.WriteFile(file, []byte(text), 0o600))
		m.dirs, created = append(m.dirs, data), append(created, m.Addr(i))
		m.Nodes = append(m.Nodes, m.Process(i, filepath.Join(dir, machines.MachineName(i)), binary, file))
		e2e.Must(t, m.Nodes[i].Start())
	}
	if len(lines) == 0 {
		cli := e2e.Tool(t, "redis-cli")
		for i := range n {
			e2e.Eventually(t, "a node answers", func() error { return e2e.ErrorOf(e2e.Ask(m.Addr(i), "PING")) })
		}
		out, err := e2e.RunTool("", cli, append(created, "--cluster-yes")...)
		if err != nil {
			t.Fatalf("redis-cli --cluster create: %v\n%s", err, out)
		}
	}
	m.whole()
	return m
}

// initially returns the directive that lists the host names of n machines as the initial nodes.
func initially(n int) string {
	line := "quorate-initial-nodes"
	for i := range n {
		line += " " + machines.MachineName(i) + ":" + machines.Port
	}
	return line
}

// whole waits until the cluster is complete.
func (m *masters) whole() {
	m.T.Helper()
	e2e.Eventually(m.T, "the cluster is complete", m.incomplete)
}

// incomplete returns nil if all nodes report that the cluster is complete.
func (m *masters) incomplete() error {
	for i := range m.Nodes {
		r, err := e2e.Ask(m.Addr(i), "CLUSTER", "INFO")
		if err != nil {
			return err
		}
		for _, want := range []string{"cluster_state:ok", "quorate_complete:yes", fmt.Sprint("cluster_known_nodes:", len(m.Nodes))} {
			if !strings.Contains(string(r.Str), want+"\r\n") {
				return fmt.Errorf("node %d says %s", i, r.Str)
			}
		}
	}
	return nil
}

// served returns the cluster that each node is serving.
func (m *masters) served() []string {
	out := make([]string, len(m.Nodes))
	for i := range m.Nodes {
		if r, err := e2e.Ask(m.Addr(i), harness.AskServed...); err == nil {
			out[i] = harness.Served(string(r.Str))
		}
	}
	return out
}

// isOne waits until check returns nil, and fails if two clusters answer meanwhile.
func (m *masters) isOne(what string, check func() error) {
	m.T.Helper()
	before := m.served()
	e2e.Eventually(m.T, what, func() error {
		now := m.served()
		if err := harness.TwoClusters(before, now); err != nil {
			m.T.Fatal(err)
		}
		before = now
		return check()
	})
}

// logs returns what the nodes have logged.
func (m *masters) logs() []string {
	m.T.Helper()
	var out []string
	for _, p := range m.Nodes {
		text, err := os.ReadFile(p.LogPath())
		e2e.Must(m.T, err)
		out = append(out, string(text))
	}
	return out
}

// campaigns returns how many times each node has asked for votes.
func (m *masters) campaigns() []int {
	m.T.Helper()
	var out []int
	for _, text := range m.logs() {
		out = append(out, strings.Count(text, "timeout reached, "))
	}
	return out
}

// elections is the number of contested elections in TestOneLeaderATerm.
const elections = 4

// TestOneLeaderATerm makes two nodes that cannot reach each other campaign in the same terms. The
// third node is paused, so it finds both requests when it resumes. It must vote only once per term.
func TestOneLeaderATerm(t *testing.T) {
	m := newMasters(t, 3)
	for round := range elections {
		voter := round % 3
		e2e.Must(t, m.Cut(func(a, b int) bool { return a != voter && b != voter }))
		before := m.campaigns()
		e2e.Must(t, m.Nodes[voter].Signal(syscall.SIGSTOP))
		e2e.Eventually(t, "both others ask for votes of all groups", func() error {
			for i, n := range m.campaigns() {
				if i != voter && n < before[i]+4 { // three shards and the control group
					return fmt.Errorf("node %d has begun %d elections", i, n-before[i])
				}
			}
			return nil
		})
		e2e.Must(t, m.Nodes[voter].Signal(syscall.SIGCONT))
		e2e.Eventually(t, "all groups have a leader", func() error {
			r, err := e2e.Ask(m.Addr(voter), "CLUSTER", "INFO")
			if err == nil && !strings.Contains(string(r.Str), "cluster_state:ok") {
				err = fmt.Errorf("%s", r.Str)
			}
			return err
		})
		e2e.Must(t, m.Heal())
		m.whole()
		if err := harness.TwoLeaders(m.logs()); err != nil {
			t.Fatalf("election %d: %v", round, err)
		}
	}
}

// TestLostDiskOfMaster restarts a machine with an empty disk and its old configuration, which names
// no other node. It must rejoin the cluster instead of serving a new one.
func TestLostDiskOfMaster(t *testing.T) {
	m := newMasters(t, 3)
	e2e.Eventually(t, "a key is written", func() error { return e2e.ErrorOf(m.AskAny("SET", "k", "v")) })
	e2e.Must(t, m.Nodes[2].Kill())
	e2e.Must(t, errors.Join(os.RemoveAll(m.dirs[2]), os.Mkdir(m.dirs[2], 0o700), m.Nodes[2].Start()))
	m.isOne("the new node has its place", m.incomplete)
	e2e.Eventually(t, "the key is there", func() error {
		r, err := m.AskAny("GET", "k")
		if err == nil && string(r.Str) != "v" {
			t.Fatalf("k has %q", r.Raw)
		}
		return err
	})
}

// TestOldNodesAfterRecover recovers one node while the others seem permanently lost. When they
// return with their old data, they must not serve as a second cluster.
func TestOldNodesAfterRecover(t *testing.T) {
	m := newMasters(t, 3, initially(3))
	binary, err := harness.Binary()
	e2e.Must(t, err)
	for _, p := range m.Nodes {
		e2e.Must(t, p.Kill())
	}
	if out, err := e2e.RunTool("", binary, "recover", "--dir", m.dirs[2], "--yes"); err != nil {
		t.Fatalf("quorate recover: %v\n%s", err, out)
	}
	e2e.Must(t, m.Nodes[2].Start())
	e2e.Eventually(t, "the recovered node serves", func() error { return e2e.ErrorOf(e2e.Ask(m.Addr(2), "SET", "k", "new")) })
	e2e.Must(t, errors.Join(m.Nodes[0].Start(), m.Nodes[1].Start()))
	m.isOne("the old nodes say why they don't serve", func() error {
		for i := range 2 {
			r, err := e2e.Ask(m.Addr(i), "GET", "k")
			if !r.IsError() || !strings.Contains(string(r.Str), "recovered") {
				return fmt.Errorf("node %d: %q, %v", i, r.Raw, err)
			}
		}
		return e2e.ErrorOf(e2e.Ask(m.Addr(2), "GET", "k"))
	})
}
