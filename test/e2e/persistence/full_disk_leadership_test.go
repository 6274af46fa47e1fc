package persistence

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// setMinFree changes a node's minimum free space, to simulate a full disk or to end the simulation.
func setMinFree(t *testing.T, addr, bytes string) {
	t.Helper()
	e2e.Text(t, addr, "CONFIG", "SET", "quorate-min-free-bytes", bytes)
}

// TestFullNodeLeadsNothing checks that a node with a full disk hands its shards over to other nodes
// and reports that. If two of three disks are full, only reads and writes that free memory succeed.
// The cluster recovers automatically once there is space.
func TestFullNodeLeadsNothing(t *testing.T) {
	t.Parallel()
	const full, enough = "1000000gb", "1mb"
	c := e2e.StartCluster(t, "--quorate-min-free-bytes", enough)
	own := e2e.Shards(t, c)
	for _, h := range own {
		e2e.Text(t, c.Addr(h.Node), "SET", h.Key("full", 0), "before")
	}
	setMinFree(t, c.Addr(0), full)
	e2e.Eventually(t, "the full node leads nothing", func() error {
		for i := range c.Len() {
			m, err := e2e.Leaders(c.Addr(i))
			if err != nil {
				return err
			}
			for slots, addr := range m {
				if addr == c.Addr(0) {
					return fmt.Errorf("%s leads %v for %s", addr, slots, c.Addr(i))
				}
			}
		}
		return nil
	})
	for _, h := range own {
		e2e.OnCluster(t, c.Addr(1), "SET", h.Key("full", 1), "v")
	}
	e2e.Eventually(t, "CLUSTER INFO says so", func() error {
		info := e2e.Text(t, c.Addr(2), "CLUSTER", "INFO")
		if !strings.Contains(info, "quorate_complete:no") || !strings.Contains(info, "quorate_incomplete_reason:"+c.Addr(0)+": its disk is full") {
			return errors.New(info)
		}
		return nil
	})
	binary, err := harness.Binary()
	e2e.Must(t, err)
	// Each node learns of the full disk separately.
	e2e.Eventually(t, "node 1 knows of the full disk", func() error {
		members, err := e2e.Members(c.Addr(1))
		if err == nil && !members[c.Addr(0)].Full {
			err = e2e.ErrNotYet
		}
		return err
	})
	if out, err := e2e.RunTool("", binary, "cluster", "status", "--server", c.Addr(1)); err != nil || strings.Count(out, "disk full") != 1 {
		t.Errorf("%v\n%s", err, out)
	}

	setMinFree(t, c.Addr(1), full)
	for _, h := range own {
		e2e.Eventually(t, "without room at a majority writes are refused", func() error {
			r := onClusterOnce(c.Addr(2), "SET", h.Key("full", 1), "w")
			if !strings.HasPrefix(r, "MISCONF") {
				return errors.New(r)
			}
			return nil
		})
		if got := e2e.OnCluster(t, c.Addr(2), "GET", h.Key("full", 0)); string(got.Str) != "before" {
			t.Errorf("GET: %q", got.Raw)
		}
		if got := e2e.OnCluster(t, c.Addr(2), "DEL", h.Key("full", 0)); string(got.Str) != "1" {
			t.Errorf("DEL: %q", got.Raw)
		}
	}

	setMinFree(t, c.Addr(0), enough)
	setMinFree(t, c.Addr(1), enough)
	e2e.Shards(t, c)
	for _, h := range own {
		e2e.OnCluster(t, c.Addr(0), "SET", h.Key("full", 1), "after")
	}
	e2e.AwaitEqualReplicas(t, c)
}

// onClusterOnce sends a command to the node that owns its key, and returns the text of the reply.
func onClusterOnce(addr string, args ...string) string {
	for range 3 {
		r, err := e2e.Ask(addr, args...)
		words := strings.Fields(string(r.Str))
		if !r.IsError() || len(words) != 3 || words[0] != "MOVED" {
			if err != nil && !r.IsError() {
				return err.Error()
			}
			return string(r.Str)
		}
		addr = words[2]
	}
	return "redirected for ever"
}

// TestFollowerWithoutRoom writes more than fits into the log of a follower whose disk is completely
// full. The follower keeps running, even after a restart, and catches up once there is space.
func TestFollowerWithoutRoom(t *testing.T) {
	t.Parallel()
	disk := smallDisk(t, "256m")
	c := e2e.StartCluster(t)
	e2e.Shards(t, c)
	e2e.Must(t, c.Terminate(0))
	dir := c.Node(0).Dir()
	if out, err := exec.Command("cp", "-a", dir, filepath.Join(disk, "node")).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	e2e.Must(t, os.RemoveAll(dir))
	e2e.Must(t, os.Symlink(filepath.Join(disk, "node"), dir))
	e2e.Must(t, c.Restart(0))
	e2e.Must(t, c.WaitReady(t.Context()))
	other := e2e.Shards(t, c)[1]
	filler := filepath.Join(disk, "filler")
	fillDisk(t, filler)
	value := noise(256 << 10)
	write := func(from, to int) {
		t.Helper()
		for i := from; i < to; i++ {
			e2e.Text(t, c.Addr(other.Node), "SET", other.Key("bulk", i%40), value)
		}
	}
	write(0, 280) // 70 MB, and there are at most two segments of 32 MB
	e2e.Eventually(t, "the full node's log has no room", func() error {
		if log, err := os.ReadFile(c.Node(0).LogPath()); err != nil || !strings.Contains(string(log), "no disk space left to extend the log") {
			return fmt.Errorf("it doesn't say so: %v", err)
		}
		return nil
	})
	e2e.Must(t, c.Node(0).Crashed())
	e2e.Must(t, c.Kill(0))
	e2e.Must(t, c.Restart(0))
	write(280, 290)
	e2e.Must(t, c.Node(0).Crashed())
	e2e.Must(t, os.Remove(filler))
	e2e.Shards(t, c)
	e2e.AwaitEqualReplicas(t, c)
}
