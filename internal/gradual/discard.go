package gradual

import (
	"os"
	"time"
)

// discardBytes is how much of a deleted file is freed at once.
const discardBytes = 8 * Bytes

// Discard calls remove, which deletes or replaces the file at path, and then frees its blocks in steps.
// Freeing gigabytes at once delays all other syncs, above all on disks that are mounted with "discard".
// A file that still has a name or a reader is left alone.
func Discard(path string, remove func() error) error {
	info, err := os.Lstat(path)
	if err != nil || !info.Mode().IsRegular() || info.Size() <= discardBytes {
		return remove()
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return remove()
	}
	defer f.Close()
	if err := remove(); err != nil || !unreachable(f) {
		return err
	}
	Free(f)
	return nil
}

// Free frees most blocks of a deleted file that nobody reads any more, in steps.
func Free(f *os.File) {
	info, err := f.Stat()
	if err != nil {
		return // Closing the file frees them.
	}
	for size := info.Size() - discardBytes; size > 0; size -= discardBytes {
		start := time.Now()
		if f.Truncate(size) != nil {
			break // Closing the file frees the rest.
		}
		time.Sleep(time.Since(start))
	}
}
