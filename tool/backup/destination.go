package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/quorate/quorate/tool/backup/place"
)

// destination is where a backup goes. Nothing of it is there under its name before
// Commit has returned; a crash before leaves at most something aside.
type destination interface {
	// Name returns the name that an object will have there.
	Name(name string) string
	// Create begins an object of the backup, by the name that Name returns, or begins
	// it anew. Different objects may be written at the same time. What was written is
	// durable when Close has returned.
	Create(name string) (object, error)
	// Commit makes the objects that were closed the backup.
	Commit() error
	// Abort leaves nothing. It does nothing after Commit.
	Abort() error
	// Size returns how large the one object "" is, after Commit.
	Size() (int64, error)
}

// object is part of a backup. One that is dropped counts for nothing.
type object interface {
	io.WriteCloser
	Drop() error
}

// openDestination begins a backup at a path or a URL, where nothing may be unless force is set.
func openDestination(ctx context.Context, to string, force bool, o place.Options) (destination, error) {
	if place.IsURL(to) {
		return openElsewhere(ctx, to, force, o)
	}
	return openLocal(to, force)
}

// isPart reports whether a file has the name of one that backups have, be it while it is written: a process that was killed leaves those.
func isPart(name string) bool {
	if partial, hidden := strings.CutPrefix(name, "."); hidden {
		name, _, _ = strings.Cut(partial, ".partial-")
	}
	name = strings.TrimSuffix(name, sealedEnd)
	group, _ := filepath.Match("group-*.rdb", name) // the patterns are right
	users, _ := filepath.Match("users-*.acl", name)
	return group || users || name == manifestName || name == usersName
}

// Single reports whether a path or a URL names a backup in one file.
func Single(path string) bool {
	path = bareOf(path)
	return strings.HasSuffix(strings.TrimSuffix(path, sealedEnd), ".rdb")
}

// bareOf returns a path or a URL without what is behind its question mark.
func bareOf(path string) string {
	if place.IsURL(path) {
		path, _, _ = strings.Cut(path, "?")
	}
	return path
}

// local is a destination in a file system: a directory, or the one object "".
type local struct {
	path, aside string
	force, done bool
}

var errExists = errors.New("already exists; use --force to replace it")

// openLocal begins a backup at path, where nothing may be unless force is set.
func openLocal(path string, force bool) (*local, error) {
	path = filepath.Clean(path)
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) && !force {
		if err != nil {
			return nil, err
		}
		return nil, fmt.Errorf("%s %w", path, errExists)
	}
	if force {
		if err := replaceable(path); err != nil {
			return nil, err
		}
	}
	d := &local{path: path, force: force}
	dir, pattern := filepath.Dir(path), "."+filepath.Base(path)+".partial-*"
	if !Single(path) {
		var err error
		d.aside, err = os.MkdirTemp(dir, pattern)
		return d, err
	}
	f, err := os.CreateTemp(dir, pattern)
	if err != nil {
		return nil, err
	}
	d.aside = f.Name()
	return d, f.Close()
}

// replaceable returns an error if something is at path that isn't a backup of the same
// form: with a directory everything in it would go.
func replaceable(path string) error {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case Single(path) && info.Mode().IsRegular():
		return nil
	case Single(path) || !info.IsDir():
		return fmt.Errorf("%s is not a backup in this format, so --force does not replace it", path)
	}
	names, err := os.ReadDir(path)
	if err != nil {
		return err
	}
	for _, e := range names {
		if !e.Type().IsRegular() || !isPart(e.Name()) {
			return fmt.Errorf("%s contains %s, which is not part of a backup, so --force does not replace it", path, e.Name())
		}
	}
	return nil
}

// localObject is a file that is synced when it is closed.
type localObject struct{ *os.File }

func (o localObject) Close() error { return errors.Join(o.Sync(), o.File.Close()) }
func (o localObject) Drop() error  { return o.File.Close() }

func (d *local) Name(name string) string { return name }

func (d *local) Create(name string) (object, error) {
	f, err := os.OpenFile(filepath.Join(d.aside, name), os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	return localObject{f}, nil
}

func (d *local) Commit() error {
	if !Single(d.path) {
		if err := place.SyncDir(d.aside); err != nil {
			return err
		}
	}
	if err := d.rename(); err != nil {
		return err
	}
	d.done = true
	return place.SyncDir(filepath.Dir(d.path))
}

// rename puts the backup in its place. One that has come there meanwhile stays,
// unless it is to be replaced.
func (d *local) rename() error {
	switch {
	case d.force && Single(d.path):
		return os.Rename(d.aside, d.path)
	case d.force:
		old := d.aside + ".old"
		if err := os.Rename(d.path, old); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := os.Rename(d.aside, d.path); err != nil {
			return err
		}
		return os.RemoveAll(old)
	case Single(d.path):
		// A link, unlike a rename, doesn't replace. Some file systems have none.
		if err := os.Link(d.aside, d.path); err == nil || errors.Is(err, fs.ErrExist) {
			return errors.Join(err, os.Remove(d.aside))
		}
		if _, err := os.Lstat(d.path); !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s %w", d.path, errExists)
		}
	}
	return os.Rename(d.aside, d.path) // fails where a directory is that isn't empty
}

func (d *local) Size() (int64, error) {
	info, err := os.Stat(d.path)
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func (d *local) Abort() error {
	if d.done {
		return nil
	}
	return os.RemoveAll(d.aside)
}
