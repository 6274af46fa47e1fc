package archive

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/test/harness"
)

// awaitField waits until a node's INFO has an archive field that starts with a text.
func awaitField(t *testing.T, addr, field, want string) {
	t.Helper()
	eventually(t, field+":"+want, func() error {
		text, err := ask(addr, "INFO", "persistence")
		if err == nil && !strings.Contains(text, "\nquorate_archive_"+field+":"+want) {
			err = errors.New(text)
		}
		return err
	})
}

// TestRestartReportsLostArchive checks that a restart does not silently end an archive that was
// enabled with CONFIG SET.
func TestRestartReportsLostArchive(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "archive")
	c := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1})
	enable := func() {
		if text, err := ask(c.Addr(0), "CONFIG", "SET", "quorate-archive", dir); text != "OK" {
			t.Fatal(text, err)
		}
		awaitField(t, c.Addr(0), "last_write_status", "ok")
	}
	enable()
	if err := errors.Join(c.Terminate(0), c.Restart(0)); err != nil {
		t.Fatal(err)
	}
	awaitField(t, c.Addr(0), "last_error", "the log archive at "+dir+" ended with the restart")
	eventually(t, "a warning in the log", func() error {
		if log := c.LogTails(50); !strings.Contains(log, "new writes are not archived") {
			return errors.New(log)
		}
		return nil
	})
	enable()
}

// TestCleanStop checks that every node reports the status of all shards, that removing shards
// does no damage, and that the last write is restored after all nodes were stopped at once.
func TestCleanStop(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "archive")
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Args: []string{"--quorate-archive", dir}})
	target := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1})
	if err := c.Divide(t.Context(), 4); err != nil {
		t.Fatal(err)
	}
	for _, addr := range c.Addrs() {
		awaitField(t, addr, "last_write_status", "ok")
	}
	if err := c.Divide(t.Context(), 2); err != nil {
		t.Fatal(err)
	}
	awaitField(t, c.Addr(0), "last_write_status", "ok")
	const keys = 20
	for i := range keys {
		eventually(t, "a write", func() error {
			if text, err := ask(c.Addr(i%c.Len()), "SET", "key"+strconv.Itoa(i), "v"); text != "OK" {
				return fmt.Errorf("%s: %w", text, err)
			}
			return nil
		})
	}
	var stops sync.WaitGroup
	for i := range c.Len() {
		stops.Go(func() { // waited for below
			if err := c.Terminate(i); err != nil {
				t.Error(err)
			}
		})
	}
	stops.Wait()
	out, err := tool("restore", "--from", dir, "--to", target.Addr(0))
	if err != nil || !strings.Contains(out, fmt.Sprintf("restored %d of %d keys", keys, keys)) {
		t.Fatalf("%v\n%s\n%s", err, out, c.LogTails(20))
	}
	for _, how := range [][]string{nil, {"--files-only"}} {
		if _, err := tool(append([]string{"verify", "--from", dir}, how...)...); err != nil {
			t.Error(err)
		}
	}
}
