package travel

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
)

// interruption says which processes are killed during a restore, and when. Counting commands
// reaches every phase regardless of the machine's speed.
type interruption struct {
	tool  bool
	nodes []int
	after int           // The number of STAGE commands that have run.
	delay time.Duration // After the last of them.
}

// interruptRestores alternates between two data sets on three nodes. After each interruption, the
// server must have exactly one of them, and the tool must not have claimed the other.
func interruptRestores(t *testing.T, r *rand.Rand, src *source, shards int) {
	s := start(t, 1)
	s.fill(t, "old")
	s.runPrograms(t, r, 0, 20)
	current, next := &source{contents: s.contents(t).without(leases), directory: s.backup(t, "old")}, src
	c := startNodes(t, shards)
	server{addr: c.Addr(0)}.restore(t, current.directory)

	commit := shards + 2 // It follows BEGIN and one WRITE for each shard.
	for _, in := range []interruption{
		{tool: true, after: 1 + r.IntN(shards)},
		{tool: true, after: commit - r.IntN(2)},
		{nodes: r.Perm(3)[:1], after: 1 + r.IntN(commit)},
		{tool: true, nodes: r.Perm(3)[:1], after: commit - 1},
		{tool: true, nodes: r.Perm(3), after: commit - r.IntN(2)},
	} {
		in.delay = time.Duration(r.Int64N(int64(20*time.Millisecond)) >> r.IntN(6))
		out, err := in.restore(t, c, server{addr: c.Addr(r.IntN(3))}.restoreArgs(next.directory))
		got := server{addr: c.Addr(r.IntN(3))}.contents(t)
		switched := got[keys]["0 "+originKey] == next.contents[keys]["0 "+originKey]
		t.Logf("%+v: switched: %v, tool: %v", in, switched, err)
		if switched {
			current, next = next, current
		}
		if err == nil && !switched || switched && strings.Contains(out, "nothing was changed") {
			t.Error("the tool reported the opposite outcome")
		}
		if got.mustEqual(t, current.contents); t.Failed() {
			t.Fatalf("the tool printed:\n%s", out)
		}
	}
	s = server{addr: c.Addr(0)}
	s.restore(t, next.directory) // No leftovers may prevent this.
	s.contents(t).mustEqual(t, next.contents)
}

// restore runs the tool, kills processes, and restarts the nodes. It returns the tool's result.
func (in interruption) restore(t *testing.T, c *harness.Cluster, args []string) (string, error) {
	binary, err := harness.Binary()
	e2e.Must(t, err)
	wanted := stageCalls(t, c) + in.after
	ctx, kill := context.WithTimeout(t.Context(), 4*e2e.Timeout)
	defer kill()
	var out e2e.Output
	tool := exec.CommandContext(ctx, binary, args...)
	tool.Stdout, tool.Stderr = &out, &out
	e2e.Must(t, tool.Start())
	e2e.Must(t, poll.Every(ctx, time.Millisecond, 2*e2e.Timeout, func() error {
		if stageCalls(t, c) < wanted {
			return fmt.Errorf("the tool has not sent %d STAGE commands: %s", in.after, &out)
		}
		return nil
	}))
	if time.Sleep(in.delay); in.tool {
		kill()
	}
	for _, node := range in.nodes {
		e2e.Must(t, c.Kill(node))
	}
	for _, node := range in.nodes {
		e2e.Must(t, c.Restart(node))
	}
	if err = tool.Wait(); ctx.Err() == context.DeadlineExceeded {
		t.Fatalf("the tool hangs: %s", &out)
	}
	for _, addr := range c.Addrs() { // With low limits, a load takes thousands of entries.
		poll.NoError(t, 4*e2e.Timeout, "all shards serve", func() error { return e2e.ErrorOf(e2e.Ask(addr, "DBSIZE")) })
	}
	return out.String(), err
}

var stageStats = regexp.MustCompile(`cmdstat_stage\|\w+:calls=(\d+)`)

// stageCalls returns the number of STAGE commands that the nodes have run since they started.
func stageCalls(t *testing.T, c *harness.Cluster) (calls int) {
	for _, addr := range c.Addrs() {
		for _, match := range stageStats.FindAllStringSubmatch(e2e.AwaitText(t, addr, "INFO", "commandstats"), -1) {
			n, _ := strconv.Atoi(match[1]) // The pattern allows only digits.
			calls += n
		}
	}
	return calls
}
