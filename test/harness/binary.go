package harness

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/quorate/quorate/internal/keycost"
	"github.com/quorate/quorate/internal/slab"
)

// ErrNoBinary is returned when there is no Quorate to run: QUORATE_BIN is not
// set and the repository has no main package.
var ErrNoBinary = errors.New("no quorate binary: set QUORATE_BIN, or add the main package")

// Root returns the directory of go.mod, searching upwards from the working directory.
func Root() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
		up := filepath.Dir(dir)
		if up == dir {
			return "", errors.New("no go.mod above the working directory")
		}
		dir = up
	}
}

// Prepare is for machines.Private: it builds the server and the first release, for which modules may have to be fetched.
func Prepare() (env []string, err error) {
	if _, err := Released(); err != nil && !errors.Is(err, ErrNoHistory) {
		return nil, err
	}
	return PrepareServer()
}

// PrepareServer is like Prepare, for tests that do not need the first release.
func PrepareServer() (env []string, err error) {
	binary, err := Binary()
	return []string{"QUORATE_BIN=" + binary}, err
}

// CheapKeys makes the servers and managers that this test program starts derive keys from passwords
// faster. It is for tests that create many clusters and do not depend on that cost. It affects only
// builds with hooks.
func CheapKeys() error { return os.Setenv(keycost.Cheap, "yes") }

// SmallSegments makes the servers that this test program starts use log segments of 4 MiB. Filling
// the usual ones with zeros costs more than the rest of a short test. It affects only builds with
// hooks, and does nothing after UsualSegments.
func SmallSegments() error {
	if _, chosen := os.LookupEnv(segmentEnv); chosen {
		return nil
	}
	return os.Setenv(segmentEnv, "4194304")
}

// UsualSegments keeps log segments at their usual size, for tests that depend on it.
func UsualSegments() error { return os.Setenv(segmentEnv, "") }

const segmentEnv = "QUORATE_FAULT_SEGMENT"

// Binary returns the server to test: Hooked in tests with the tag hooks, else as users have it, if QUORATE_BIN doesn't name one.
func Binary() (string, error) {
	if simulates {
		return SimulatedBinary, nil
	}
	if slab.Poison && os.Getenv("QUORATE_BIN") == "" {
		return Hooked()
	}
	return ordinary()
}

// ordinary returns the server as users have it: QUORATE_BIN if set, otherwise bin/quorate, built afresh once per process.
var ordinary = sync.OnceValues(func() (string, error) {
	if path := os.Getenv("QUORATE_BIN"); path != "" {
		abs, err := filepath.Abs(path)
		if err != nil {
			return "", err
		}
		if _, err := os.Stat(abs); err != nil {
			return "", fmt.Errorf("QUORATE_BIN: %w", err)
		}
		return abs, nil
	}
	return Build("quorate")
})

// Hooked returns the server with all that is for tests only: packages fault and knob, and freed memory is overwritten.
var Hooked = sync.OnceValues(func() (string, error) { return Build("quorate-hooks", "-tags", "hooks") })

// Build builds a server with flags of "go build", and returns its path in bin.
func Build(name string, flags ...string) (string, error) {
	root, err := Root()
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(filepath.Join(root, "main.go")); err != nil {
		return "", ErrNoBinary
	}
	// Built aside and renamed, so that packages tested in parallel, or a node
	// that is running from bin/, never see half a file.
	final := filepath.Join(root, "bin", name)
	lock, err := lockBuild(final)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	aside := fmt.Sprintf("%s.%d", final, os.Getpid())
	if last, err := os.ReadFile(final); err == nil {
		if err := os.WriteFile(aside, last, 0o755); err != nil { // if nothing has changed it isn't linked again
			return "", err
		}
	}
	build := exec.Command("go", append(append([]string{"build"}, flags...), "-o", aside, ".")...)
	build.Dir, build.Env = root, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return "", errors.Join(fmt.Errorf("build %s: %w\n%s", name, err, out), os.RemoveAll(aside))
	}
	return final, os.Rename(aside, final)
}

// lockBuild waits until no other process is building path, so that test packages that start
// together do not all compile and link the same program. Closing the file releases the lock.
func lockBuild(path string) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	f, err := os.Create(path + ".lock")
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", f.Name(), err), f.Close())
	}
	return f, nil
}
