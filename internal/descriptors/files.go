package descriptors

import (
	"errors"
	"io/fs"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/internal/retry"
)

// These functions wrap those of package os, and wait while the process or the machine is out of
// file descriptors. A shortage is temporary, because code that checks Missing closes connections if
// necessary. A caller that treated it as a file error would end the process, fail to persist its
// state, or continue without a valid certificate.
//
// Files that only serve a client's command are opened with package os, because the client can
// retry.

// Open is os.Open.
func Open(name string) (*os.File, error) {
	return Patiently(func() (*os.File, error) { return os.Open(name) })
}

// OpenFile is os.OpenFile.
func OpenFile(name string, flag int, perm fs.FileMode) (*os.File, error) {
	return Patiently(func() (*os.File, error) { return os.OpenFile(name, flag, perm) })
}

// CreateTemp is os.CreateTemp.
func CreateTemp(dir, pattern string) (*os.File, error) {
	return Patiently(func() (*os.File, error) { return os.CreateTemp(dir, pattern) })
}

// ReadFile is os.ReadFile.
func ReadFile(name string) ([]byte, error) {
	return Patiently(func() ([]byte, error) { return os.ReadFile(name) })
}

// ReadDir is os.ReadDir.
func ReadDir(name string) ([]fs.DirEntry, error) {
	return Patiently(func() ([]fs.DirEntry, error) { return os.ReadDir(name) })
}

// RemoveAll is os.RemoveAll, which opens directories.
func RemoveAll(path string) error {
	_, err := Patiently(func() (struct{}, error) { return struct{}{}, os.RemoveAll(path) })
	return err
}

// Short reports whether an operation failed because no file descriptor was available.
func Short(err error) bool { return errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE) }

// waiting counts the calls of Patiently that are retrying.
var waiting atomic.Int64

// Waiting reports whether any goroutine is waiting for a descriptor. If so, a slow file operation
// does not indicate a slow disk.
func Waiting() bool { return waiting.Load() > 0 }

// reportEvery is the interval at which each waiting call reports the shortage.
const reportEvery = 5 * time.Second

var onShortage atomic.Pointer[func(error)]

// OnShortage registers f to be called every few seconds while a call waits for a descriptor.
func OnShortage(f func(error)) { onShortage.Store(&f) }

// Patiently retries open, without a time limit, while it fails for lack of file descriptors.
func Patiently[T any](open func() (T, error)) (T, error) {
	f, err := open()
	if !Short(err) {
		return f, err
	}
	waiting.Add(1)
	defer waiting.Add(-1)
	reported := time.Now()
	backoff := retry.Backoff{Min: time.Millisecond, Max: 50 * time.Millisecond}
	for Short(err) {
		if report := onShortage.Load(); report != nil && time.Since(reported) > reportEvery {
			reported = time.Now()
			(*report)(err)
		}
		time.Sleep(backoff.Next())
		f, err = open()
	}
	return f, err
}
