package faulty

import (
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"

	"github.com/quorate/quorate/test/harness"
)

// The server's clock and its syncs are those that the file named by QUORATE_FAULTS says (see Controls), as "go build -overlay" puts changed copies of a few source files in the place of the
// originals, which stay as they are. All else is the ordinary server.

//go:embed testdata/syscall.go testdata/time.go testdata/wal.go
var added embed.FS

// patch is a place in a source file that the overlay changes, and the file that it adds beside it.
type patch struct {
	file       string // below the Go installation, or below the repository
	repository bool
	old, new   string
	add        string // in added
}

var patches = []patch{
	{file: "src/time/time.go", old: "func Now() Time {\n\tsec, nsec, mono := runtimeNow()\n", new: "func Now() Time {\n\tsec, nsec, mono := faultyNow()\n", add: "time.go"},
	// fsync and fdatasync of all packages come through here.
	{
		file: "src/syscall/syscall_linux.go",
		old:  "func Syscall(trap, a1, a2, a3 uintptr) (r1, r2 uintptr, err Errno) {\n",
		new: "func Syscall(trap, a1, a2, a3 uintptr) (r1, r2 uintptr, err Errno) {\n" +
			"\tif trap == SYS_FSYNC || trap == SYS_FDATASYNC {\n\t\tif err = beforeSync(); err != 0 {\n\t\t\treturn ^uintptr(0), 0, err\n\t\t}\n\t}\n",
		add: "syscall.go",
	},
	// The log's writes sync by themselves.
	{
		file: "store/wal/files.go", repository: true,
		old: "directFile { return openDirect(path) }", new: "directFile { return faulty(openDirect(path)) }", add: "wal.go",
	},
}

// Possible reports whether such a server can be built here.
var Possible = sync.OnceValue(func() bool {
	err := errors.ErrUnsupported
	if runtime.GOOS == "linux" {
		_, err = exec.LookPath("go")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "clocks and syncs can't be made wrong here:", err)
	}
	return err == nil
})

// Server builds it, once per process, and returns its path.
var Server = sync.OnceValues(func() (string, error) {
	root, err := harness.Root()
	if err != nil {
		return "", err
	}
	env := exec.Command("go", "env", "GOROOT")
	env.Dir = root // go.mod may ask for another Go
	out, err := env.Output()
	if err != nil {
		return "", fmt.Errorf("go env GOROOT: %w", err)
	}
	dir, err := os.MkdirTemp("", "quorate-overlay-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	overlay, err := writeOverlay(dir, strings.TrimSpace(string(out)), root)
	if err != nil {
		return "", err
	}
	return harness.Build("quorate-faults", "-overlay", overlay)
})

// writeOverlay writes the changed files to dir, and returns the file that says what they replace.
func writeOverlay(dir, goroot, root string) (string, error) {
	replace := map[string]string{}
	for _, p := range patches {
		original := filepath.Join(goroot, p.file)
		if p.repository {
			original = filepath.Join(root, p.file)
		}
		text, err := os.ReadFile(original)
		if err != nil {
			return "", err
		}
		if strings.Count(string(text), p.old) != 1 {
			return "", fmt.Errorf("%s can't be changed for faults of clocks and syncs: it doesn't have this text once: %s", original, p.old)
		}
		more, err := added.ReadFile("testdata/" + p.add)
		if err != nil {
			return "", err
		}
		changed, beside := filepath.Join(dir, "changed-"+p.add), filepath.Join(dir, "added-"+p.add)
		replace[original], replace[filepath.Join(filepath.Dir(original), "faulty.go")] = changed, beside
		if err := errors.Join(os.WriteFile(changed, []byte(strings.Replace(string(text), p.old, p.new, 1)), 0o600), os.WriteFile(beside, more, 0o600)); err != nil {
			return "", err
		}
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, text, 0o600)
}
