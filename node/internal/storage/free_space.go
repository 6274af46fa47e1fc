package storage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/store/wal"
)

// AwaitRoom waits until a new node's first files fit on the disk of its data directory. If it ended instead, a supervisor would start it again
// and again and then give up, and nobody would take the place of the node that had this disk. A node with data starts on a full disk: it
// answers reads. An error other than that of a full disk is left to who writes next, and names the file.
func AwaitRoom(ctx context.Context, dir string, log hclog.Logger) error {
	reported := false
	for {
		if hasIdentity(dir) {
			return nil
		}
		if free, known := FreeAbove(dir); !known || free >= firstFiles {
			return nil
		}
		if !reported {
			log.Warn("this server cannot start because the disk is full; it continues when space is freed", "dir", dir)
			reported = true
		}
		if !retry.Sleep(ctx, firstPause) {
			return fmt.Errorf("%s: %w", dir, unix.ENOSPC)
		}
	}
}

// hasIdentity reports whether a node has begun in dir, or in a directory of it: it may be that of several servers.
func hasIdentity(dir string) bool {
	below, _ := os.ReadDir(dir) // one that can't be read is somebody else's error
	return slices.ContainsFunc(append(below, nil), func(e os.DirEntry) bool {
		place := dir
		if e != nil {
			place = filepath.Join(dir, e.Name())
		}
		_, err := os.Stat(datadir.IdentityPath(place))
		return err == nil
	})
}

const (
	firstFiles = 256 << 10 // bytes that a new node writes before it can wait for room by itself
	firstPause = time.Second
	firstLimit = 10 * time.Second // nobody can stop a node before Open returns
)

// RetryWhileDiskFull repeats what fails for lack of room, for a while: the disk may have been filled since AwaitRoom. Who ends for that waits there when
// it is started again.
func RetryWhileDiskFull(do func() error) error {
	err := do()
	for began := time.Now(); errors.Is(err, unix.ENOSPC) && time.Since(began) < firstLimit; err = do() {
		time.Sleep(firstLimit / 20)
	}
	return err
}

// FreeAbove returns the free bytes on the disk where dir is, or will be: it need not exist yet, and isn't made here.
func FreeAbove(dir string) (free int64, known bool) {
	var st unix.Statfs_t
	err := unix.Statfs(dir, &st)
	for errors.Is(err, unix.ENOENT) && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		err = unix.Statfs(dir, &st)
	}
	return wal.Available(&st), err == nil
}
