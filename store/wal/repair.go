package wal

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// Repair has a damaged log end in front of what Open has reported with a DamageError. What followed, all
// groups lose: the records of a damaged batch can't be identified, and each batch builds on those before
// it. The files stay beside the log with another name, which Repair returns.
//
// Compaction may have deleted older entries because of records that follow the damage. If that
// leaves a gap, the group also loses the entries before the gap.
//
// Before anything changes, prepare receives the log as it will be, for reading. If it fails,
// nothing changes. Repair can be repeated after a crash, and does not change a log without damage.
func Repair(dir string, prepare func(*WAL) error) (kept []string, err error) {
	return repair(osFiles{}, dir, prepare)
}

func repair(fs fileSystem, dir string, prepare func(*WAL) error) (kept []string, err error) {
	w := reader(fs, dir)
	err = w.load()
	defer func() { err = errors.Join(err, w.closeSegments()) }()
	var damage *DamageError
	if !errors.As(err, &damage) {
		return nil, err
	}
	w.indexGroups()
	if err := prepare(w); err != nil {
		return nil, err
	}
	if kept, err = w.cut(); err != nil || len(w.gaps) == 0 {
		return kept, err
	}
	return kept, w.trimGaps()
}

// trimGaps records that the entries before the gaps are deleted. It uses a new segment, because the
// last one may be full.
func (w *WAL) trimGaps() error {
	path := segmentPath(w.dir, w.seq)
	if err := w.replace(path); err != nil {
		return err
	}
	s, err := openSegment(w.opt.fs, path, w.seq)
	if err != nil {
		return err
	}
	b := newBatch()
	for _, gap := range w.gaps {
		b.mark(gap.group, gap.kind, gap.index)
	}
	seal(b.buf, s.salt, w.seq, w.seq-1)
	_, err = w.put(s, s.end, b.buf, false)
	return errors.Join(err, s.close())
}

// damagedMark stands behind the name of a segment that Repair has kept.
const damagedMark = ".damaged-"

// DeleteDamaged deletes the files that repairs have kept, and returns their names.
func (w *WAL) DeleteDamaged() (deleted []string, err error) {
	names, err := w.opt.fs.list(w.dir)
	for _, name := range names {
		if !strings.Contains(name, segmentSuffix+damagedMark) {
			continue
		}
		path := filepath.Join(w.dir, name)
		if failed := w.opt.fs.remove(path); failed != nil {
			err = errors.Join(err, failed)
		} else {
			deleted = append(deleted, path)
		}
	}
	return deleted, err
}

// cut removes what load could not reach. Until its last step the damage is there to be found again.
func (w *WAL) cut() (kept []string, err error) {
	keep := func(path string) string {
		name := fmt.Sprintf("%s%s%d", path, damagedMark, w.seq)
		kept = append(kept, name)
		return name
	}
	all, err := w.segmentNumbers()
	if err != nil {
		return nil, err
	}
	reached := len(w.segments)
	for i := len(all) - 1; i >= max(reached, 1); i-- { // the newest first: a gap never looks like the end
		path := segmentPath(w.dir, all[i])
		if err := errors.Join(w.opt.fs.rename(path, keep(path)), w.opt.fs.syncDir(w.dir)); err != nil {
			return nil, err
		}
	}
	if reached == 0 {
		// A node doesn't start without a log: an empty segment takes the place of the first one.
		path := segmentPath(w.dir, all[0])
		err = w.copyFile(path, keep(path))
		if err == nil {
			err = w.replace(path)
		}
	} else if last := w.segments[reached-1]; last.dirty() {
		if err = w.copyFile(last.path, keep(last.path)); err == nil {
			err = last.wipe()
		}
	}
	if err != nil {
		return nil, err
	}
	// Other batches get the numbers of those that are gone.
	var m syncedMark
	if err := m.begin(w.opt.fs, w.dir, w.full); err != nil {
		return nil, err
	}
	return kept, errors.Join(m.file.Datasync(), w.opt.fs.syncDir(w.dir), m.close())
}

// replace puts an empty segment in the place of another one.
func (w *WAL) replace(path string) error {
	fresh := filepath.Join(w.dir, sparePrefix+"repair")
	_ = w.opt.fs.remove(fresh) // of an earlier attempt
	if err := makeFile(w.opt.fs, fresh, smallSegment, nil); err != nil {
		return err
	}
	return errors.Join(w.opt.fs.rename(fresh, path), w.opt.fs.syncDir(w.dir))
}

// dirty reports whether something lies behind the end.
func (s *segment) dirty() bool {
	return s.eachChunk(func(_ int64, chunk []byte) error {
		if slices.ContainsFunc(chunk, func(c byte) bool { return c != 0 }) {
			return errDirty
		}
		return nil
	}) != nil
}

var errDirty = errors.New("there is data after the end of the log")

// copyFile copies a file unless there is such a copy already.
func (w *WAL) copyFile(from, to string) error {
	if f, err := w.opt.fs.open(to); err == nil {
		return f.Close()
	}
	in, err := w.opt.fs.open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	size, err := in.Size()
	if err != nil {
		return err
	}
	part := filepath.Join(w.dir, sparePrefix+"copy")
	_ = w.opt.fs.remove(part) // of an earlier attempt
	out, err := w.opt.fs.create(part, size, false)
	if err != nil {
		return err
	}
	b := make([]byte, min(size, fillBytes))
	for off := int64(0); off < size && err == nil; off += int64(len(b)) {
		b = b[:min(int64(len(b)), size-off)]
		if _, err = in.ReadAt(b, off); err == nil {
			_, err = out.WriteAt(b, off)
		}
	}
	if err == nil {
		err = out.Sync()
	}
	if err = errors.Join(err, out.Close()); err != nil {
		return errors.Join(err, w.opt.fs.remove(part))
	}
	return errors.Join(w.opt.fs.rename(part, to), w.opt.fs.syncDir(w.dir))
}
