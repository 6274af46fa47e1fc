package persistence

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestRestoreChecksDisks restores 90 MiB that can be staged, but would leave a disk full.
func TestRestoreChecksDisks(t *testing.T) {
	source, value := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1}), noise(1<<20)
	for i := range 90 {
		e2e.Text(t, source.Addr(0), "SET", fmt.Sprint("key:", i), value)
	}
	backup := filepath.Join(t.TempDir(), "backup")
	e2e.MustRun(t, []string{"backup", "--from", source.Addr(0), "--to", backup})
	t.Run("follower", func(t *testing.T) { restoreBesideSmallDisk(t, backup) })
	t.Run("append-only files", func(t *testing.T) {
		c := harness.New(t, harness.Options{Dir: smallDisk(t, "345m"), Kind: harness.Quorate{}, Nodes: 1,
			Args: []string{"--quorate-min-free-bytes", "24mb", "--appendonly", "yes", "--save", "60 1"}})
		e2e.MustFail(t, "too little disk space", "restore", "--from", backup, "--to", c.Addr(0), "--flush")
		e2e.Text(t, c.Addr(0), "SET", "k", "v")
	})
}

func restoreBesideSmallDisk(t *testing.T, backup string) {
	disk := filepath.Join(smallDisk(t, "160m"), "node")
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Args: []string{"--quorate-min-free-bytes", "24mb"}})
	dir := c.Node(2).Dir()
	e2e.Must(t, errors.Join(c.Kill(2), exec.CommandContext(t.Context(), "cp", "-a", dir, disk).Run(),
		os.RemoveAll(dir), os.Symlink(disk, dir), c.Restart(2)))
	write := func() error {
		if r, err := e2e.Ask(c.Addr(2), "SET", "old", "1"); err != nil || r.IsError() {
			return errors.Join(err, fmt.Errorf("SET returned %q", r.Raw))
		}
		return nil
	}
	e2e.Eventually(t, "the follower is back", write)
	e2e.MustFail(t, "too little disk space", "restore", "--from", backup, "--to", c.Addr(2), "--flush")
	if got := e2e.Text(t, c.Addr(0), "GET", "old"); got != "1" {
		t.Errorf("after the refusal, the old key is %q", got)
	}
	e2e.Must(t, c.Kill(1))
	e2e.Eventually(t, "the follower is part of a majority", write)
}
