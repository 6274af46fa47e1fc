package rdbfile

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"

	"github.com/quorate/quorate/aof"
	"github.com/quorate/quorate/node"
)

// A file at dir/dbfilename that somebody else has left, of Redis Cluster or of a node that
// was wiped, may be all that there is of some data, and so may append-only files. A node of a
// cluster doesn't load them, as its data is the cluster's, and doesn't write over them either. Nor does
// one in plain mode that has data of its own: who knows redis-server puts a backup there to have it loaded,
// often while the server still runs, which then saves as it stops.
//
// So it is kept under another name. To refuse the start would also stop a node that was wiped on purpose, and to
// refuse saves would end in refused writes.

// foundFile reports whether there is a file that this node has neither written there nor loaded.
func (k *Keeper) foundFile(path string) (bool, error) {
	st, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !st.Mode().IsRegular() {
		return false, nil // whatever else is there is in the way
	}
	if err != nil || k.Node.Files.HasLoaded(st) {
		return false, err
	}
	head, err := node.ReadHead(path)
	if err != nil {
		return false, err
	}
	if k.Node.WroteBeside(head) {
		return false, nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if known := k.known; known.path == path {
		return !bytes.Equal(known.head, head), nil // an older file of the node's own is a backup
	}
	return !k.Node.Files.Wrote(head), nil
}

// knownFile is the RDB file that this process has written or loaded last.
type knownFile struct {
	path string
	head []byte // its beginning, which says when it was written
}

func (k *Keeper) knows(path string, head []byte) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.known = knownFile{path, head}
}

// keepFound moves such a file aside before the node's own takes its place.
func (k *Keeper) keepFound(path string) error {
	found, err := k.foundFile(path)
	if err != nil || !found {
		return err
	}
	return k.MoveFound(path)
}

// KeepFoundDir moves append-only files that this node has neither written nor loaded aside.
func (k *Keeper) KeepFoundDir(dir aof.Dir) error {
	if k.Node.Files.ClaimLoadedDir(dir) {
		return nil
	}
	orphans, err := dir.Orphans()
	if err != nil {
		return err
	}
	if orphans {
		k.Warn("append-only files are not loaded because their manifest is missing", "path", dir.Path)
		return k.MoveFound(dir.Path)
	}
	m, err := dir.Manifest()
	if err != nil || m == nil {
		return err
	}
	if own, err := k.Node.Files.WroteDir(dir, m); err != nil || own {
		return err
	}
	return k.MoveFound(dir.Path)
}

// MoveFound keeps under another name what is at a path.
func (k *Keeper) MoveFound(path string) error {
	kept, err := nameForFound(path)
	if err == nil {
		err = os.Rename(path, kept)
	}
	if err != nil {
		return fmt.Errorf("keep the existing files: %w", err)
	}
	k.Warn("renamed existing files that this node did not write", "path", path, "now", kept)
	return nil
}

// nameForFound returns a name that nothing has.
func nameForFound(path string) (string, error) {
	for n := 1; ; n++ {
		kept := path + ".found"
		if n > 1 {
			kept += "-" + strconv.Itoa(n)
		}
		if _, err := os.Lstat(kept); errors.Is(err, fs.ErrNotExist) {
			return kept, nil
		} else if err != nil {
			return "", err
		}
	}
}

// ReportFound says at the start what becomes of such a file.
func (k *Keeper) ReportFound() {
	path := k.dumpPath()
	if found, err := k.foundFile(path); err == nil && found {
		k.Warn("found an RDB file that this node did not write. It is not loaded because the node already has "+
			"data: use quorate restore to load it. It will be renamed when the node writes its own", "file", path)
	}
}
