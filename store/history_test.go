package store

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// TestArchiveFindsDamagedSnapshot checks that the replica replaces a snapshot that the archive
// cannot copy.
func TestArchiveFindsDamagedSnapshot(t *testing.T) {
	dir := t.TempDir()
	files, err := OpenFiles(dir, false, hclog.NewNullLogger())
	must(t, err)
	g, addr := openLonely(t, files, nil, 1<<40)
	must(t, g.Bootstrap([]raft.Server{{ID: "a", Address: addr}}))
	waitUntil(t, "the group serves", func() bool { return g.Serving() != 0 })
	_, err = doLines(g, "SET key value")
	must(t, errors.Join(err, g.Snapshots.Save()))
	damaged, err := History{g}.Newest()
	must(t, errors.Join(err, os.Truncate(filepath.Join(dir, snapshotDir, damaged.id, snapshotContent), 20)))
	if err := damaged.Copy(io.Discard); !errors.Is(err, ErrSnapshotChecksum) {
		t.Fatalf("the copy ends with %v", err)
	}
	waitUntil(t, "there is an intact snapshot", func() bool {
		s, err := History{g}.Newest()
		return err == nil && s.Copy(io.Discard) == nil
	})
}
