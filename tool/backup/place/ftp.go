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

// ftpDir is a directory of an FTP server. A connection does one thing at a time, so there are as many as things to do.
type ftpDir struct {
	login *ftpLogin
	path  string // relative to where the user is after the login, or absolute
	o     Options

	mu   sync.Mutex
	idle []*ftpConn
	made bool // the directory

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

// do does something with a connection of its own.
func (d *ftpDir) do(ctx context.Context, f func(*ftpConn) error) error {
	on, err := d.take(ctx)
	if err != nil {
		return ftpFault(err)
	}
	stop := context.AfterFunc(ctx, on.cut)
	err = f(on)
	if !stop() {
		on.cut()
		return errors.Join(ctx.Err(), err)
	}
	d.give(on, err)
	return ftpFault(err)
}

func (d *ftpDir) take(ctx context.Context) (*ftpConn, error) {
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

// give takes a connection back. After an error that isn't just an answer nobody knows what comes next on it.
func (d *ftpDir) give(on *ftpConn, err error) {
	if answer, ok := err.(*textproto.Error); err != nil && (!ok || answer.Code == ftp.StatusNotAvailable) { //nolint:errorlint // one that is wrapped has others beside it
		on.cut()
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.idle = append(d.idle, on)
}

// ftpFault says what an answer means for who may ask again.
func ftpFault(err error) error {
	var answer *textproto.Error
	if !errors.As(err, &answer) {
		return err
	}
	switch {
	case answer.Code == ftp.StatusNotLoggedIn:
		return denied{fmt.Errorf("login failed: %w", err)}
	case answer.Code == 452: // no room
		return err
	case answer.Code < 500:
		return busy{err}
	}
	return err
}

// isNone reports whether an answer may mean that something isn't there. The protocol has the same for what isn't allowed.
func isNone(err error) bool {
	var answer *textproto.Error
	return errors.As(err, &answer) && answer.Code == ftp.StatusFileUnavailable
}

func (d *ftpDir) open(ctx context.Context, name string, at int64) (body io.ReadCloser, size int64, err error) {
	on, err := d.take(ctx)
	if err != nil {
		return nil, 0, ftpFault(err)
	}
	stop := context.AfterFunc(ctx, on.cut)
	file := d.file(on, name)
	size, err = on.FileSize(file)
	if err != nil && !isNone(err) && errors.As(err, new(*textproto.Error)) { // it doesn't know the command
		size, err = -1, nil
	}
	var r *ftp.Response
	if err == nil {
		r, err = on.RetrFrom(file, uint64(at))
	}
	if err != nil {
		stop()
		d.give(on, err)
		if isNone(err) {
			err = fmt.Errorf("%w (%w)", fs.ErrNotExist, err)
		}
		return nil, 0, ftpFault(err)
	}
	return &ftpBody{d: d, on: on, r: r, stop: stop}, size, nil
}

// ftpBody is a file that is read, with the connection that it takes meanwhile.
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

// Close implements io.Closer. What wasn't read to its end takes the connection with it.
func (b *ftpBody) Close() error {
	if !b.stop() || !b.ended {
		b.on.cut()
		return nil
	}
	err := b.r.Close()
	b.d.give(b.on, err)
	return ftpFault(err)
}

func (d *ftpDir) list(ctx context.Context, dir string) (files []File, err error) {
	err = d.do(ctx, func(on *ftpConn) error {
		files = nil
		if err := on.ChangeDir(d.file(on, dir)); err != nil {
			if isNone(err) {
				return nil
			}
			return err
		}
		hidden := "" // MLSD shows all files, LIST doesn't without this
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
		if !isNone(err) {
			return err
		}
		if on.ChangeDir(file) == nil { // it is a directory
			if err := on.ChangeDir(path.Dir(file)); err != nil {
				return err
			}
			return on.RemoveDir(file)
		}
		if _, there := on.FileSize(file); there == nil { // it may not be deleted
			return err
		}
		return nil
	})
}

// close deletes the directory again if it was made for files that aren't there any more.
func (d *ftpDir) close() error {
	if d.made {
		_ = d.do(context.Background(), func(on *ftpConn) error { return on.RemoveDir(d.file(on, "")) }) // fails if something is in it
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, on := range d.idle {
		_ = on.Quit() // it ends anyway
	}
	d.idle = nil
	return nil
}

// ftpFile has another name, beside its own, until it is there.
type ftpFile struct {
	d           *ftpDir
	name, aside string
	begun       bool
	stream      *ftpStream // nil: each piece has a transfer of its own
}

func (d *ftpDir) begin(name string) (upload, error) {
	aside := ".partial-" + strings.ToLower(rand.Text()[:8])
	if name == "" {
		return &ftpFile{d: d, aside: "../." + path.Base("/"+d.path) + aside}, nil
	}
	return &ftpFile{d: d, name: name, aside: path.Join(path.Dir(name), "."+path.Base(name)+aside)}, nil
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
		return on.StorFrom(f.d.file(on, f.aside), bytes.NewReader(p.bytes), uint64(p.at))
	})
	if err != nil || piecewise {
		return err
	}
	return f.putStreamed(ctx, p)
}

// mkdir makes the place's directory, and dir if that is one in it.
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
		aside, file := f.d.file(on, f.aside), f.d.file(on, f.name)
		has, err := on.FileSize(aside)
		if isNone(err) { // it was renamed, and the answer was lost
			if has, bad := on.FileSize(file); bad == nil && has == size {
				return nil
			}
		}
		if err == nil && has != size {
			return fmt.Errorf("the server stored only %d of %d bytes", has, size)
		}
		if err != nil && (isNone(err) || !errors.As(err, new(*textproto.Error))) {
			return err
		}
		if err := f.d.times.learnZone(on, aside); err != nil {
			return err
		}
		if err = on.Rename(aside, file); err == nil || !errors.As(err, new(*textproto.Error)) {
			return err
		}
		if on.Delete(file) != nil { // some servers replace nothing
			return err
		}
		return on.Rename(aside, file)
	})
}

func (f *ftpFile) abort(ctx context.Context) error {
	if !f.begun {
		return nil
	}
	if f.stream != nil {
		f.stream.stop()
	}
	return f.d.remove(ctx, f.aside)
}
