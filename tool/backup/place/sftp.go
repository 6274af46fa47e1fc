package place

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path"
	"strings"
	"sync"

	"github.com/pkg/sftp"
)

// remote is the backend (store) for backups and log archives in a directory on an SFTP server.
type remote struct {
	login *login
	path  string
	o     Options

	mu   sync.Mutex
	on   *session // nil: not connected
	made bool     // This store created the directory.

	warnMode sync.Once // the server refuses chmod
}

func openSFTP(u *url.URL, o Options) (store, error) {
	l, err := newLogin(u)
	if err != nil {
		return nil, err
	}
	p := path.Clean("/" + u.Path)
	if home, inside := strings.CutPrefix(p+"/", "/~/"); inside {
		p = path.Clean(home) // Relative to the login directory.
	}
	return &remote{login: l, path: p, o: o}, nil
}

func (r *remote) file(name string) string {
	if name == "" {
		return r.path
	}
	return path.Join(r.path, name)
}

// do calls f with the shared session, and first reconnects if that has been lost.
func (r *remote) do(ctx context.Context, f func(*session) error) error {
	r.mu.Lock()
	if r.on == nil || r.on.isLost() {
		on, err := r.login.connect(ctx, r.o.Timeout)
		if err != nil {
			r.mu.Unlock()
			return err
		}
		r.on = on
	}
	on := r.on
	r.mu.Unlock()
	return on.withWatchdog(ctx, func() error { return f(on) })
}

func (r *remote) open(ctx context.Context, name string, at int64) (body io.ReadCloser, size int64, err error) {
	err = r.do(ctx, func(on *session) error {
		f, err := on.Open(r.file(name))
		if errors.As(err, new(*sftp.StatusError)) || errors.Is(err, fs.ErrPermission) { // some servers do not open directories
			if info, bad := on.Stat(r.file(name)); bad == nil && info.IsDir() {
				return ErrDirectory
			}
		}
		if err != nil {
			return err
		}
		info, err := f.Stat()
		if err == nil && info.IsDir() {
			err = ErrDirectory
		}
		if err == nil {
			_, err = f.Seek(at, io.SeekStart)
		}
		if err != nil {
			return errors.Join(err, f.Close())
		}
		size = info.Size()
		// With a large buffer, the library sends many read requests concurrently.
		body = remoteBody{bufio.NewReaderSize(&watchedFile{ctx, on, f}, 1<<20), on, f}
		return nil
	})
	return body, size, err
}

type remoteBody struct {
	io.Reader
	on *session
	f  *sftp.File
}

// Close implements io.Closer. A failure is ignored, because it does not affect what has been read:
// rclone reports one if the file has been replaced since it was opened.
func (b remoteBody) Close() error {
	_ = b.on.withWatchdog(context.Background(), b.f.Close)
	return nil
}

// watchedFile applies the session's idle timeout and ctx to each read.
type watchedFile struct {
	ctx context.Context
	on  *session
	f   *sftp.File
}

func (w *watchedFile) Read(b []byte) (n int, err error) {
	ended := false
	err = w.on.withWatchdog(w.ctx, func() (err error) {
		n, err = w.f.Read(b)
		if ended = errors.Is(err, io.EOF); ended { // EOF must not be taken for a lost connection.
			return nil
		}
		if err != nil {
			// The file may have been replaced meanwhile. Reader (read.go) then starts again with the
			// new one, but only if it has not passed on any bytes of the old one.
			n = 0
		}
		return err
	})
	if ended {
		err = io.EOF
	}
	return n, err
}

func (r *remote) list(ctx context.Context, dir string) (files []File, err error) {
	err = r.do(ctx, func(on *session) error {
		files = nil
		all, err := on.ReadDirContext(ctx, r.file(dir))
		if errors.Is(err, fs.ErrNotExist) {
			if info, bad := on.Stat(r.file(dir)); bad == nil {
				if !info.IsDir() {
					return errors.New("not a directory")
				}
				all, err = on.ReadDirContext(ctx, r.file(dir)) // another client has just created it
			}
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		for _, info := range all {
			files = append(files, File{Name: info.Name(), Size: info.Size(), Dir: info.IsDir(), Changed: info.ModTime()})
		}
		return err
	})
	return files, err
}

func (r *remote) remove(ctx context.Context, name string) error {
	return r.do(ctx, func(on *session) error {
		if err := on.Remove(r.file(name)); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	})
}

// close closes the session. It removes the directory if this store created it and it is empty.
func (r *remote) close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.on == nil {
		return nil
	}
	if r.made && !r.on.isLost() {
		// This fails unless the directory is empty.
		_ = r.on.withWatchdog(context.Background(), func() error { return r.on.RemoveDirectory(r.path) })
	}
	r.on.end()
	r.on = nil
	return nil
}

// remoteFile is an upload that writes a temporary file in the same directory and then renames it.
type remoteFile struct {
	r          *remote
	path, temp string
	inside     bool // False if the location itself is the file.
	f          *sftp.File
	on         *session // The session in which f is open.
	closed     bool     // the server has confirmed that f is closed, so only the rename is left
	renaming   bool     // a rename may have been sent
	replace    replacement
}

func (r *remote) begin(name string) (upload, error) {
	p := r.file(name)
	temp := path.Join(path.Dir(p), "."+path.Base(p)+".partial-"+strings.ToLower(rand.Text()[:8]))
	return &remoteFile{r: r, path: p, temp: temp, inside: name != ""}, nil
}

// ensureOpen opens the temporary file in the given session. After a reconnect, it reopens the file
// without truncating it.
func (u *remoteFile) ensureOpen(on *session) error {
	if u.on == on {
		return nil
	}
	if u.inside && u.on == nil {
		if err := u.r.mkdir(on, path.Dir(u.path)); err != nil {
			return err
		}
	}
	f, err := on.OpenFile(u.temp, os.O_WRONLY|os.O_CREATE)
	if err != nil {
		return missing(err)
	}
	if err := u.r.tolerateChmod(f.Chmod(0o600)); err != nil {
		return errors.Join(err, f.Close())
	}
	u.f, u.on = f, on
	return nil
}

// tolerateChmod turns the server's refusal to change a mode into a warning. Servers that store files
// in a bucket have no modes, and OpenSSH can be configured to deny the request.
func (r *remote) tolerateChmod(err error) error {
	// A server on top of a bucket may not know a file before it is closed.
	refusal := errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist) || errors.As(err, new(*sftp.StatusError))
	if !refusal {
		return err
	}
	r.warnMode.Do(func() {
		r.o.Say("warning: the SFTP server refuses to set file modes (%v), so its defaults decide who can read the files: restrict access to %s on the server, or encrypt the files", err, r.path)
	})
	return nil
}

func missing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the parent directory is missing: %w", err)
	}
	return err
}

// mkdir creates the location's directory, and dir if that is a subdirectory of it.
func (r *remote) mkdir(on *session, dir string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	made, err := r.makeMissing(on, r.path)
	r.made = r.made || made
	if err == nil && dir != r.path {
		_, err = r.makeMissing(on, dir)
	}
	return err
}

// makeMissing creates a directory unless it exists.
func (r *remote) makeMissing(on *session, path string) (made bool, err error) {
	if _, err := on.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	if err := on.Mkdir(path); err != nil {
		if _, there := on.Stat(path); there == nil { // Another client has just created it.
			return false, nil
		}
		return false, missing(err)
	}
	return true, r.tolerateChmod(on.Chmod(path, 0o700))
}

func (u *remoteFile) put(ctx context.Context, p piece) error {
	return u.r.do(ctx, func(on *session) error {
		err := u.ensureOpen(on)
		if err == nil {
			_, err = u.f.WriteAt(p.bytes, p.at)
		}
		return u.explainDiskFull(on, err)
	})
}

// explainDiskFull adds the cause to err if the server's disk is full, which SFTP reports only as a
// generic failure.
func (u *remoteFile) explainDiskFull(on *session, err error) error {
	if _, ok := errors.AsType[*sftp.StatusError](err); !ok {
		return err
	}
	if _, known := on.HasExtension("statvfs@openssh.com"); known {
		if disk, bad := on.StatVFS(path.Dir(u.temp)); bad == nil && disk.Bavail*disk.Frsize < 1<<20 {
			return fmt.Errorf("the server's disk is full: %w", err)
		}
	}
	return err
}

// flush syncs and closes the file. Some servers do not show it, or its size, before that.
func (u *remoteFile) flush(on *session) error {
	if u.closed {
		return nil
	}
	if err := u.ensureOpen(on); err != nil {
		return err
	}
	if _, known := on.HasExtension("fsync@openssh.com"); known {
		if err := u.f.Sync(); err != nil {
			return u.explainDiskFull(on, err)
		}
	}
	err := u.f.Close()
	u.on, u.closed = nil, err == nil
	return err
}

func (u *remoteFile) finish(ctx context.Context, size int64) error {
	return u.r.do(ctx, func(on *session) error {
		err := u.commit(on, size)
		if err == nil {
			u.replace.discardOld(on.Remove)
		}
		return err
	})
}

// commit checks the size of the temporary file, and gives it its final name.
func (u *remoteFile) commit(on *session, size int64) error {
	if err := u.flush(on); err != nil {
		return err
	}
	info, err := on.Stat(u.temp)
	if errors.Is(err, fs.ErrNotExist) && u.renaming { // The reply to an earlier rename was lost.
		if info, err := on.Stat(u.path); err == nil && info.Size() == size {
			return nil
		}
	}
	if err != nil {
		return err
	}
	if info.Size() != size {
		return fmt.Errorf("the server stored only %d of %d bytes", info.Size(), size)
	}
	u.renaming = true
	if _, known := on.HasExtension("posix-rename@openssh.com"); known {
		return on.PosixRename(u.temp, u.path)
	}
	// A standard SFTP rename cannot overwrite a file.
	if info, err := on.Stat(u.path); err == nil && !info.IsDir() || u.replace.old != "" {
		return u.replace.run(on.Rename, u.temp, u.path)
	}
	return on.Rename(u.temp, u.path)
}

func (u *remoteFile) abort(ctx context.Context) error {
	if u.f == nil {
		return nil // The file was never opened.
	}
	err := u.replace.restoreOld(func(old string) error {
		err := u.r.do(ctx, func(on *session) error {
			// Some servers do overwrite. An existing file is newer, and may be another client's.
			if _, err := on.Stat(u.path); !errors.Is(err, fs.ErrNotExist) {
				return err
			}
			return on.Rename(old, u.path)
		})
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	return errors.Join(err, u.r.do(ctx, func(on *session) error {
		if u.on == on {
			_ = u.f.Close() // The file is deleted next.
		}
		if err := on.Remove(u.temp); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}))
}
