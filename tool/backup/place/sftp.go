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

// remote is a directory of a machine that has an SSH server.
type remote struct {
	login *login
	path  string
	o     Options

	mu   sync.Mutex
	on   *session // nil: not connected
	made bool     // the directory

	warnMode sync.Once // the server refuses chmod
}

func openSFTP(u *url.URL, o Options) (store, error) {
	l, err := newLogin(u)
	if err != nil {
		return nil, err
	}
	p := path.Clean("/" + u.Path)
	if home, inside := strings.CutPrefix(p+"/", "/~/"); inside {
		p = path.Clean(home) // relative to where the user is after his login
	}
	return &remote{login: l, path: p, o: o}, nil
}

func (r *remote) file(name string) string {
	if name == "" {
		return r.path
	}
	return path.Join(r.path, name)
}

// do does something with a connection, which all share until it breaks.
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
	return on.during(ctx, func() error { return f(on) })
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
		body = remoteBody{bufio.NewReaderSize(&watched{ctx, on, f}, 1<<20), on, f} // a large buffer is asked for by many requests at once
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
	_ = b.on.during(context.Background(), b.f.Close)
	return nil
}

// watched reads a file while somebody looks whether anything moves.
type watched struct {
	ctx context.Context
	on  *session
	f   *sftp.File
}

func (w *watched) Read(b []byte) (n int, err error) {
	ended := false
	err = w.on.during(w.ctx, func() (err error) {
		n, err = w.f.Read(b)
		if ended = errors.Is(err, io.EOF); ended { // the connection goes on
			return nil
		}
		if err != nil {
			n = 0 // Reader can start again only while it has returned nothing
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

// close deletes the directory again if it was made for files that aren't there any more.
func (r *remote) close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.on == nil {
		return nil
	}
	if r.made && !r.on.isLost() {
		_ = r.on.during(context.Background(), func() error { return r.on.RemoveDirectory(r.path) }) // fails if something is in it
	}
	r.on.end()
	r.on = nil
	return nil
}

// remoteFile has another name, beside its own, until it is there.
type remoteFile struct {
	r           *remote
	path, aside string
	inside      bool // the place's directory
	f           *sftp.File
	on          *session // that f belongs to
	closed      bool     // the server has confirmed that f is closed, so only the rename is left
	renaming    bool     // a rename may have been sent
}

func (r *remote) begin(name string) (upload, error) {
	p := r.file(name)
	aside := path.Join(path.Dir(p), "."+path.Base(p)+".partial-"+strings.ToLower(rand.Text()[:8]))
	return &remoteFile{r: r, path: p, aside: aside, inside: name != ""}, nil
}

// opened makes sure that f is open on a connection. After a lost one it is the same file again, with what is in it.
func (u *remoteFile) opened(on *session) error {
	if u.on == on {
		return nil
	}
	if u.inside && u.on == nil {
		if err := u.r.mkdir(on, path.Dir(u.path)); err != nil {
			return err
		}
	}
	f, err := on.OpenFile(u.aside, os.O_WRONLY|os.O_CREATE)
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

// mkdir makes the place's directory, and dir if that is one in it.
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
		if _, there := on.Stat(path); there == nil { // somebody was faster
			return false, nil
		}
		return false, missing(err)
	}
	return true, r.tolerateChmod(on.Chmod(path, 0o700))
}

func (u *remoteFile) put(ctx context.Context, p piece) error {
	return u.r.do(ctx, func(on *session) error {
		err := u.opened(on)
		if err == nil {
			_, err = u.f.WriteAt(p.bytes, p.at)
		}
		return u.full(on, err)
	})
}

// full says that a disk is full: the protocol only knows "failure".
func (u *remoteFile) full(on *session, err error) error {
	var status *sftp.StatusError
	if !errors.As(err, &status) {
		return err
	}
	if _, known := on.HasExtension("statvfs@openssh.com"); known {
		if disk, bad := on.StatVFS(path.Dir(u.aside)); bad == nil && disk.Bavail*disk.Frsize < 1<<20 {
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
	if err := u.opened(on); err != nil {
		return err
	}
	if _, known := on.HasExtension("fsync@openssh.com"); known {
		if err := u.f.Sync(); err != nil {
			return u.full(on, err)
		}
	}
	err := u.f.Close()
	u.on, u.closed = nil, err == nil
	return err
}

func (u *remoteFile) finish(ctx context.Context, size int64) error {
	return u.r.do(ctx, func(on *session) error {
		if err := u.flush(on); err != nil {
			return err
		}
		info, err := on.Stat(u.aside)
		if errors.Is(err, fs.ErrNotExist) && u.renaming { // it was renamed, and the answer was lost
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
			return on.PosixRename(u.aside, u.path)
		}
		if err := on.Remove(u.path); err != nil && !errors.Is(err, fs.ErrNotExist) { // it couldn't be replaced
			return err
		}
		return on.Rename(u.aside, u.path)
	})
}

func (u *remoteFile) abort(ctx context.Context) error {
	if u.f == nil {
		return nil // it was never begun
	}
	return u.r.do(ctx, func(on *session) error {
		if u.on == on {
			_ = u.f.Close() // it goes anyway
		}
		if err := on.Remove(u.aside); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	})
}
