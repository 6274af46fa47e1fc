package wal

import (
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
	return s.osFiles.create(path, size, false)
}
