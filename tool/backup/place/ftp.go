package place

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/textproto"
	"net/url"
	"path"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/jlaffaye/ftp"
)

// ftpDir is the store for a directory on an FTP server. An FTP connection runs one operation at a
// time, so ftpDir keeps a pool with one connection per concurrent operation.
type ftpDir struct {
	login *ftpLogin
	path  string // Absolute, or relative to the login directory.
	o     Options

	mu   sync.Mutex
	idle []*ftpConn
	made bool // This store created the directory.

	restarts atomic.Pointer[bool] // whether the server accepts REST before STOR; nil: not yet known
	times    ftpTimes
}

func openFTP(u *url.URL, o Options) (store, error) {
	l, err := newFTPLogin(u, o)
	if err != nil {
		return nil, err
	}
	return &ftpDir{login: l, path: strings.TrimPrefix(u.Path, "/"), o: o, times: ftpTimes{say: o.Say}}, nil
}

// file returns the path of a file on a connection.
func (d *ftpDir) file(on *ftpConn, name string) string {
	if path.IsAbs(d.path) {
		return path.Join(d.path, name)
	}
	return path.Join(on.home, d.path, name)
}

// do calls f with exclusive use of a connection, which is closed if ctx ends.
func (d *ftpDir) do(ctx context.Context, f func(*ftpConn) error) error {
	on, err := d.acquire(ctx)
	if err != nil {
		return classifyFTPError(err)
	}
	stop := context.AfterFunc(ctx, on.disconnect)
	err = f(on)
	if !stop() {
		on.disconnect()
		return errors.Join(ctx.Err(), err)
	}
	d.release(on, err)
	return classifyFTPError(err)
}

func (d *ftpDir) acquire(ctx context.Context) (*ftpConn, error) {
	d.mu.Lock()
	if n := len(d.idle); n > 0 {
		on := d.idle[n-1]
		d.idle = d.idle[:n-1]
		d.mu.Unlock()
		return on, nil
	}
	d.mu.Unlock()
	return d.login.connect(ctx)
}

// release returns a connection to the pool. After any error other than an ordinary error reply, the
// protocol state is unknown, so it closes the connection instead.
func (d *ftpDir) release(on *ftpConn, err error) {
	if answer, ok := err.(*textproto.Error); err != nil && (!ok || answer.Code == ftp.StatusNotAvailable) { //nolint:errorlint // a wrapped reply is joined with transfer errors
		on.disconnect()
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.idle = append(d.idle, on)
}

// classifyFTPError marks an error reply as temporary or as a permission error, by its code.
func classifyFTPError(err error) error {
	var answer *textproto.Error
	if !errors.As(err, &answer) {
		return err
	}
	switch {
	case answer.Code == ftp.StatusNotLoggedIn:
		return permissionError{fmt.Errorf("login failed: %w", err)}
	case answer.Code == 452: // Insufficient storage.
		return err
	case answer.Code < 500:
		return temporaryError{err}
	}
	return err
}

// isFileUnavailable reports whether err is reply 550, which FTP uses both for a missing file and
// for denied access.
func isFileUnavailable(err error) bool {
	var answer *textproto.Error
	return errors.As(err, &answer) && answer.Code == ftp.StatusFileUnavailable
}

func (d *ftpDir) open(ctx context.Context, name string, at int64) (body io.ReadCloser, size int64, err error) {
	on, err := d.acquire(ctx)
	if err != nil {
		return nil, 0, classifyFTPError(err)
	}
	stop := context.AfterFunc(ctx, on.disconnect)
	file := d.file(on, name)
	size, err = on.FileSize(file)
	if err != nil && !isFileUnavailable(err) && errors.As(err, new(*textproto.Error)) { // No SIZE command.
		size, err = -1, nil
	}
	var r *ftp.Response
	if err == nil {
		r, err = on.RetrFrom(file, uint64(at))
	}
	if err != nil {
		stop()
		d.release(on, err)
		if isFileUnavailable(err) {
			err = fmt.Errorf("%w (%w)", fs.ErrNotExist, err)
		}
		return nil, 0, classifyFTPError(err)
	}
	return &ftpBody{d: d, on: on, r: r, stop: stop}, size, nil
}

// ftpBody is a download. It holds its connection until it is closed.
type ftpBody struct {
	d     *ftpDir
	on    *ftpConn
	r     *ftp.Response
	stop  func() bool
	ended bool
}

// Read implements io.Reader.
func (b *ftpBody) Read(p []byte) (int, error) {
	n, err := b.r.Read(p)
	b.ended = b.ended || errors.Is(err, io.EOF)
	return n, err
}

// Close implements io.Closer. If the download is incomplete, it also closes the connection.
func (b *ftpBody) Close() error {
	if !b.stop() || !b.ended {
		b.on.disconnect()
		return nil
	}
	err := b.r.Close()
	b.d.release(b.on, err)
	return classifyFTPError(err)
}

func (d *ftpDir) list(ctx context.Context, dir string) (files []File, err error) {
	err = d.do(ctx, func(on *ftpConn) error {
		files = nil
		if err := on.ChangeDir(d.file(on, dir)); err != nil {
			if isFileUnavailable(err) {
				return nil
			}
			return err
		}
		hidden := "" // Unlike MLSD, LIST shows hidden files only with -a.
		if !on.IsTimePreciseInList() {
			hidden = "-a"
		}
		all, err := on.List(hidden)
		if err != nil {
			return err
		}
		times, err := d.times.modified(on, d.file(on, dir), all)
		if err != nil {
			return err
		}
		for i, e := range all {
			if e.Name == "." || e.Name == ".." {
				continue
			}
			f := File{Name: e.Name, Size: int64(e.Size), Dir: e.Type == ftp.EntryTypeFolder, Changed: times[i]}
			if f.Dir {
				f.Size = 0
			}
			files = append(files, f)
		}
		return nil
	})
	return files, err
}

func (d *ftpDir) remove(ctx context.Context, name string) error {
	return d.do(ctx, func(on *ftpConn) error {
		file := d.file(on, name)
		err := on.Delete(file)
		if !isFileUnavailable(err) {
			return err
		}
		if on.ChangeDir(file) == nil { // it is a directory
			if err := on.ChangeDir(path.Dir(file)); err != nil {
				return err
			}
			return on.RemoveDir(file)
		}
		if _, there := on.FileSize(file); there == nil { // It exists, so deletion was denied.
			return err
		}
		return nil
	})
}

// close closes the idle connections. It removes the directory if this store created it and it is
// empty.
func (d *ftpDir) close() error {
	if d.made {
		// This fails unless the directory is empty.
		_ = d.do(context.Background(), func(on *ftpConn) error { return on.RemoveDir(d.file(on, "")) })
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, on := range d.idle {
		_ = on.Quit() // Quit closes the connection even if it fails.
	}
	d.idle = nil
	return nil
}

// ftpFile is an upload that writes a temporary file in the same directory and then renames it.
type ftpFile struct {
	d          *ftpDir
	name, temp string
	begun      bool
	replace    replacement
	stream     *ftpStream // nil: each piece has a transfer of its own
}

func (d *ftpDir) begin(name string) (upload, error) {
	temp := ".partial-" + strings.ToLower(rand.Text()[:8])
	if name == "" {
		return &ftpFile{d: d, temp: "../." + path.Base("/"+d.path) + temp}, nil
	}
	return &ftpFile{d: d, name: name, temp: path.Join(path.Dir(name), "."+path.Base(name)+temp)}, nil
}

func (f *ftpFile) put(ctx context.Context, p piece) error {
	if f.stream != nil {
		return f.putStreamed(ctx, p)
	}
	if len(p.bytes) == 0 && p.number > 0 {
		return nil
	}
	piecewise := true
	err := f.d.do(ctx, func(on *ftpConn) (err error) {
		if !f.begun && f.name != "" {
			if err := f.d.mkdir(on, path.Dir(f.name)); err != nil {
				return err
			}
		}
		f.begun = true
		if p.number == 0 && !p.last {
			if piecewise, err = f.canRestart(on); err != nil || !piecewise {
				return err
			}
		}
		return on.StorFrom(f.d.file(on, f.temp), bytes.NewReader(p.bytes), uint64(p.at))
	})
	if err != nil || piecewise {
		return err
	}
	return f.putStreamed(ctx, p)
}

// mkdir creates the location's directory, and dir if that is a subdirectory of it.
func (d *ftpDir) mkdir(on *ftpConn, dir string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, name := range []string{"", dir} {
		to := d.file(on, name)
		if on.ChangeDir(to) == nil {
			continue
		}
		if err := on.MakeDir(to); err != nil {
			if on.ChangeDir(to) == nil { // another client was faster
				continue
			}
			return fmt.Errorf("cannot create the directory: %w", err)
		}
		d.made = d.made || name == ""
	}
	return nil
}

func (f *ftpFile) finish(ctx context.Context, size int64) error {
	return f.d.do(ctx, func(on *ftpConn) error {
		err := f.commit(on, size)
		if err == nil {
			f.replace.discardOld(on.Delete)
		}
		return err
	})
}

// commit checks the size of the temporary file, and gives it its final name.
func (f *ftpFile) commit(on *ftpConn, size int64) error {
	temp, file := f.d.file(on, f.temp), f.d.file(on, f.name)
	has, err := on.FileSize(temp)
	if isFileUnavailable(err) { // An earlier rename may have succeeded without a reply.
		if has, bad := on.FileSize(file); bad == nil && has == size {
			return nil
		}
	}
	if err == nil && has != size {
		return fmt.Errorf("the server stored only %d of %d bytes", has, size)
	}
	if err != nil && (isFileUnavailable(err) || !errors.As(err, new(*textproto.Error))) {
		return err
	}
	if err := f.d.times.learnZone(on, temp); err != nil {
		return err
	}
	if err = on.Rename(temp, file); err == nil || !errors.As(err, new(*textproto.Error)) {
		return err
	}
	if on.ChangeDir(file) == nil { // Never replace a directory.
		return err
	}
	return f.replace.run(on.Rename, temp, file)
}

func (f *ftpFile) abort(ctx context.Context) error {
	if !f.begun {
		return nil
	}
	if f.stream != nil {
		f.stream.stop()
	}
	err := f.replace.restoreOld(func(old string) error {
		err := f.d.do(ctx, func(on *ftpConn) error { return on.Rename(old, f.d.file(on, f.name)) })
		if isFileUnavailable(err) {
			return nil
		}
		return err
	})
	return errors.Join(err, f.d.remove(ctx, f.temp))
}
