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

// AwaitRoom waits until the disk has space for a new node's first files. If the process exited
// instead, its supervisor would eventually stop restarting it, and the node that used this disk
// would never be replaced. A node with data starts on a full disk, because it can serve reads.
// Other errors are left to the next write, which can name the file.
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

// hasIdentity reports whether dir or one of its subdirectories contains a node identity. Several
// servers may share dir.
func hasIdentity(dir string) bool {
	below, _ := os.ReadDir(dir) // A later step reports an unreadable directory.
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
	firstFiles = 256 << 10 // Bytes that a new node writes before it can handle a full disk.
	firstPause = time.Second
	firstLimit = 10 * time.Second // Kept short because a node cannot be stopped until Open returns.
)

// RetryWhileDiskFull retries do for up to firstLimit while it fails with ENOSPC. The disk may have
// filled up since AwaitRoom. If the process exits because of that, it waits in AwaitRoom after its
// restart.
func RetryWhileDiskFull(do func() error) error {
	err := do()
	for began := time.Now(); errors.Is(err, unix.ENOSPC) && time.Since(began) < firstLimit; err = do() {
		time.Sleep(firstLimit / 20)
	}
	return err
}

// FreeAbove returns the free bytes on the disk that holds, or will hold, dir. It does not create
// dir.
func FreeAbove(dir string) (free int64, known bool) {
	var st unix.Statfs_t
	err := unix.Statfs(dir, &st)
	for errors.Is(err, unix.ENOENT) && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		err = unix.Statfs(dir, &st)
	}
	return wal.Available(&st), err == nil
}
