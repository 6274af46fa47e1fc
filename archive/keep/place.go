package keep

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"strings"

	"filippo.io/age"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/tool/backup/place"
)

// Place is where an archive is: place.Place by way of In, or a test's.
type Place interface {
	// Create begins a file, which is there under its name, as a whole, when Close has returned nil.
	Create(ctx context.Context, name string) (File, error)
	Open(ctx context.Context, name string) (io.ReadCloser, error)
	List(ctx context.Context) ([]place.File, error)
	// Remove deletes a file. One that isn't there is no error.
	Remove(ctx context.Context, name string) error
	Close() error
}

// File is a file that is being written.
type File interface {
	io.Writer
	Close() error
	Abort() error // leaves nothing of it, unless Close has succeeded
}

// In is an archive in a place for backups. room is asked before a file begins and for every few megabytes of it: an error ends the file. nil: there is room.
func In(p *place.Place, room func() error) Place {
	if room == nil {
		room = func() error { return nil }
	}
	return inPlace{p, room}
}

type inPlace struct {
	*place.Place
	room func() error
}

// Create implements Place.
func (p inPlace) Create(ctx context.Context, name string) (File, error) {
	if err := p.room(); err != nil {
		return nil, err
	}
	w, err := p.Place.Create(ctx, name)
	if err != nil {
		return nil, err
	}
	return &roomy{File: w, room: p.room}, nil
}

// Open implements Place.
func (p inPlace) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	r, err := p.Place.Open(ctx, name, 0)
	if err != nil {
		return nil, err
	}
	return r, nil
}

// askEvery is after how many bytes a file asks again whether there is room for more.
const askEvery = 4 << 20

// roomy is a file that ends when there is no room.
type roomy struct {
	File
	room  func() error
	since int
}

// Write implements io.Writer.
func (r *roomy) Write(b []byte) (int, error) {
	if r.since += len(b); r.since >= askEvery {
		r.since = 0
		if err := r.room(); err != nil {
			return 0, err
		}
	}
	return r.File.Write(b)
}

// sent is what has gone to a place: its size and a checksum of it.
type sent struct {
	size int64
	sum  string // SHA-256
}

// meter counts what passes.
type meter struct {
	size int64
	sum  hash.Hash
}

func newMeter() *meter { return &meter{sum: sha256.New()} }

// Write implements io.Writer.
func (m *meter) Write(b []byte) (int, error) {
	m.size += int64(len(b))
	return m.sum.Write(b)
}

func (m *meter) sent() sent { return sent{m.size, fmt.Sprintf("%x", m.sum.Sum(nil))} }

// put writes a file, encrypted if there are recipients. None appears after ctx has ended, also where the place doesn't look at that.
func put(ctx context.Context, p Place, recipients []age.Recipient, name string, write func(io.Writer) error) (sent, error) {
	if ctx.Err() != nil {
		return sent{}, ctx.Err()
	}
	f, err := p.Create(ctx, name)
	if err != nil {
		return sent{}, err
	}
	m := newMeter()
	if err := errors.Join(encrypted(io.MultiWriter(f, m), recipients, write), ctx.Err()); err != nil {
		return sent{}, errors.Join(err, f.Abort())
	}
	return m.sent(), f.Close()
}

// putLabel writes the label of a file.
func putLabel(ctx context.Context, p Place, l archive.Label) error {
	_, err := put(ctx, p, nil, archive.LabelPrefix+l.Name, func(w io.Writer) error { _, err := w.Write(l.Encode()); return err })
	return err
}

// described returns the base or log file that a name denotes, or whose label it denotes.
func described(name string) (archive.File, bool) {
	return archive.ParseName(strings.TrimPrefix(name, archive.LabelPrefix))
}

func encrypted(w io.Writer, recipients []age.Recipient, write func(io.Writer) error) error {
	if len(recipients) == 0 {
		return write(w)
	}
	secret, err := age.Encrypt(w, recipients...)
	if err != nil {
		return fmt.Errorf("encrypt: %w", err)
	}
	if err := write(secret); err != nil {
		return err
	}
	return secret.Close()
}

// readBack compares a file with what was written.
func readBack(ctx context.Context, p Place, name string, want sent) error {
	r, err := p.Open(ctx, name)
	if err != nil {
		return err
	}
	m := newMeter()
	_, err = io.Copy(m, r)
	if err = errors.Join(err, r.Close()); err == nil && m.sent() != want {
		err = fmt.Errorf("%s differs from what was written: read back %d of %d bytes", name, m.size, want.size)
	}
	return err
}
