package migration

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// startGroups starts a three-node cluster with the given number of shards.
func startGroups(t *testing.T, groups int, args ...string) *harness.Cluster {
	t.Helper()
	return e2e.StartCluster(t, append([]string{"--quorate-initial-groups", strconv.Itoa(groups)}, args...)...)
}

// TestBackup takes backups of a cluster while clients write, and restores them into
// other clusters and servers.
func TestBackup(t *testing.T) {
	t.Parallel()
	c := e2e.StartCluster(t)
	hs := e2e.Shards(t, c)
	dir := t.TempDir()
	for i, h := range hs {
		for n := range 300 {
			e2e.Text(t, c.Addr(h.Node), "SET", h.Key("string", n), strings.Repeat("v", n), "PX", strconv.Itoa(100000000+n))
		}
		e2e.Text(t, c.Addr(h.Node), "HSET", h.Key("hash", i), "f", "v", "g", "1")
		e2e.Text(t, c.Addr(h.Node), "XADD", h.Key("stream", i), "5-1", "f", "v")
		e2e.Text(t, c.Addr(h.Node), "FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('seven', function() return 7 end)")
	}
	m := e2e.StartTransfers(t, c, hs)
	e2e.Eventually(t, "the movers move", func() error {
		for _, n := range m.Acked() {
			if n == 0 {
				return errors.New("not yet")
			}
		}
		return nil
	})
	before := m.Acked()
	tree, single := filepath.Join(dir, "tree"), filepath.Join(dir, "single.rdb")
	e2e.MustRun(t, []string{"backup", "--from", c.Addr(1), "--to", tree}, "shard 1: slots 0-5460 ", "shard 3: ", "backup took: ")
	e2e.MustRun(t, []string{"backup", "--from", c.Addr(2), "--to", single}, "keys: ", "size: ")
	e2e.MustFail(t, "already exists", "backup", "--from", c.Addr(1), "--to", tree)
	e2e.MustFail(t, "already exists", "backup", "--from", c.Addr(1), "--to", single)
	e2e.MustRun(t, []string{"backup", "--from", c.Addr(1), "--to", tree, "--force"}, "shard 2: ")
	e2e.MustRun(t, []string{"backup", "--from", c.Addr(1), "--to", single, "--force"}, "shard 2: ")
	m.Stop()
	for _, path := range []string{tree, single} {
		// Clients have written since the backup, so verify reports differences.
		out, err := e2e.RunQuorate("verify", "--from", path, "--against", c.Addr(0))
		if err == nil || !strings.Contains(out, " is sound") || !strings.Contains(out, "all data is there: no") {
			t.Errorf("verify against the cluster: %v\n%s", err, out)
		}
	}
	left, err := filepath.Glob(filepath.Join(dir, ".*"))
	if err != nil || len(left) > 0 {
		t.Errorf("left over: %v %v", left, err)
	}

	// Restore both backup formats into a standalone server and a cluster with different shards.
	plain := e2e.StartStandalone(t)
	e2e.MustRun(t, []string{"restore", "--from", tree, "--to", plain.Addr(0), "--verify"},
		"all data is there: yes", "extra: 0\n", "backup took: ", "restore took: ", "size: ")
	m.CheckRestored(t, plain.Addr(0), before)
	if v := e2e.Text(t, plain.Addr(0), "FCALL", "seven", "0"); v != "7" {
		t.Errorf("FCALL: %q", v)
	}
	five := startGroups(t, 5)
	e2e.MustRun(t, []string{"restore", "--from", single, "--to", five.Addr(1), "--verify"}, "all data is there: yes", "extra: 0\n")
	e2e.MustFail(t, "because they already exist", "restore", "--from", single, "--to", five.Addr(0))
	e2e.MustRun(t, []string{"restore", "--from", single, "--to", five.Addr(2), "--replace"})
	e2e.Text(t, plain.Addr(0), "SET", "more", "x")
	e2e.MustRun(t, []string{"verify", "--from", tree, "--against", plain.Addr(0)}, "extra: 1\n", "string: ", "stream: 3\n", "all data is there: yes")
	e2e.MustRun(t, []string{"restore", "--from", single, "--to", plain.Addr(0), "--flush", "--verify"}, "extra: 0\n", "all data is there: yes")
	m.CheckRestored(t, plain.Addr(0), before)

	// Both redis-server and a new node can load the single-file backup.
	digest := e2e.Text(t, plain.Addr(0), "DEBUG", "DIGEST")
	if out, err := e2e.RunTool("", e2e.Tool(t, "redis-check-rdb"), single); err != nil || !strings.Contains(out, "RDB looks OK") {
		t.Errorf("redis-check-rdb: %v\n%s", err, out)
	}
	home := filepath.Join(dir, "home")
	e2e.Must(t, os.Mkdir(home, 0o700))
	data, err := os.ReadFile(single)
	e2e.Must(t, err)
	e2e.Must(t, os.WriteFile(filepath.Join(home, "dump.rdb"), data, 0o600))
	redis := e2e.StartRedis(t, "--dir", home)
	if d := e2e.Text(t, redis, "DEBUG", "DIGEST"); d != digest {
		t.Errorf("redis-server has the digest %s, want %s", d, digest)
	}
	seeded := e2e.StartStandalone(t, "--dir", home)
	if d := e2e.Text(t, seeded.Addr(0), "DEBUG", "DIGEST"); d != digest {
		t.Errorf("a node that begins with the file has the digest %s, want %s", d, digest)
	}
	// A server in plain mode can also be backed up.
	e2e.MustRun(t, []string{"backup", "-h", "127.0.0.1", "-p", e2e.Port(seeded, 0), "--to", filepath.Join(dir, "plain")}, "shard 1: slots 0-16383 ")
	e2e.MustRun(t, []string{"verify", "--from", filepath.Join(dir, "plain"), "-p", e2e.Port(plain, 0)}, "all data is there: yes", "extra: 0\n")
	e2e.MustFail(t, "no target server", "restore", "--from", single)
	e2e.MustFail(t, "not Quorate", "backup", "--from", redis, "--to", filepath.Join(dir, "redis"))
}

// TestBackupOverFailure kills a leader while it sends its shard. The backup gets the shard from the
// next leader, with all acknowledged writes.
func TestBackupOverFailure(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat("/proc/net/tcp"); err != nil {
		t.Skip(err)
	}
	// On the loopback interface, the nodes' sockets appear in /proc/net/tcp.
	c := e2e.StartLoopbackCluster(t, "--appendfsync", "no")
	hs := e2e.Shards(t, c)
	value := make([]byte, 1<<20)
	for i := range value {
		value[i] = byte(i * i >> 8) // incompressible
	}
	const perGroup = 16 // MiB, more than sockets hold
	for i, h := range hs {
		e2e.Pipelined(t, c.Addr(i), perGroup, func(n int) []string {
			copy(value, strconv.Itoa(i*100+n))
			for j := range 4096 {
				value[j*256+8] = byte(j * n)
			}
			return []string{"SET", h.Key("large", n), string(value)}
		})
	}
	binary, err := harness.Binary()
	e2e.Must(t, err)
	dir := t.TempDir()
	path := filepath.Join(dir, "b")
	// begin starts a backup and pauses the tool once it has received part of a shard, so that the
	// next event happens in the middle of the file.
	begin := func(to string, bad *e2e.Output) (cmd *exec.Cmd, from int) {
		t.Helper()
		cmd = exec.CommandContext(t.Context(), binary, "backup", "--from", c.Addr(0), "--to", to)
		cmd.Stderr = bad
		e2e.Must(t, cmd.Start())
		e2e.Eventually(t, "the backup has begun", func() error {
			if _, err := os.Stat(to); err == nil {
				e2e.Must(t, cmd.Wait())
				flaky.Fatalf(t, "the backup finished before it could be paused")
			}
			if err := cmd.Process.Signal(syscall.SIGSTOP); err != nil {
				return err
			}
			if from = sending(c); from >= 0 {
				return nil
			}
			e2e.Must(t, cmd.Process.Signal(syscall.SIGCONT))
			return errors.New("nothing has come")
		})
		return cmd, from
	}
	for _, to := range []string{path, path + ".rdb"} {
		var bad e2e.Output
		cmd, victim := begin(to, &bad)
		e2e.Must(t, c.Kill(victim))
		e2e.Must(t, cmd.Process.Signal(syscall.SIGCONT))
		if err := cmd.Wait(); err != nil {
			t.Fatalf("backup to %s: %v\n%s", to, err, bad.String())
		}
		if err := bad.Has("trying again"); err != nil {
			// The rest of the shard may have been in the socket buffers already.
			flaky.Errorf(t, "the leader wasn't missed: %v", err)
		}
		e2e.Must(t, c.Restart(victim))
		ctx, cancel := context.WithTimeout(t.Context(), e2e.Timeout)
		e2e.Must(t, c.WaitReady(ctx))
		cancel()
		e2e.MustRun(t, []string{"verify", "--from", to, "--against", c.Addr(0)}, "all data is there: yes", "extra: 0\n", fmt.Sprintf("looked for: %d\n", 3*perGroup))

		// An interrupted backup leaves no files.
		cmd, _ = begin(filepath.Join(dir, "not"+filepath.Base(to)), &bad)
		e2e.Must(t, cmd.Process.Signal(syscall.SIGINT))
		e2e.Must(t, cmd.Process.Signal(syscall.SIGCONT))
		if err := cmd.Wait(); err == nil {
			t.Error("an interrupted backup says that all went well")
		}
		left, err := filepath.Glob(filepath.Join(dir, "*not*"))
		hidden, err2 := filepath.Glob(filepath.Join(dir, ".*"))
		if err := errors.Join(err, err2); err != nil || len(left)+len(hidden) > 0 {
			t.Errorf("left over: %v %v %v", left, hidden, err)
		}
	}
}

// TestBackupOfDeposed requests a backup from a paused and replaced leader, just as it resumes and
// still believes that it leads. Any backup that it sends must include the writes that its successor
// acknowledged.
func TestBackupOfDeposed(t *testing.T) {
	t.Parallel()
	c := e2e.StartCluster(t)
	h := e2e.Shards(t, c)[2]
	key := h.Key("k", 0)
	e2e.Text(t, c.Addr(2), "SET", key, "old")
	for round := range 5 {
		e2e.Shards(t, c)
		value := fmt.Sprintf("round-%d", round)
		conns := make([]*wire.Conn, 16) // One of these may be served before the node notices.
		for i := range conns {
			conns[i] = e2e.Dial(t, c.Addr(2), e2e.ReplyTimeout)
			if r, err := conns[i].Do("REPLCONF", "quorate-slot", strconv.Itoa(h.First)); err != nil || r.IsError() {
				t.Fatalf("REPLCONF: %s %v", r.Str, err)
			}
		}
		e2e.Pause(t, c, 2)
		e2e.Eventually(t, "another leader acknowledges", func() error {
			m, err := e2e.Leaders(c.Addr(0))
			if err != nil {
				return err
			}
			at := ""
			for run, addr := range m {
				if run[0] <= h.First && h.First <= run[1] {
					at = addr
				}
			}
			if at == "" || at == c.Addr(2) {
				return fmt.Errorf("leaders are %v", m)
			}
			_, err = e2e.Ask(at, "SET", key, value)
			return err
		})
		for _, conn := range conns {
			conn.Send("SYNC")
			e2e.Must(t, conn.Flush())
		}
		e2e.Resume(t, c, 2)
		for _, conn := range conns {
			e2e.Must(t, conn.SetReadDeadline(time.Now().Add(e2e.Timeout)))
			in := bufio.NewReader(conn.Conn)
			head, err := in.ReadString('\n')
			e2e.Must(t, err)
			if head[0] == '-' {
				if code, _, _ := strings.Cut(head[1:], " "); code != "MOVED" && code != "TRYAGAIN" && code != "CLUSTERDOWN" {
					t.Errorf("SYNC: %q", head)
				}
				continue
			}
			n, err := strconv.Atoi(strings.TrimSpace(head[1:]))
			e2e.Must(t, err)
			file := make([]byte, n)
			_, err = io.ReadFull(in, file)
			e2e.Must(t, err)
			if !bytes.Contains(file, []byte(value)) {
				t.Errorf("the backup lacks what was acknowledged before it was asked for: %q", file)
			}
		}
	}
}

// sending returns a node that has unsent data queued for a client, or -1.
func sending(c *harness.Cluster) int {
	table, err := os.ReadFile("/proc/net/tcp")
	if err != nil {
		return -1
	}
	for line := range strings.Lines(string(table)) {
		// sl local_address rem_address st tx_queue:rx_queue ..., in hexadecimal
		f := strings.Fields(line)
		if len(f) < 5 {
			continue
		}
		_, at, _ := strings.Cut(f[1], ":")
		queued, _, _ := strings.Cut(f[4], ":")
		n, _ := strconv.ParseInt(queued, 16, 64)
		local, _ := strconv.ParseInt(at, 16, 32)
		if i := c.Index(harness.Addr(int(local))); i >= 0 && n > 64<<10 {
			return i
		}
	}
	return -1
}
