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

// The functions below are those of package os, but they wait while this process or the whole machine is short of
// descriptors. A shortage says nothing about a file, and it passes: others are closed, by those who look at Missing
// if need be. Who took it for a failure of the file would end the process, lose a promise, or go on without a
// certificate that is there. Files that only answer a client's command are opened by package os: he can try again.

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

// Short reports whether an operation failed for want of a descriptor.
func Short(err error) bool { return errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE) }

// waiting is how many calls of Patiently wait.
var waiting atomic.Int64

// Waiting reports whether somebody waits for a descriptor: what takes long then isn't the disk's fault.
func Waiting() bool { return waiting.Load() > 0 }

// reportEvery is after how long somebody who waits says so, and how often.
const reportEvery = 5 * time.Second

var onShortage atomic.Pointer[func(error)]

// OnShortage has f called every few seconds while somebody waits for a descriptor.
func OnShortage(f func(error)) { onShortage.Store(&f) }

// Patiently repeats what opens a file while there is no descriptor for it.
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
