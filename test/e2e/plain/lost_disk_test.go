package plain

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
)

// TestEmptyReplicaAnswersNoRead starts a replica without data while its primary is down, as after the
// loss of its disk.
func TestEmptyReplicaAnswersNoRead(t *testing.T) {
	t.Parallel()
	for _, shards := range []string{"1", "3"} {
		t.Run(shards+" initial shards", func(t *testing.T) { emptyReplicaAnswersNoRead(t, shards) })
	}
}

func emptyReplicaAnswersNoRead(t *testing.T, shards string) {
	ports, err := harness.FreePorts(2, 0)
	e2e.Must(t, err)
	addrs := harness.Addrs(ports)
	start := func(i int, args ...string) *harness.Process {
		p := e2e.StartIn(t, t.TempDir(), append([]string{"--port", strconv.Itoa(ports[i]), "--quorate-metrics-port", "0"}, args...))
		e2e.AwaitText(t, addrs[i], "PING")
		return p
	}
	primary := start(0)
	e2e.Text(t, addrs[0], "SET", "k", "v")
	e2e.Must(t, primary.Kill())
	replica := start(1, "--replicaof", "127.0.0.1", strconv.Itoa(ports[0]), "--quorate-initial-groups", shards)
	for range 2 {
		for _, read := range []string{"GET k", "DBSIZE", "SCAN 0", "EVAL_RO return(redis.call('GET','k')) 0"} {
			if r, err := e2e.Ask(addrs[1], strings.Fields(read)...); !strings.HasPrefix(string(r.Raw), "-LOADING") {
				t.Errorf("%s: %q, %v", read, r.Raw, err)
			}
		}
		e2e.Must(t, errors.Join(replica.Kill(), replica.Start()))
		e2e.AwaitText(t, addrs[1], "PING")
	}
	e2e.Must(t, primary.Start())
	if got := e2e.AwaitText(t, addrs[1], "GET", "k"); got != "v" {
		t.Errorf("the first answer is %q", got)
	}
}

// TestEmptyReplicaOfRedisAnswers checks that a replica of Redis serves its empty data set, as Redis does,
// and that it can be detached. Only then does it create its initial shards.
func TestEmptyReplicaOfRedisAnswers(t *testing.T) {
	t.Parallel()
	source := e2e.StartRedis(t, "--repl-diskless-sync", "yes", "--repl-diskless-sync-delay", "600")
	ports, err := harness.FreePorts(1, 0)
	e2e.Must(t, err)
	e2e.StartIn(t, t.TempDir(), []string{"--port", strconv.Itoa(ports[0]), "--quorate-metrics-port", "0",
		"--replicaof", strings.Replace(source, ":", " ", 1), "--quorate-initial-groups", "3"})
	addr := harness.Addrs(ports)[0]
	e2e.AwaitText(t, addr, "GET", "k")
	e2e.Text(t, addr, "REPLICAOF", "NO", "ONE")
	e2e.Eventually(t, "the server has its initial shards", func() error {
		if r, err := e2e.Ask(addr, "INFO", "quorate"); !strings.Contains(string(r.Str), "group3:") {
			return fmt.Errorf("INFO is %q, %v", r.Raw, err)
		}
		return nil
	})
	e2e.Text(t, addr, "SET", "k", "v")
}

// TestDiskReturnsAfterReplacement starts a node once without its volume, and then with it again.
func TestDiskReturnsAfterReplacement(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := startShards(t, 3, 1)
		e2e.Text(t, c.Addr(0), "SET", "k", "old")
		data, volume := filepath.Join(c.Node(2).Dir(), "quorate-data"), filepath.Join(c.Node(2).Dir(), "volume")
		e2e.Must(t, errors.Join(c.Terminate(2), os.Rename(data, volume), c.Restart(2), c.WaitReady(t.Context())))
		e2e.Must(t, errors.Join(c.Terminate(2), os.RemoveAll(data), os.Rename(volume, data)))
		e2e.Text(t, c.Addr(0), "SET", "k", "new")
		e2e.Must(t, c.Restart(2))
		e2e.Eventually(t, "the node serves again", func() error {
			if r, err := e2e.Ask(c.Addr(2), "GET", "k"); string(r.Str) != "new" {
				return fmt.Errorf("it replies %q, %v", r.Raw, err)
			}
			return nil
		})
		e2e.Must(t, c.WaitReady(t.Context()))
	})
}
