package datadir

import (
	"errors"
	"os"
	"path/filepath"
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

// TestKeepOwnerThroughSymlink checks that KeepOwner follows a link to the data directory, but no
// link inside it.
func TestKeepOwnerThroughSymlink(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can change owners")
	}
	const owner = 1234
	dir, outside := t.TempDir(), t.TempDir()
	link, file := filepath.Join(outside, "data"), filepath.Join(dir, "file")
	if err := errors.Join(os.Chown(dir, owner, owner), os.Symlink(dir, link), os.WriteFile(file, nil, 0o600),
		os.Symlink(outside, filepath.Join(dir, "outside"))); err != nil {
		t.Fatal(err)
	}
	if err := KeepOwner(link); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]uint32{file: owner, link: 0, outside: 0} {
		var st unix.Stat_t
		if err := unix.Lstat(path, &st); err != nil || st.Uid != want {
			t.Errorf("%s: owner %d, want %d (%v)", path, st.Uid, want, err)
		}
	}
}
