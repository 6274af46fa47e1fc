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

const (
	// largestFile is what a file of entries has at the most, but for the last entry: places take so much in one request (place.Writer).
	largestFile = 8<<20 - 256<<10
	// mostSent is how many bytes are sent of a file, with those that were sent before, until the next one begins. Where 10 KB/s are written that is
	// every minute and a half, with 200 KB/s on the way; with 100 bytes/s every quarter of an hour. Half as much on the way takes twice as
	// many files.
	mostSent = 16 << 20
	// slowFile is from what size on the next file begins if sending this one has taken longer than the pause between two: then each byte goes once.
	slowFile = 256 << 10
	// mostVersions bounds the versions in a label: the last one stored, and later attempts.
	mostVersions = 4
)

// logFile is the file of entries that is being written. What it has is in memory, compressed, until the next one begins.
type logFile struct {
	name archive.File
	text bytes.Buffer
	w    *archive.Writer
	news bool  // something in it isn't in the archive yet
	size int64 // that it has in the archive
	sent int64 // bytes, of all times that it was sent
	done bool  // the next entry belongs into another file

	begun    time.Time
	versions []archive.Version // that the archive may have
}

func newLogFile(name archive.File) (*logFile, error) {
	f := &logFile{name: name, begun: time.Now()}
	var err error
	f.w, err = archive.NewWriter(&f.text)
	return f, err
}

func (f *logFile) write(r archive.Record) error {
	f.news = true
	return f.w.Write(r)
}

// full reports whether the next entry belongs into another file.
func (f *logFile) full() bool {
	return f.done || f.text.Len() >= largestFile
}

// send stores the label and then the file, whose last entry is given.
func (f *logFile) send(ctx context.Context, t *Target, h habits, header archive.Header, last uint64) error {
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
	if len(f.versions) == mostVersions {
		f.versions = slices.Delete(f.versions, 1, 2)
	}
	f.versions = append(f.versions, version)
	if err := putLabel(ctx, t.Place, archive.Label{Header: header, Versions: f.versions, Stored: f.size > 0}); err != nil {
		return err
	}
	out, err := put(ctx, t.Place, nil, f.name.Name(), func(w io.Writer) error { _, err := w.Write(stored.Bytes()); return err })
	f.sent += out.size // also what has failed took its time
	if err == nil {
		f.news, f.size, f.versions = false, out.size, []archive.Version{version}
		f.done = f.sent >= h.most || f.text.Len() >= slowFile && time.Since(began) > h.send
	}
	return err
}
