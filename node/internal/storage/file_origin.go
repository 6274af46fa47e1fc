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

// headBytes is the length of the RDB prefix that contains the writer's node ID.
const headBytes = 4 << 10

// ReadHead returns the start of an RDB file, which records its writer and time. The result is empty
// if the file is missing, is not a regular file, or may not be read.
func ReadHead(path string) ([]byte, error) {
	if st, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) || err == nil && !st.Mode().IsRegular() {
		return nil, nil // Opening a pipe would block, and reading it would consume data.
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

// WroteDir reports whether this node wrote the append-only files in a manifest, which may be nil.
func (fl *Files) WroteDir(dir aof.Dir, m *aof.Manifest) (bool, error) {
	base := dir.Base(m)
	if base == "" {
		return false, nil
	}
	head, err := ReadHead(base)
	return err == nil && fl.Wrote(head), err
}

// HasLoaded reports whether this node loaded the RDB file as its initial data.
func (fl *Files) HasLoaded(file fs.FileInfo) bool {
	return fl.n.Identity().Beside == datadir.Stamp(file)
}

// ClaimLoadedDir reports whether this process completely loaded the append-only files in dir, so
// that it may replace them. It returns true only once, because later files there were not loaded.
func (fl *Files) ClaimLoadedDir(dir aof.Dir) bool {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	loaded := fl.seeded && dir == fl.n.Options.Seed.AOF
	fl.seeded = fl.seeded && !loaded
	return loaded
}
