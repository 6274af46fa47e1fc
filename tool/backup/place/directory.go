package place

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/quorate/quorate/internal/fsutil"
)

// directory is the backend for a backup location in the local file system.
type directory struct {
	path string
	pin  bool // Keep files open, so that replacing one does not affect later reads (Options.Pin).

	mu     sync.Mutex
	made   bool
	pinned map[string]*os.File
}

func (d *directory) file(name string) string {
	if name == "" {
		return d.path
	}
	return filepath.Join(d.path, name)
}

func (d *directory) open(_ context.Context, name string, at int64) (io.ReadCloser, int64, error) {
	if d.pin {
		return d.openPinned(name, at)
	}
	f, err := os.Open(d.file(name))
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err == nil {
		_, err = f.Seek(at, io.SeekStart)
	}
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, info.Size(), nil
}

// openPinned reads the file that had the name when it was first opened.
func (d *directory) openPinned(name string, at int64) (io.ReadCloser, int64, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.pinned[name] == nil {
		f, err := os.Open(d.file(name))
		if err != nil {
			return nil, 0, err
		}
		d.pinned[name] = f
	}
	info, err := d.pinned[name].Stat()
	if err == nil {
		_, err = d.pinned[name].Seek(0, io.SeekStart) // A pipe cannot be read twice.
	}
	if err != nil {
		return nil, 0, err
	}
	return io.NopCloser(io.NewSectionReader(d.pinned[name], at, info.Size()-at)), info.Size(), nil
}

func (d *directory) list(_ context.Context, dir string) (files []File, err error) {
	all, err := os.ReadDir(d.file(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range all {
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue // It was deleted or renamed after ReadDir.
		}
		if err != nil {
			return nil, err
		}
		files = append(files, File{Name: e.Name(), Size: info.Size(), Dir: e.IsDir(), Changed: info.ModTime()})
	}
	return files, err
}

func (d *directory) remove(_ context.Context, name string) error {
	if err := os.Remove(d.file(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// close closes the pinned files. It removes the directory if this store created it and it is empty.
func (d *directory) close() error {
	for _, f := range d.pinned {
		_ = f.Close() // It was only read.
	}
	if d.made {
		_ = os.Remove(d.path) // Fails unless it is empty.
	}
	return nil
}

func (d *directory) begin(name string) (upload, error) {
	return &localFile{d: d, path: d.file(name), inside: name != ""}, nil
}

// mkdir creates the location's directory, and dir if that is a subdirectory of it.
func (d *directory) mkdir(dir string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	made, err := makeDir(d.path)
	d.made = d.made || made
	if err == nil && dir != filepath.Clean(d.path) {
		_, err = makeDir(dir)
	}
	return err
}

// makeDir durably creates a directory unless it exists.
func makeDir(path string) (made bool, err error) {
	err = os.Mkdir(path, 0o700)
	if errors.Is(err, fs.ErrExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, SyncDir(filepath.Dir(path))
}

// SyncDir makes a directory's entries durable.
func SyncDir(path string) error { return fsutil.SyncDirNoWait(path) }

// localFile is an upload that writes a temporary file and then renames it.
type localFile struct {
	d      *directory
	path   string
	inside bool         // False if the location itself is the file.
	f      *fsutil.File // Nil until the first put.
}

func (l *localFile) put(_ context.Context, p piece) (err error) {
	if l.f == nil && l.inside {
		if err := l.d.mkdir(filepath.Dir(l.path)); err != nil {
			return err
		}
	}
	if l.f == nil {
		o := fsutil.Options{Pattern: "." + filepath.Base(l.path) + ".partial-*"}
		if l.f, err = fsutil.Create(l.path, o); err != nil {
			return err
		}
	}
	_, err = l.f.WriteAt(p.bytes, p.at)
	return err
}

func (l *localFile) finish(context.Context, int64) error { return l.f.Commit() }

func (l *localFile) abort(context.Context) error {
	if l.f == nil {
		return nil
	}
	return l.f.Abort()
}
