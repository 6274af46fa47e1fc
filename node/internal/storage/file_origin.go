package storage

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/quorate/quorate/aof"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/node/datadir"
)

// headBytes is where in an RDB file of a node its ID stands.
const headBytes = 4 << 10

// ReadHead returns the beginning of an RDB file, which says who wrote it and when. It is empty if there
// is no such file, if it isn't a regular one, or if this process may not read it.
func ReadHead(path string) ([]byte, error) {
	if st, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) || err == nil && !st.Mode().IsRegular() {
		return nil, nil // opening a pipe would wait, and reading it would take something away
	}
	f, err := descriptors.Open(path)
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, headBytes))
}

// Wrote reports whether this node wrote the RDB file that begins with head.
func (fl *Files) Wrote(head []byte) bool { return fsm.FileNode(bytes.NewReader(head)) == fl.n.ID() }

// WroteDir reports whether this node wrote the append-only files that a manifest names, nil for none.
func (fl *Files) WroteDir(dir aof.Dir, m *aof.Manifest) (bool, error) {
	base := dir.Base(m)
	if base == "" {
		return false, nil
	}
	head, err := ReadHead(base)
	return err == nil && fl.Wrote(head), err
}

// HasLoaded reports whether this node began with an RDB file, which is in its data then.
func (fl *Files) HasLoaded(file fs.FileInfo) bool {
	return fl.n.Identity().Beside == datadir.Stamp(file)
}

// ClaimLoadedDir reports whether this node began, in this process, with all that the append-only files
// in a directory had, so that its own may replace them. It does so once: what lies there later is news.
func (fl *Files) ClaimLoadedDir(dir aof.Dir) bool {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	loaded := fl.seeded && dir == fl.n.Options.Seed.AOF
	fl.seeded = fl.seeded && !loaded
	return loaded
}
