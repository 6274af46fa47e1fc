package fsutil

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/quorate/quorate/internal/descriptors"
)

// This file replaces files atomically. It writes a temporary file beside the target, syncs it,
// renames it and syncs the directory, so that a crash leaves either the old content or the new one.

// Durability selects what a replacement guarantees after a power failure.
type Durability int

// The levels of durability.
const (
	SyncAll     Durability = iota // The file has the new content.
	SyncContent                   // The file has the old content or the new one.
	SyncNothing                   // The file may also be empty or missing.
)

// Options configures a replacement. The zero value durably writes a file that only its owner can
// read, by way of the target's path with ".tmp" appended.
type Options struct {
	// Temp is the path of the temporary file, in the target's directory. A leftover is overwritten,
	// so only one writer at a time may use it.
	Temp string
	// Pattern, if set, gives the temporary file a unique name instead, as in [os.CreateTemp].
	Pattern string
	// Mode is the file's mode before the umask. Zero means 0600. It does not apply with Pattern,
	// which always gives 0600.
	Mode       fs.FileMode
	Durability Durability
	// Wait waits out a shortage of file descriptors instead of failing. See package descriptors.
	Wait bool
	// KeepOpen leaves the file open after Commit, for a caller that holds a lock on it.
	KeepOpen bool
	// BeforeRename runs when the temporary file is complete. An error cancels the replacement.
	BeforeRename func() error
	// AfterRename runs before the directory is synced.
	AfterRename func()
}

// WriteFile atomically creates or replaces the file at path.
func WriteFile(path string, content []byte, o Options) error {
	f, err := Create(path, o)
	if err != nil {
		return err
	}
	if _, err := f.Write(content); err != nil {
		return errors.Join(err, f.Abort())
	}
	return f.Commit()
}

// A File is the temporary file of a replacement. It is not safe for concurrent use.
type File struct {
	*os.File
	target string
	opt    Options
	done   bool // The temporary name is gone.
}

// Create starts to replace the file at path. The caller must call Commit or Abort.
func Create(path string, o Options) (*File, error) {
	f, err := open(o.Wait, func() (*os.File, error) {
		if o.Pattern != "" {
			return os.CreateTemp(filepath.Dir(path), o.Pattern)
		}
		const flags = os.O_CREATE | os.O_WRONLY | os.O_TRUNC
		return os.OpenFile(cmp.Or(o.Temp, path+".tmp"), flags, cmp.Or(o.Mode, 0o600))
	})
	if err != nil {
		return nil, err
	}
	return &File{File: f, target: path, opt: o}, nil
}

// Commit closes the file and renames it to the target. If that fails, it removes the temporary
// file, which would take up space on a full disk. If only the directory sync fails, the target has
// the new content.
func (f *File) Commit() error {
	if err := f.rename(); err != nil {
		return errors.Join(err, f.Abort())
	}
	f.done = true
	if f.opt.AfterRename != nil {
		f.opt.AfterRename()
	}
	if f.opt.Durability != SyncAll {
		return nil
	}
	return syncDir(filepath.Dir(f.target), f.opt.Wait)
}

func (f *File) rename() (err error) {
	if f.opt.Durability != SyncNothing {
		err = f.Sync()
	}
	if err == nil && !f.opt.KeepOpen {
		err = f.Close()
	}
	if err == nil && f.opt.BeforeRename != nil {
		err = f.opt.BeforeRename()
	}
	if err != nil {
		return err
	}
	return os.Rename(f.Name(), f.target)
}

// Abort closes and removes the temporary file. It does nothing after Commit or Abort.
func (f *File) Abort() error {
	if f.done {
		return nil
	}
	f.done = true
	_ = f.Close() // The content is discarded, and the file may already be closed.
	return os.Remove(f.Name())
}

// SyncDir makes a directory's entries durable. It waits out a shortage of file descriptors.
func SyncDir(dir string) error { return syncDir(dir, true) }

// SyncDirNoWait is like SyncDir, but fails if no file descriptor is available.
func SyncDirNoWait(dir string) error { return syncDir(dir, false) }

func syncDir(dir string, wait bool) error {
	d, err := open(wait, func() (*os.File, error) { return os.Open(dir) })
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

func open(wait bool, try func() (*os.File, error)) (*os.File, error) {
	if wait {
		return descriptors.Patiently(try)
	}
	return try()
}
