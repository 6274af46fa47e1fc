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

// This file is the log archive's access to its storage, such as a directory or a bucket. It
// encrypts uploads, and hashes the bytes as they are stored, so that a server can verify its files
// without the private key. The checksum of each base snapshot and log file is kept beside it, in a
// small unencrypted file called its label.

// Place is the backup location that stores an archive. [In] returns the real implementation.
type Place interface {
	// Create starts a file, which appears atomically under its name when Close succeeds.
	Create(ctx context.Context, name string) (File, error)
	Open(ctx context.Context, name string) (io.ReadCloser, error)
	List(ctx context.Context) ([]place.File, error)
	// Remove deletes a file. A missing file is not an error.
	Remove(ctx context.Context, name string) error
	Close() error
}

// File is a file that is being written.
type File interface {
	io.Writer
	Close() error
	Abort() error // discards the file, unless Close has succeeded
}

// In adapts a backup location to Place. If checkSpace is not nil, it is called before each file is
// created and after every few megabytes, and an error from it fails the write.
func In(p *place.Place, checkSpace func() error) Place {
	if checkSpace == nil {
		checkSpace = func() error { return nil }
	}
	return backupLocation{p, checkSpace}
}

type backupLocation struct {
	*place.Place
	checkSpace func() error
}

// Create implements Place.
func (p backupLocation) Create(ctx context.Context, name string) (File, error) {
	if err := p.checkSpace(); err != nil {
		return nil, err
	}
	w, err := p.Place.Create(ctx, name)
	if err != nil {
		return nil, err
	}
	return &spaceCheckedFile{File: w, checkSpace: p.checkSpace}, nil
}

// Open implements Place.
func (p backupLocation) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	r, err := p.Place.Open(ctx, name, 0)
	if err != nil {
		return nil, err
	}
	return r, nil
}

// spaceCheckBytes is the number of bytes written between checks for free space.
const spaceCheckBytes = 4 << 20

// spaceCheckedFile is a File whose writes fail when free space runs low.
type spaceCheckedFile struct {
	File
	checkSpace func() error
	since      int
}

// Write implements io.Writer.
func (r *spaceCheckedFile) Write(b []byte) (int, error) {
	if r.since += len(b); r.since >= spaceCheckBytes {
		r.since = 0
		if err := r.checkSpace(); err != nil {
			return 0, err
		}
	}
	return r.File.Write(b)
}

// sent is the size and checksum of an uploaded file.
type sent struct {
	size int64
	sum  string // SHA-256
}

// meter counts and hashes the bytes written to it.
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

// put writes a file, encrypted if there are recipients. It aborts the file if ctx ends before the
// content is written, even if the location ignores ctx.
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
