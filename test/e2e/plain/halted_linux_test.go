package plain

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// These tests follow "A shard is halted" in docs/repair.md.

// hog sets its keys, and then needs 800 MB for a moment.
const hog = "for _, k in ipairs(KEYS) do redis.call('SET', k, 'hog') end return #(string.rep('x', 4e8) .. 'y')"

// mortalNodes are nodes that let a script allocate more than they have. The limit is ulimit -v, which
// needs no privileges.
type mortalNodes struct {
	*harness.Cluster
	t      *testing.T
	limits string // A directory with a file for each node that is limited at its next start.
}

func startMortal(t *testing.T, count int, args ...string) mortalNodes {
	return startMortalAs(t, harness.Quorate{Plain: count > 1}, count, args...)
}

func startMortalAs(t *testing.T, kind harness.Quorate, count int, args ...string) mortalNodes {
	n := mortalNodes{t: t, limits: t.TempDir()}
	script := []byte("#!/bin/sh -e\n")
	for i := range count {
		script = fmt.Appendf(script, "case $* in */node%d*) [ ! -e '%s/%d' ] || ulimit -v 2200000; esac\n", i+1, n.limits, i)
		n.setLimited(i, true)
	}
	wrapper := filepath.Join(n.limits, "quorate")
	e2e.Must(t, os.WriteFile(wrapper, fmt.Appendf(script, "exec '%s' \"$@\"\n", e2e.FaultBinary(t)), 0o700))
	n.Cluster = harness.New(t, harness.Options{Kind: kind, Nodes: count, Loopback: true, Binary: wrapper,
		Env: []string{"QUORATE_FAULT_BUDGET=1", "GOMAXPROCS=2"}, Args: append(args, "--enable-debug-command", "yes")})
	return n
}

func (n mortalNodes) setLimited(node int, limited bool) {
	if path := filepath.Join(n.limits, fmt.Sprint(node)); limited {
		e2e.Must(n.t, os.WriteFile(path, nil, 0o600))
	} else {
		e2e.Must(n.t, os.Remove(path))
	}
}

func (n mortalNodes) restart(node int, limited bool) {
	n.setLimited(node, limited)
	e2e.Must(n.t, errors.Join(n.Kill(node), n.Node(node).Start()))
}

// awaitHalt restarts the nodes that die, as a service manager does, until all have halted a shard. It
// returns the report of the first.
func (n mortalNodes) awaitHalt() string {
	n.t.Helper()
	// A death takes seconds on some machines, so this limits their number instead of their total time.
	const mostDeaths = 6
	for deaths, halted := 0, false; !halted; {
		before := deaths
		e2e.Eventually(n.t, "all nodes have halted the shard, or one has died", func() (err error) {
			for i := range n.Len() {
				if !n.Node(i).Running() {
					deaths++
					e2e.Must(n.t, n.Node(i).Start())
				}
				if shards, _ := e2e.InfoOf(n.Addr(i), "quorate", "halted_shards"); shards != "1" {
					err = fmt.Errorf("node %d has halted %q shards", i, shards)
				}
			}
			if halted = err == nil; deaths > before {
				return nil
			}
			return err
		})
		if deaths > mostDeaths*n.Len() {
			n.t.Fatalf("the nodes have died %d times, and have not all halted the shard", deaths)
		}
	}
	return e2e.Text(n.t, n.Addr(0), "HALTED", "SHOW")
}

// advice returns the command that a report recommends.
func (n mortalNodes) advice(report, subcommand string) []string {
	n.t.Helper()
	found := regexp.MustCompile("HALTED " + subcommand + "[ 0-9]+").FindString(report)
	if found == "" {
		n.t.Fatalf("no HALTED %s in:\n%s", subcommand, report)
	}
	return strings.Fields(found)
}

// await repeats a command until the reply starts with want.
func (n mortalNodes) await(node int, want string, command ...string) {
	n.t.Helper()
	e2e.Eventually(n.t, fmt.Sprint(command, " replies ", want), func() error {
		reply, err := e2e.Ask(n.Addr(node), command...)
		if strings.HasPrefix(oneLine(reply), want) {
			return nil
		}
		return errors.Join(errors.New(oneLine(reply)), err)
	})
}

// send sends commands without waiting for replies that will not come.
func (n mortalNodes) send(commands ...[]string) {
	conn := e2e.DialNode(n.t, n.Cluster, 0)
	for _, c := range commands {
		conn.Send(c...)
	}
	e2e.Must(n.t, conn.Flush())
}

func (n mortalNodes) awaitEqual() {
	n.t.Helper()
	e2e.Eventually(n.t, "the cluster is complete", func() error {
		if complete, err := e2e.InfoOf(n.Addr(0), "quorate", "cluster_complete"); complete != "yes" {
			return errors.Join(errors.New(complete), err)
		}
		return nil
	})
	e2e.AwaitDigest(n.t, e2e.Digest(n.t, n.Addr(0)), n.Addrs()...)
}

func TestHaltedSingleNode(t *testing.T) {
	t.Parallel()
	n := startMortal(t, 1)
	n.send([]string{"SET", "before", "1"}, []string{"MULTI"}, []string{"SET", "within", "1"}, []string{"EVAL", hog, "1", "k"},
		[]string{"EXEC"}, []string{"SET", "after", "1"})
	report := n.awaitHalt()
	if !strings.Contains(report, `at fault: MULTI; SET "within" "1"; EVAL "for _, k`) {
		t.Errorf("the report is:\n%s", report)
	}
	n.await(0, "OK", n.advice(report, "RETRY")...)
	<-n.Node(0).Exited()
	n.await(0, "OK", n.advice(n.awaitHalt(), "SKIP")...)
	n.await(0, "2", "EXISTS", "before", "after", "within", "k")
	n.restart(0, false)
	n.await(0, "2", "EXISTS", "before", "after", "within", "k")

	// An acknowledged write cannot be left out.
	n.await(0, "400000001", "EVAL", hog, "1", "k")
	n.restart(0, true)
	report = n.awaitHalt()
	at := regexp.MustCompile(`(?s)log entry (\d+).*Operation (\d+), at fault.*has applied it before`).FindStringSubmatch(report)
	if at == nil {
		t.Fatalf("the report is:\n%s", report)
	}
	n.await(0, "ERR a replica has applied the entry", "HALTED", "SKIP", "1", at[1], at[2])
	n.restart(0, false)
	n.await(0, "hog", "GET", "k")
}

func TestHaltedReplicasCopySnapshot(t *testing.T) {
	t.Parallel()
	n := startMortal(t, 3)
	n.send([]string{"EVAL", hog, "1", "k"})
	n.awaitHalt()
	n.restart(1, false)
	n.await(0, "hog", "GET", "k")
	n.awaitEqual()
}

func TestHaltedReplicasCopySnapshotInClusterMode(t *testing.T) {
	t.Parallel()
	n := startMortalAs(t, harness.Quorate{Cluster: true}, 3)
	for node := range n.Len() { // All but the primary reply MOVED.
		conn := e2e.DialNode(t, n.Cluster, node)
		conn.Send("EVAL", hog, "1", "k")
		e2e.Must(t, conn.Flush())
	}
	n.awaitHalt()
	n.restart(1, false)
	n.awaitEqual()
}

func TestHaltedCrossShardScriptIsLeftOut(t *testing.T) {
	t.Parallel()
	archive := t.TempDir()
	n := startMortal(t, 3, "--quorate-initial-groups", "4", "--quorate-archive", archive)
	keys := []string{"b", "c", "d", "a"} // One in each shard.
	n.await(0, "OK", "MSET", "a", "old", "b", "old", "c", "old", "d", "old")
	n.awaitEqual()
	n.send([]string{"EVAL", hog, "2", "b", "c"})
	skip := n.advice(n.awaitHalt(), "SKIP")
	n.await(0, "OK", "MSET", "a", "new", "d", "new")

	e2e.Must(t, n.Kill(2))
	n.await(0, "ERR node "+n.Addr(2)+" has not confirmed", skip...)
	e2e.Must(t, n.Node(2).Start())
	n.await(0, "OK", skip...)
	n.await(1, "4", "APPEND", "b", "!")
	n.await(1, "4", "APPEND", "c", "!")
	n.awaitEqual()

	// A new replica and the archive get the entry without the script. Otherwise, the replica would die.
	e2e.Must(t, errors.Join(n.Kill(2), n.Wipe(2), n.Node(2).Start()))
	n.await(2, "old!", "GET", "b")
	n.awaitEqual()
	wanted := time.Now().UnixMilli()
	e2e.Eventually(t, "the archive has all writes", func() error {
		for _, key := range keys {
			n.await(0, "0", "DEL", "{"+key+"}missing")
		}
		if at := e2e.InfoNumber(t, n.Addr(0), "persistence", "quorate_archive_restorable_until"); at < wanted {
			return fmt.Errorf("it ends at %d, before %d", at, wanted)
		}
		return nil
	})
	if dump := e2e.MustRun(t, []string{"log", "dump", "--archive", archive}, "APPEND"); strings.Contains(dump, "string.rep") {
		t.Errorf("the archive contains the script:\n%s", dump)
	}
	restored := e2e.StartStandalone(t).Addr(0)
	e2e.MustRun(t, []string{"restore", "--from", archive, "--to", restored})
	if got := oneLine(e2e.Reply(t, restored, append([]string{"MGET"}, keys...)...)); got != "[old! old! new new]" {
		t.Errorf("the restored values are %s", got)
	}
}

// TestMemoryLimitHaltsShard lets the kernel kill the nodes during one large allocation, whose result
// stays too large for them after one node has applied it.
func TestMemoryLimitHaltsShard(t *testing.T) {
	c, setLimit := harness.NewLimited(t, harness.Options{Kind: harness.Quorate{Plain: true}, Nodes: 3, Binary: e2e.FaultBinary(t),
		Env: []string{"QUORATE_FAULT_BUDGET=1"}, Args: []string{"--enable-debug-command", "yes"}}, 200)
	n := mortalNodes{Cluster: c, t: t}
	n.send([]string{"EVAL", hog, "1", "k"})
	n.awaitHalt()
	setLimit(2000, 1)
	n.await(0, "hog", "GET", "k")
	n.awaitEqual()

	e2e.Eventually(t, "the large node is the primary", func() error {
		if role := oneLine(e2e.Reply(t, n.Addr(1), "ROLE")); !strings.Contains(role, "master") {
			_, err := e2e.Ask(n.Addr(e2e.LeaderOf(t, c)), "FAILOVER", "TO", harness.Host(n.Addr(1)), e2e.Port(c, 1))
			return errors.Join(errors.New(role), err)
		}
		return nil
	})
	// The primary asks its followers about a command's needs, but cannot know those of a script.
	n.send([]string{"EVAL", "redis.call('SETRANGE', KEYS[1], 250000000, 'x')", "1", "large"})
	e2e.Eventually(t, "the small nodes refuse the snapshot", func() (err error) {
		for _, i := range []int{0, 2} {
			if !n.Node(i).Running() {
				e2e.Must(t, n.Node(i).Start())
			}
			if reply, _ := e2e.Ask(n.Addr(i), "HALTED", "SHOW"); !strings.Contains(string(reply.Str), "do not fit here") {
				err = errors.New(oneLine(reply))
			}
		}
		return err
	})
	setLimit(2000, 0)
	n.await(0, "250000001", "STRLEN", "large")
	n.send([]string{"DEL", "large"})
	n.await(2, "No shard is halted", "HALTED", "SHOW")
	n.awaitEqual()
}
