package wal

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// A full disk does not put the log into a failed state. An append that needs a new segment is
// refused without writing anything, and a later one may succeed.
//
// If no spare (a preallocated segment file) is left, the end of the last segment is a reserve that
// client entries cannot use. It holds the first entries of new terms, without which no leader can
// serve, and the records that truncate the start of the log, without which no space can be freed.

// ErrNoRoom means that an append failed for lack of disk space. Nothing was written.
var ErrNoRoom = fmt.Errorf("no disk space left to extend the log: %w", unix.ENOSPC)

// outOfRoom wraps err in ErrNoRoom if it reports a full disk or an exceeded quota.
func outOfRoom(err error) error {
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		return fmt.Errorf("%w (%w)", ErrNoRoom, err)
	}
	return err
}

// The reserve is 1/reserveShare of the last segment, but at most maxReserve bytes.
const (
	reserveShare = 16
	maxReserve   = 64 << 10
)

// limitLocked returns the offset up to which a batch may fill the last segment, s. clients is true
// if the batch contains client entries.
func (w *WAL) limitLocked(s *segment, clients bool) int64 {
	if !clients || len(w.spares) > 0 {
		return s.size
	}
	return s.size - min(s.size/reserveShare, maxReserve)
}

// Room returns how many bytes of client entries fit into the files that are already allocated.
func (w *WAL) Room() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.roomLeftLocked()
}

func (w *WAL) roomLeftLocked() int64 {
	s := w.segments[len(w.segments)-1]
	return max(s.size-min(s.size/reserveShare, maxReserve)-s.end, 0) + int64(len(w.spares))*w.opt.SegmentBytes
}

// Room returns the free space of the shared log; see WAL.Room.
func (l *Log) Room() int64 { return l.w.Room() }

// Compact frees the oldest segment if at most half of it is live. Call it when disk space is low:
// normal compaction waits for the log to grow, which it cannot do while writes are refused. Each call
// also advances the removal of damaged segments.
func (l *Log) Compact() error {
	if err := l.w.leaveDamaged(); err != nil {
		return err
	}
	return l.w.release(true)
}

// TrimSpares deletes all spares but one, to free disk space.
func (l *Log) TrimSpares() error {
	l.w.mu.Lock()
	l.w.keep = 1
	l.w.mu.Unlock()
	return l.w.dropSpares()
}

// GiveSpares deletes all spares, and prevents new ones until the last segment is full. It is the
// last resort to make space for a snapshot, after which the log can be truncated.
func (l *Log) GiveSpares() error {
	l.w.mu.Lock()
	l.w.keep, l.w.failed = 0, l.w.segments[len(l.w.segments)-1]
	l.w.mu.Unlock()
	return l.w.dropSpares()
}

// SpareBytes returns the disk space that the spares occupy.
func (l *Log) SpareBytes() int64 {
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	return int64(len(l.w.spares)) * l.w.opt.SegmentBytes
}

// scarceSpares is the free disk space, in segments, below which old spares are reused at startup.
const scarceSpares = 8

// reuseSpares keeps spares from an earlier run if the disk is nearly full, because another process
// could take the space before they are recreated. It deletes all others.
func (w *WAL) reuseSpares() error {
	names, err := w.opt.fs.list(w.dir)
	scarce, looked := false, false
	for _, name := range names {
		if !strings.HasPrefix(name, sparePrefix) {
			continue
		}
		if !looked {
			looked, scarce = true, w.opt.fs.free(w.dir) < scarceSpares*w.opt.SegmentBytes
		}
		path, number := filepath.Join(w.dir, name), 0
		if _, serr := fmt.Sscanf(name, sparePrefix+"%d", &number); serr == nil && scarce && len(w.spares) < w.keep && w.renew(path) == nil {
			w.spares, w.made = append(w.spares, path), max(w.made, number)
			continue
		}
		err = errors.Join(err, w.opt.fs.remove(path))
	}
	return err
}

var errWrongSize = errors.New("the file has another size")

// renew writes a fresh header to a spare, which invalidates its old records. A crash may have
// prevented that when the file became a spare.
func (w *WAL) renew(path string) error {
	f, err := w.opt.fs.open(path)
	if err != nil {
		return err
	}
	size, err := f.Size()
	if err == nil && size != w.opt.SegmentBytes {
		err = errWrongSize
	}
	if err == nil {
		_, err = f.WriteAt(newHead(size), 0)
	}
	if err == nil {
		err = datasync(f)
	}
	return errors.Join(err, f.Close())
}
