package wal

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// A disk without room for another segment is no failure of the log. The append that needs the segment is refused, nothing of
// it is written, and the next one may succeed. What has to go on has a reserve for that: the end of the last segment, when no
// spare is left, takes no clients' entries. There is room in it for the first entries of some terms, without which nobody
// can lead, and for the marks that delete a beginning of the log, without which it never gets shorter.

// ErrNoRoom says that the disk has no room for what was to be appended. Nothing was written.
var ErrNoRoom = fmt.Errorf("no disk space left to extend the log: %w", unix.ENOSPC)

// outOfRoom has an error of a full disk be ErrNoRoom, too.
func outOfRoom(err error) error {
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		return fmt.Errorf("%w (%w)", ErrNoRoom, err)
	}
	return err
}

// reserveShare is the part of the last segment that clients' entries leave, up to maxReserve.
const (
	reserveShare = 16
	maxReserve   = 64 << 10
)

// limitLocked returns up to where a batch may reach in the last segment.
func (w *WAL) limitLocked(s *segment, clients bool) int64 {
	if !clients || len(w.spares) > 0 {
		return s.size
	}
	return s.size - min(s.size/reserveShare, maxReserve)
}

// Room returns how many bytes of clients' entries fit into the files that are there, whatever becomes of the disk.
func (w *WAL) Room() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.roomLeftLocked()
}

func (w *WAL) roomLeftLocked() int64 {
	s := w.segments[len(w.segments)-1]
	return max(s.size-min(s.size/reserveShare, maxReserve)-s.end, 0) + int64(len(w.spares))*w.opt.SegmentBytes
}

// Room is that of the log that the group shares with others.
func (l *Log) Room() int64 { return l.w.Room() }

// Compact gives up the oldest segment if at most half of it is needed, where the disk is short of room. Otherwise that waits until the log has
// grown, which it doesn't while writes are refused.
func (l *Log) Compact() error { return l.w.release(true) }

// TrimSpares deletes all spares but one, where somebody else needs their room.
func (l *Log) TrimSpares() error {
	l.w.mu.Lock()
	l.w.keep = 1
	l.w.mu.Unlock()
	return l.w.dropSpares()
}

// GiveSpares deletes all spares, and none is made before the last segment is full: the next snapshot, which makes the log
// shorter, has no other room.
func (l *Log) GiveSpares() error {
	l.w.mu.Lock()
	l.w.keep, l.w.failed = 0, l.w.segments[len(l.w.segments)-1]
	l.w.mu.Unlock()
	return l.w.dropSpares()
}

// SpareBytes returns what the spares take of the disk.
func (l *Log) SpareBytes() int64 {
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	return int64(len(l.w.spares)) * l.w.opt.SegmentBytes
}

// scarceSpares is for how many spares there must be room on the disk for those of another run to be deleted.
const scarceSpares = 8

// reuseSpares keeps the spares that another run of the process has left, where the disk is nearly full: somebody else could
// take the room before new ones are made. It deletes the others.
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

var errUnfit = errors.New("the file has another size")

// renew gives a spare a head of its own. A crash may have kept it from getting one, and what it holds must not be valid.
func (w *WAL) renew(path string) error {
	f, err := w.opt.fs.open(path)
	if err != nil {
		return err
	}
	size, err := f.Size()
	if err == nil && size != w.opt.SegmentBytes {
		err = errUnfit
	}
	if err == nil {
		_, err = f.WriteAt(newHead(size), 0)
	}
	if err == nil {
		err = datasync(f)
	}
	return errors.Join(err, f.Close())
}
