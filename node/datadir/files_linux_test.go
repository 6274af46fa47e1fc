package datadir

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"
)

func TestLockErrors(t *testing.T) {
	dir := t.TempDir()
	lock, err := LockDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	for mode, want := range map[int]error{unix.O_RDONLY: ErrInUse, unix.O_PATH: unix.EBADF} {
		if _, err := TakeLock(dir, mode); !errors.Is(err, want) {
			t.Errorf("mode %#x: %v, want %v", mode, err, want)
		}
	}
}
