package place

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
)

// Reader reads a file, and resumes at the same offset after a broken connection. It detects a
// replaced file only by its size. It is not safe for concurrent use.
type Reader struct {
	ctx      context.Context
	p        *Place
	name     string
	body     io.ReadCloser // Nil after a read error.
	at, size int64         // size is -1 if unknown.
	restarts int
}

// maxRestarts is how many times a file is reopened if the server fails to send its first bytes.
// Some servers fail this way if the file was replaced after it was opened, which happens constantly
// to the newest file of a log archive.
const maxRestarts = 5

// Open opens a file for reading from offset at.
func (p *Place) Open(ctx context.Context, name string, at int64) (*Reader, error) {
	r := &Reader{ctx: ctx, p: p, name: name, at: at}
	return r, p.withRetries(ctx, "read", name, func() (err error) {
		r.body, r.size, err = p.store.open(ctx, name, at)
		return err
	})
}

// Size returns how large the file is, -1 if that isn't known. The first Read changes it if
// the file has been replaced.
func (r *Reader) Size() int64 { return r.size }

// Read implements io.Reader. A file that ends before its reported size is an error.
func (r *Reader) Read(b []byte) (n int, err error) {
	if len(b) == 0 {
		return 0, nil
	}
	ended := false
	err = r.p.withRetries(r.ctx, "read", r.name, func() error {
		if r.size >= 0 && r.at >= r.size {
			ended = true
			return nil
		}
		if r.body == nil {
			if err := r.reopen(); err != nil {
				return err
			}
		}
		for range 100 { // Limit consecutive empty reads.
			var err error
			n, err = r.body.Read(b)
			r.at += int64(n)
			if n > 0 {
				return nil // The next Read repeats any error.
			}
			if errors.Is(err, io.EOF) && r.size <= 0 {
				ended = true
				return nil
			}
			if err != nil {
				_ = r.body.Close() // It has already failed.
				r.body = nil
				if errors.Is(err, io.EOF) {
					err = fmt.Errorf("received only %d of %d bytes: %w", r.at, r.size, io.ErrUnexpectedEOF)
				}
				if r.at == 0 && r.restarts < maxRestarts && !errors.Is(err, fs.ErrPermission) {
					r.restarts++
					return temporaryError{err}
				}
				return err
			}
		}
		return io.ErrNoProgress
	})
	if err == nil && ended {
		err = io.EOF
	}
	return n, err
}

func (r *Reader) reopen() error {
	if r.size < 0 && r.at > 0 {
		return errors.New("the connection was lost, and the server does not report the file's size")
	}
	body, size, err := r.p.store.open(r.ctx, r.name, r.at)
	if err != nil {
		return err
	}
	if size != r.size && r.at > 0 {
		return errors.Join(fmt.Errorf("the file changed while it was being read: its size went from %d to %d bytes", r.size, size), body.Close())
	}
	r.body, r.size = body, size
	return nil
}

// Close implements io.Closer.
func (r *Reader) Close() error {
	if r.body == nil {
		return nil
	}
	return r.body.Close()
}
