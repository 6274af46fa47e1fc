package machines

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"

	"golang.org/x/sys/unix"
)

// Inside runs f in the network namespace of machine i. Sockets that f opens on the calling
// goroutine stay on that machine. Inside is safe for concurrent use.
func (w *Network) Inside(i int, f func() error) error {
	there, err := os.Open(filepath.Join(spacesDir, w.Space(i)))
	if err != nil {
		return err
	}
	defer there.Close()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	here, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer here.Close()
	if err := unix.Setns(int(there.Fd()), unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("enter namespace %s: %w", w.Space(i), err)
	}
	// Discarding the thread instead would kill the servers that it started, through Pdeathsig.
	defer func() {
		if err := unix.Setns(int(here.Fd()), unix.CLONE_NEWNET); err != nil {
			panic(fmt.Errorf("leave namespace %s: %w", w.Space(i), err))
		}
	}()
	return f()
}
