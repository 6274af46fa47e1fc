package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// SnapshotFiles returns the RDB files below a node's directory.
func SnapshotFiles(t *testing.T, c *harness.Cluster, node int) []string {
	t.Helper()
	// group-N is a directory of ours, snapshots/ID/state.bin the library's.
	found, err := filepath.Glob(filepath.Join(c.Node(node).Dir(), "quorate-data", "group-*", "snapshots", "*", "state.bin"))
	Must(t, err)
	return found
}

// Compact has the Raft log of an idle node replaced by a snapshot.
func Compact(t *testing.T, addr string) {
	t.Helper()
	Eventually(t, "a rewrite begins", func() error { // the first after a start may be under way
		return ErrorOf(AskWithRetry(addr, "BGREWRITEAOF"))
	})
	Eventually(t, "a snapshot of everything", func() error {
		info := Text(t, addr, "INFO", "persistence")
		if !strings.Contains(info, "quorate_log_bytes:0\r\n") || !strings.Contains(info, "aof_rewrite_in_progress:0\r\n") {
			return fmt.Errorf("%s", info)
		}
		return nil
	})
}

// Save has a node of a cluster take snapshots, however long that takes.
func Save(t *testing.T, addr string) {
	t.Helper()
	Eventually(t, "SAVE", func() error {
		_, err := wire.Once(t.Context(), addr, Timeout, "SAVE")
		return err
	})
}
