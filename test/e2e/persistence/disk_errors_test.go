package persistence

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// mustNotStart checks that the server exits on its own and prints the reason.
func mustNotStart(t *testing.T, parts []string, args ...string) {
	t.Helper()
	bin, err := harness.Binary()
	if errors.Is(err, harness.ErrNoBinary) {
		t.Skip(err)
	}
	e2e.Must(t, err)
	out, err := e2e.RunTool("", bin, args...)
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() <= 0 {
		t.Errorf("%v: ended with %v, want an exit status other than 0\n%s", args, err, out)
	}
	for _, p := range parts {
		if !strings.Contains(out, p) {
			t.Errorf("%v: says nothing of %q:\n%s", args, p, out)
		}
	}
}

// TestRefusesToStart checks the errors for a second process and for configuration mistakes.
func TestRefusesToStart(t *testing.T) {
	t.Parallel()
	c := e2e.StartStandalone(t)
	e2e.Text(t, c.Addr(0), "SET", "k", "v")
	free, err := harness.FreePorts(1, 0)
	e2e.Must(t, err)
	dir := t.TempDir()

	mustNotStart(t, []string{"in use by another process", c.Node(0).Dir()},
		"--port", fmt.Sprint(free[0]), "--dir", c.Node(0).Dir(), "--quorate-data-dir", "quorate-data", "--quorate-metrics-port", "0")
	mustNotStart(t, []string{"address already in use", e2e.Port(c, 0)},
		"--port", e2e.Port(c, 0), "--dir", dir, "--quorate-metrics-port", "0")
	// It failed before it touched anything.
	if left, err := os.ReadDir(dir); err != nil || len(left) != 0 {
		t.Errorf("a process that could not have its port has written %v, %v", left, err)
	}

	conf := filepath.Join(dir, "redis.conf")
	e2e.Must(t, os.WriteFile(conf, []byte("# a comment\nport "+fmt.Sprint(free[0])+"\n\nno-such-directive yes\n"), 0o600))
	mustNotStart(t, []string{"FATAL CONFIG FILE ERROR", "at line 4", "'no-such-directive yes'", "Bad directive or wrong number of arguments"}, conf)
	mustNotStart(t, []string{"no-such-directive"}, "--no-such-directive", "yes")
	mustNotStart(t, nil, filepath.Join(dir, "missing.conf"))

	if got := e2e.Text(t, c.Addr(0), "GET", "k"); got != "v" {
		t.Errorf("the process that was there first: GET k is %q", got)
	}
	// Data of the other mode is not touched either.
	e2e.Must(t, c.Terminate(0))
	mustNotStart(t, []string{"a node in plain mode"}, "--port", fmt.Sprint(free[0]), "--dir", c.Node(0).Dir(),
		"--cluster-enabled", "yes", "--quorate-metrics-port", "0")
}

// isMisconf checks that a write is refused because the disk is full.
func isMisconf(addr, key string) error {
	_, err := e2e.Ask(addr, "SET", key, "v")
	if err == nil {
		return errors.New("the write was accepted")
	}
	if !strings.Contains(err.Error(), "MISCONF") {
		return err
	}
	return nil
}

// noise returns text that a snapshot can't compress.
func noise(size int) string {
	rnd := rand.New(rand.NewPCG(1, 1))
	b := make([]byte, size)
	for i := range b {
		b[i] = byte(rnd.Uint32())
	}
	return string(b)
}

// TestMinFree checks that the minimum free disk space can be set at runtime, and that the log
// explains why writes are refused.
func TestMinFree(t *testing.T) {
	t.Parallel()
	c := e2e.StartStandalone(t)
	addr := c.Addr(0)
	e2e.Text(t, addr, "CONFIG", "SET", "quorate-min-free-bytes", "1000000gb")
	if err := isMisconf(addr, "k"); err != nil {
		t.Error(err)
	}
	e2e.Eventually(t, "the log says why", func() error {
		if log := c.LogTails(5); !strings.Contains(log, "writes are refused") {
			return errors.New(log)
		}
		return nil
	})
	e2e.Text(t, addr, "CONFIG", "SET", "quorate-min-free-bytes", "0")
	// If the node has already reported its disk as full, that state lasts for some seconds.
	e2e.Eventually(t, "a write is accepted", func() error {
		_, err := e2e.Ask(addr, "SET", "k", "v")
		if err != nil && !strings.Contains(err.Error(), "MISCONF") {
			t.Fatal(err)
		}
		return err
	})
	e2e.Eventually(t, "the log says that it is over", func() error {
		if log := c.LogTails(5); !strings.Contains(log, "enough free disk space again") {
			return errors.New(log)
		}
		return nil
	})
	// A setting that is read only at startup is refused, not silently ignored.
	if _, err := e2e.Ask(addr, "CONFIG", "SET", "quorate-max-entry-bytes", "2mb"); err == nil || !strings.Contains(err.Error(), "immutable") {
		t.Error(err)
	}
}

// TestFullDisk fills the disk of all nodes with an unrelated file, frees it, and then fills it with
// client writes.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	dir := smallDisk(t, "160m")
	c := harness.New(t, harness.Options{Dir: dir, Args: []string{"--enable-debug-command", "yes", "--quorate-min-free-bytes", "24mb",
		"--quorate-snapshot-log-bytes", "4mb"}})
	own := e2e.Shards(t, c)
	alive := func() {
		t.Helper()
		for i := range c.Len() {
			if err := c.Node(i).Crashed(); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, h := range own {
		e2e.Text(t, c.Addr(h.Node), "SET", h.Key("full", 0), "before")
	}

	filler := filepath.Join(dir, "filler")
	fillDisk(t, filler)
	for _, h := range own {
		e2e.Eventually(t, "writes are refused with MISCONF", func() error { return isMisconf(c.Addr(h.Node), h.Key("full", 1)) })
		if got := e2e.Text(t, c.Addr(h.Node), "GET", h.Key("full", 0)); got != "before" {
			t.Errorf("on a full disk: GET is %q", got)
		}
		if r, err := e2e.Ask(c.Addr(h.Node), "GET", h.Key("full", 1)); err != nil || !r.Null && string(r.Str) != "v" {
			t.Errorf("a key whose write was refused: %q %v", r.Raw, err)
		}
		if !strings.Contains(e2e.Text(t, c.Addr(h.Node), "INFO", "quorate"), "disk_full:true") {
			t.Error("INFO quorate doesn't say disk_full:true")
		}
	}
	alive()
	// Space remains for terms, votes and a leader's first entry, so failover and restart still
	// work.
	e2e.Must(t, c.Kill(0))
	e2e.Eventually(t, "another node leads and answers reads on a full disk", func() error {
		for _, h := range own {
			if r, err := e2e.NewClient(c.Addrs(), e2e.ReplyTimeout, e2e.NewRand(t)).Read("GET", h.Key("full", 0)); err != nil || string(r.Str) != "before" {
				return fmt.Errorf("%q %v", r.Raw, err)
			}
		}
		return nil
	})
	e2e.Must(t, c.Restart(0))
	e2e.Must(t, c.WaitReady(t.Context()))
	e2e.Shards(t, c)
	alive()
	e2e.Must(t, os.Remove(filler))
	for _, h := range own {
		e2e.Eventually(t, "writes are accepted again", func() error {
			_, err := e2e.Ask(c.Addr(h.Node), "SET", h.Key("full", 1), "after")
			return err
		})
	}
	e2e.AwaitEqualReplicas(t, c)
	alive()

	// Now fill the disk with client writes at full speed.
	h := own[0]
	value := noise(64 << 10)
	conn, err := wire.Dial(t.Context(), c.Addr(h.Node), e2e.Timeout)
	e2e.Must(t, err)
	defer conn.Close()
	stored, refusals, kept := 0, 0, ""
	for i := 0; i < 4000 && refusals < 100; i += 50 {
		for j := range 50 {
			conn.Send("SET", h.Key("bulk", i+j), value)
		}
		e2e.Must(t, conn.Flush())
		for j := range 50 {
			r, err := conn.Receive()
			if err != nil {
				alive()
				t.Fatal(err)
			}
			switch {
			case !r.IsError():
				stored++
				kept = h.Key("bulk", i+j)
			case strings.HasPrefix(string(r.Str), "MISCONF"):
				refusals++
			case e2e.Transient(r), e2e.Uncertain(r): // not certainly stored
			default:
				t.Fatalf("SET: %s", r.Str)
			}
		}
	}
	t.Logf("%d values of 64 KiB stored before the disk was full", stored)
	if refusals == 0 {
		t.Error("the disk could not be filled")
	}
	if got := e2e.Text(t, c.Addr(h.Node), "GET", kept); got != value {
		t.Error("on a full disk: a value is not what was written")
	}
	alive()
	e2e.AwaitEqualReplicas(t, c)
}
