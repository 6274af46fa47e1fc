package keep

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/quorate/quorate/archive"
)

// This file builds and uploads the log archive's files of Raft entries. Backup locations have no
// common way to append, so a growing file is uploaded repeatedly under the same name. Its checksum
// is in a separate file, the label. The label is written first and also lists earlier versions, so
// that a crash between the two uploads does not make the file look damaged.

const (
	// maxFileSize is the compressed size at which a log file is full; its last entry may exceed it.
	// A backup location accepts a file of this size in one request (place.Writer).
	maxFileSize = 8<<20 - 256<<10
	// maxSent is the total size of a file's repeated uploads after which a new file starts. Writes
	// of 10 KB/s give a new file every 90 seconds and 200 KB/s of traffic; 100 bytes/s give one
	// every 15 minutes. Halving the traffic would double the number of files.
	maxSent = 16 << 20
	// slowFileSize is the size from which a new file starts if an upload took longer than the
	// upload interval. On a slow link, each byte is then sent only once.
	slowFileSize = 256 << 10
	// maxVersions bounds the versions in a label: the last one stored, and later attempts.
	maxVersions = 4
)

// logFile is a shard's current log file. Its compressed content stays in memory, because each
// upload replaces the whole file.
type logFile struct {
	name  archive.File
	text  bytes.Buffer
	w     *archive.Writer
	dirty bool  // it must be uploaded again
	size  int64 // its size in the archive
	sent  int64 // total bytes of all uploads
	done  bool  // the next entry must start a new file

	begun    time.Time
	versions []archive.Version // the versions that may be stored in the archive
}

func newLogFile(name archive.File) (*logFile, error) {
	f := &logFile{name: name, begun: time.Now()}
	var err error
	f.w, err = archive.NewWriter(&f.text)
	return f, err
}

func (f *logFile) write(r archive.Record) error {
	f.dirty = true
	return f.w.Write(r)
}

// full reports whether the next entry must start a new file.
func (f *logFile) full() bool {
	return f.done || f.text.Len() >= maxFileSize
}

// send stores the label and then the file, whose last entry is given.
func (f *logFile) send(ctx context.Context, t *Target, h tuning, header archive.Header, last uint64) error {
	began := time.Now()
	end, err := f.w.End()
	if err != nil {
		return err
	}
	var stored bytes.Buffer
	stored.Grow(f.text.Len() + f.text.Len()/1000 + 4<<10)
	if err := encrypted(&stored, t.Recipients, func(w io.Writer) error {
		_, err := io.Copy(w, io.MultiReader(bytes.NewReader(header.Frame()), bytes.NewReader(f.text.Bytes()), bytes.NewReader(end)))
		return err
	}); err != nil {
		return err
	}
	version := archive.Version{SHA256: fmt.Sprintf("%x", sha256.Sum256(stored.Bytes())), Last: last}
	if len(f.versions) == maxVersions {
		f.versions = slices.Delete(f.versions, 1, 2)
	}
	f.versions = append(f.versions, version)
	if err := putLabel(ctx, t.Place, archive.Label{Header: header, Versions: f.versions, Stored: f.size > 0}); err != nil {
		return err
	}
	out, err := put(ctx, t.Place, nil, f.name.Name(), func(w io.Writer) error { _, err := w.Write(stored.Bytes()); return err })
	f.sent += out.size // An upload that fails in Close has also used bandwidth.
	if err == nil {
		f.dirty, f.size, f.versions = false, out.size, []archive.Version{version}
		f.done = f.sent >= h.maxSent || f.text.Len() >= slowFileSize && time.Since(began) > h.send
	}
	return err
}
