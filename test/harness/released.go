package harness

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

// Commits of releases.
const (
	FirstRelease    = "6b3bfde"
	ThirdRelease    = "39f6c8a" // the first one with a manager
	PreviousRelease = "3e03d74" // 0.8.0
)

// ErrNoHistory is returned by Released where git or the commit isn't there.
var ErrNoHistory = errors.New("cannot build an earlier release: use a clone with the full git history")

// Released returns the program of the first release, built from the history once. If
// QUORATE_FIRST_RELEASE is "skip", it fails as if there were no history, so that its tests skip.
var Released = sync.OnceValues(func() (string, error) {
	if os.Getenv("QUORATE_FIRST_RELEASE") == "skip" {
		return "", leftOut{ErrNoHistory}
	}
	return ReleasedAt(FirstRelease)
})

// leftOut gives the error that it wraps the text of a deliberate omission.
type leftOut struct{ cause error }

func (leftOut) Error() string   { return "the first release is left to .ci/full" }
func (e leftOut) Unwrap() error { return e.cause }

// ReleasedAt returns the program of a release, built from the history if it isn't there yet.
func ReleasedAt(commit string) (string, error) {
	root, err := Root()
	if err != nil {
		return "", err
	}
	path := filepath.Join(root, "bin", "quorate-"+commit)
	lock, err := lockBuild(path)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	if err := exec.Command("git", "-C", root, "cat-file", "-e", commit+"^{commit}").Run(); err != nil {
		return "", ErrNoHistory
	}
	source, err := os.MkdirTemp("", "quorate-released-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(source)
	aside := fmt.Sprintf("%s.%d", path, os.Getpid())
	// Without its profile, a release shares all unchanged packages with the current build.
	build := exec.Command("sh", "-ec", `git -C "$1" archive "$2" | tar -x -C "$3"; cd "$3"
		go build -buildvcs=false -pgo=off -tags= -ldflags="-s -w" -o "$4" .`,
		"build", root, commit, source, aside)
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build release %s: %w\n%s", commit, err, out)
	}
	return path, os.Rename(aside, path)
}

// PreviousCommit returns PreviousRelease, unless QUORATE_PREVIOUS names the commit of another release.
func PreviousCommit() string { return cmp.Or(os.Getenv("QUORATE_PREVIOUS"), PreviousRelease) }

// Previous returns the program of PreviousCommit. It skips the test without a git history.
func Previous(tb testing.TB) string {
	tb.Helper()
	path, err := ReleasedAt(PreviousCommit())
	if errors.Is(err, ErrNoHistory) {
		tb.Skip(err)
	}
	if err != nil {
		tb.Fatal(err)
	}
	return path
}
