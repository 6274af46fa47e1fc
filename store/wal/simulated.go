package wal

import (
	"bytes"
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/internal/simulated"
)

// simulatedFiles are real files on a disk whose free space a simulation sets. They are written
// through the page cache, because a simulated clock cannot wait for the kernel's asynchronous writes.
type simulatedFiles struct {
	osFiles
	host simulated.Host
}

func (simulatedFiles) openDirect(string) directFile { return nil }

func (s simulatedFiles) free(string) int64 { return s.host.FreeBytes() }

func (s simulatedFiles) create(path string, size int64, _ bool) (file, error) {
	if size > s.host.FreeBytes() {
		return nil, &os.PathError{Op: "fallocate", Path: path, Err: unix.ENOSPC}
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := f.Truncate(size); err != nil {
		return nil, errors.Join(err, f.Close(), os.Remove(path))
	}
	return sparseFile{osFile{f}}, nil
}

// sparseFile is a new file that omits the zeros with which fillNew fills it. Storing them would take
// most of the time of a short simulation.
type sparseFile struct{ osFile }

// WriteAt implements file.
func (f sparseFile) WriteAt(b []byte, off int64) (int, error) {
	if len(b) == fillBytes && bytes.Count(b, []byte{0}) == len(b) {
		return len(b), nil
	}
	return f.osFile.WriteAt(b, off)
}
