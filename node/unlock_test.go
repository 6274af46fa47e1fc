package node

import (
	"testing"

	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/node/datadir"
)

// TestUnlockWithInheritedDescriptor keeps a copy of the lock's descriptor, as a starting child process does.
func TestUnlockWithInheritedDescriptor(t *testing.T) {
	dir := t.TempDir()
	for range 2 {
		lock, err := datadir.LockDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		inherited, err := unix.Dup(int(lock.Fd()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = unix.Close(inherited) })
		if err := unlock(lock); err != nil {
			t.Fatal(err)
		}
	}
}
