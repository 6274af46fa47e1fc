package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// SnapshotFiles returns the paths of a node's Raft snapshots.
func SnapshotFiles(t *testing.T, c *harness.Cluster, node int) []string {
	t.Helper()
	// Quorate chooses the name group-N, and hashicorp/raft the rest of the path.
	found, err := filepath.Glob(filepath.Join(c.Node(node).Dir(), "quorate-data", "group-*", "snapshots", "*", "state.bin"))
	Must(t, err)
	return found
}

// Compact replaces the Raft log of an idle node with a snapshot.
func Compact(t *testing.T, addr string) {
	t.Helper()
	// The first rewrite after a start may still be running.
	Eventually(t, "a rewrite begins", func() error {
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

// Save repeats SAVE until it succeeds, with a long timeout for the reply.
func Save(t *testing.T, addr string) {
	t.Helper()
	Eventually(t, "SAVE", func() error {
		_, err := wire.Once(t.Context(), addr, Timeout, "SAVE")
		return err
	})
}
