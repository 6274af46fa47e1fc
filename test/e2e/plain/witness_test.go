package plain

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// keysInMemory waits until a node holds the given number of the first shard's keys in memory.
func keysInMemory(t *testing.T, addr string, want int) {
	t.Helper()
	e2e.Eventually(t, fmt.Sprint(want, " keys in the memory of ", addr), func() error {
		groups, err := e2e.GroupInfo(addr)
		if got := groups["group1"]["keys"]; err == nil && got != strconv.Itoa(want) {
			err = fmt.Errorf("it has %q: %v", got, groups)
		}
		return err
	})
}

// TestServerAsWitness checks that a node that becomes a witness drops its data from memory but
// keeps serving clients. Writes acknowledged by only the witness and the primary are on its disk,
// and it can reload them when no other node has them.
func TestServerAsWitness(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Loopback: true, Args: []string{"--notify-keyspace-events", "KA", "--quorate-snapshot-log-bytes", "1mb"}})
	witness := c.Addr(2)
	e2e.Text(t, witness, "SET", "before", "1")
	e2e.Text(t, witness, "FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function(k) return redis.call('incr', k[1]) end)")
	keysInMemory(t, witness, 1)
	e2e.Text(t, witness, "CONFIG", "SET", "quorate-witness", "yes")
	keysInMemory(t, witness, 0)
	e2e.Text(t, c.Addr(1), "CONFIG", "SET", "quorate-witness", "yes")
	e2e.Eventually(t, "a second witness is refused", func() error {
		if log := c.Node(1).LogTail(50); !strings.Contains(log, "needs two other nodes") {
			return fmt.Errorf("its log: %s", log)
		}
		return nil
	})
	e2e.Text(t, c.Addr(1), "CONFIG", "SET", "quorate-witness", "no")

	listener, err := wire.Dial(t.Context(), witness, e2e.Timeout)
	e2e.Must(t, err)
	defer listener.Close()
	e2e.Do(t, listener, "SUBSCRIBE", "__keyspace@0__:before")
	if n, _ := e2e.Reply(t, witness, "FCALL", "f", "1", "before").Int(); n != 2 {
		t.Errorf("a function counts to %d", n)
	}
	if r, err := listener.Receive(); err != nil || !strings.Contains(string(r.Raw), "incrby") {
		t.Errorf("the event is %q, %v", r.Raw, err)
	}
	if info := e2e.Text(t, witness, "INFO", "keyspace"); !strings.Contains(info, "db0:keys=1,") {
		t.Errorf("INFO says %q", info)
	}
	e2e.Save(t, witness)
	program, err := harness.Binary()
	e2e.Must(t, err)
	if out, err := e2e.RunTool("", program, "verify", "--from", filepath.Join(c.Node(2).Dir(), "dump.rdb"), "--against", c.Addr(0)); err != nil {
		t.Errorf("its RDB file: %v\n%s", err, out)
	}

	const more = 300 // enough for a snapshot and further log entries
	c.Node(2).SetArgs("--quorate-witness", "yes")
	e2e.Must(t, c.Terminate(2))
	e2e.Must(t, c.Restart(2))
	e2e.Must(t, c.WaitReady(t.Context()))
	e2e.Must(t, c.Kill(1))
	for i := range more {
		e2e.Text(t, c.Addr(0), "SET", fmt.Sprint("key:", i), strings.Repeat("v", 10_000))
	}
	e2e.Eventually(t, "the witness has a snapshot", func() error {
		if len(e2e.SnapshotFiles(t, c, 2)) == 0 {
			return fmt.Errorf("it has none")
		}
		return nil
	})
	e2e.Text(t, c.Addr(0), "SET", "last", "1")
	keysInMemory(t, witness, 0)
	e2e.Must(t, c.Kill(0))
	e2e.Text(t, witness, "CONFIG", "SET", "quorate-witness", "no")
	e2e.Must(t, c.Restart(1))
	keysInMemory(t, witness, more+2)
	if got := e2e.Text(t, c.Addr(1), "GET", "last"); got != "1" {
		t.Errorf("the last write has left %q", got)
	}
	e2e.Must(t, c.Restart(0))
	for i := range c.Len() {
		keysInMemory(t, c.Addr(i), more+2)
	}
}

// TestSlowLeaderHandsOver checks that a primary with a slow disk hands over to a node with a fast
// one.
func TestSlowLeaderHandsOver(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Binary: e2e.FaultBinary(t), Kind: harness.Quorate{Plain: true}, Loopback: true, Args: harness.Prompt})
	c.Node(0).SetEnv("QUORATE_FAULT=slow:log: before a batch is written:1")
	e2e.Must(t, c.Terminate(0))
	e2e.Must(t, c.Restart(0))
	e2e.Must(t, c.WaitReady(t.Context()))
	leads := func() bool {
		return strings.Contains(e2e.Text(t, c.Addr(0), "INFO", "replication"), "quorate_role:leader")
	}
	e2e.Eventually(t, "the slow node leads", func() error {
		if leads() {
			return nil
		}
		_, err := e2e.Ask(c.Addr(1), "FAILOVER", "TO", "127.0.0.1", e2e.Port(c, 0))
		return fmt.Errorf("it doesn't (%w)", err)
	})
	e2e.Eventually(t, "it hands over", func() error {
		for range 10 {
			if _, err := e2e.Ask(c.Addr(1), "INCR", "n"); err != nil {
				return err
			}
		}
		if log := c.Node(0).LogTail(20); leads() || !strings.Contains(log, "this node's disk is slow") {
			return fmt.Errorf("its log: %s", log)
		}
		return nil
	})
}

// TestRecoveredDiskLeadsAgain checks that a node gets its shard back when its disk is fast again,
// even if no client writes in the meantime.
func TestRecoveredDiskLeadsAgain(t *testing.T) {
	t.Parallel()
	args := append([]string{"--enable-debug-command", "yes"}, harness.Prompt...)
	c := harness.New(t, harness.Options{Binary: e2e.FaultBinary(t), Loopback: true, Args: args})
	recovered := filepath.Join(t.TempDir(), "recovered")
	c.Node(0).SetEnv("QUORATE_FAULT=slow:log: before a batch is written:100", "QUORATE_FAULT_RECOVERED="+recovered)
	e2e.Must(t, c.Terminate(0))
	e2e.Must(t, c.Restart(0))
	e2e.Must(t, c.WaitReady(t.Context()))
	key := e2e.Shards(t, c)[0].Key("n", 0)
	e2e.Eventually(t, "the slow node hands its shard over", func() error {
		for range 20 {
			if _, err := e2e.Ask(c.Addr(0), "INCR", key); err != nil {
				break // After the handover, the reply is MOVED.
			}
		}
		if log := c.Node(0).LogTail(20); !strings.Contains(log, "this node's disk is slow") {
			return fmt.Errorf("its log: %s", log)
		}
		return nil
	})
	e2e.AwaitEqualReplicas(t, c) // The slow node has nothing left to write.
	e2e.Must(t, os.WriteFile(recovered, nil, 0o600))
	e2e.Shards(t, c)
}
