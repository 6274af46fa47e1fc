package e2e

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"
	"testing"

	"github.com/quorate/quorate/test/bubble"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/machines"
)

// Main implements TestMain for the end-to-end packages. It runs the tests in private network and
// mount namespaces if the system allows it, and then exits.
//
// prepare builds the servers beforehand, because modules cannot be downloaded from inside the
// namespaces. Pass harness.Prepare if a test calls ReleasedBinary, and otherwise
// harness.PrepareServer.
func Main(m *testing.M, prepare func() (env []string, err error)) {
	flag.Parse()
	if err := setUp(prepare); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

func setUp(prepare func() (env []string, err error)) error {
	if bubble.Child() {
		return nil
	}
	if err := machines.Private(prepare); err != nil && !errors.Is(err, harness.ErrNoBinary) {
		return err
	}
	if err := errors.Join(harness.SmallSegments(), harness.CheapKeys()); err != nil {
		return err
	}
	// A selection of tests does not wait, so that it can be run during a full run.
	if flag.Lookup("test.run").Value.String() == "" && flag.Lookup("test.list").Value.String() == "" {
		if err := lockSuite(); err != nil {
			return fmt.Errorf("wait for other end-to-end packages: %w", err)
		}
	}
	// Most tests wait for elections and processes, not for a processor, so raise the default.
	processors := runtime.GOMAXPROCS(0)
	if parallel := flag.Lookup("test.parallel").Value; parallel.String() == strconv.Itoa(processors) {
		return parallel.Set(strconv.Itoa(processors + 1))
	}
	return nil
}

// lockSuite waits until no other end-to-end package of this checkout is running. The lock is held
// until the process exits, and the servers that it starts do not inherit it.
func lockSuite() error {
	root, err := harness.Root()
	if err != nil {
		return err
	}
	fd, err := syscall.Open(filepath.Join(root, "test", "e2e"), syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	return syscall.Flock(fd, syscall.LOCK_EX)
}
