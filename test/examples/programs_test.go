package examples

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
)

const timeout = 40 * time.Second

// A commandLine returns the command that runs an example, or nil if it is not available.
type commandLine func(example string) []string

// libraries prepares each library's examples from src in the empty directory dir, or skips t.
var libraries = map[string]func(t *testing.T, src, dir string) commandLine{
	"go-redis": func(t *testing.T, src, dir string) commandLine {
		binary := filepath.Join(dir, "example")
		if out, err := exec.Command("go", "build", "-o", binary, src+"/go").CombinedOutput(); err != nil {
			t.Fatalf("go build: %v\n%s", err, out)
		}
		var mirror []string
		t.Run("sqlite", func(t *testing.T) { mirror = buildMirror(t, src, dir) })
		return func(example string) []string {
			if example == "mirror" {
				return mirror
			}
			return []string{binary, example}
		}
	},
	"redis-py": func(t *testing.T, src, _ string) commandLine {
		for _, python := range []string{"/usr/bin/python3", "python3"} {
			if exec.Command(python, "-c", "import redis.sentinel").Run() == nil {
				return func(example string) []string { return []string{python, "-uB", src + "/python/" + example + ".py"} }
			}
		}
		t.Skip("no Python with redis-py (Debian: python3-redis)")
		return nil
	},
	"ioredis": func(t *testing.T, src, dir string) commandLine {
		requireProgram(t, "npm")
		must(t, os.CopyFS(dir, os.DirFS(src+"/node")))
		ctx, cancel := context.WithTimeout(t.Context(), 3*timeout)
		defer cancel()
		install := exec.CommandContext(ctx, "npm", "install", "--no-audit", "--no-fund", "--prefer-offline")
		install.Dir = dir
		if out, err := install.CombinedOutput(); err != nil {
			t.Fatalf("npm install: %v\n%s", err, out)
		}
		return func(example string) []string { return []string{"node", filepath.Join(dir, example+".mjs")} }
	},
}

// buildMirror builds the Go example that needs cgo. To save time, it links the system's SQLite if
// there is one, and does not optimize go-redis, which cgo causes to be compiled again.
func buildMirror(t *testing.T, src, dir string) []string {
	requireProgram(t, "gcc")
	binary, tags := filepath.Join(dir, "mirror"), "netgo"
	env := append(os.Environ(), "CGO_ENABLED=1")
	if _, err := os.Stat("/usr/include/sqlite3.h"); err == nil {
		tags += ",libsqlite3"
	} else {
		env = append(env, "CGO_CFLAGS=-O0")
	}
	build := exec.Command("go", "build", "-tags", tags, "-gcflags=github.com/...=-N -l -dwarf=false", "-ldflags=-s", "-o", binary)
	build.Dir, build.Env = src+"/go-sqlite", env
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	return []string{binary}
}

func requireProgram(t *testing.T, name string) {
	if _, err := exec.LookPath(name); err != nil {
		t.Skip(err)
	}
}

// A program is a running example.
type program struct {
	*harness.Process
	t *testing.T
}

func start(t *testing.T, name, sentinels string, command []string, arg string) program {
	p := harness.NewProcess(name, filepath.Join(t.TempDir(), name), command[0], append(command[1:], arg)...)
	p.SetEnv("SENTINELS=" + sentinels)
	must(t, p.Start())
	t.Cleanup(func() {
		if err := errors.Join(p.Crashed(), p.Kill()); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			t.Logf("%v:\n%s", command, p.LogTail(15))
		}
	})
	return program{p, t}
}

// printed returns the rest of each complete line of output that starts with word.
func (p program) printed(word string) (values []string) {
	out, err := os.ReadFile(p.LogPath())
	must(p.t, errors.Join(err, p.Crashed()))
	for line := range strings.Lines(string(out)) {
		if rest, ok := strings.CutPrefix(line, word+" "); ok && strings.HasSuffix(rest, "\n") {
			values = append(values, strings.TrimSpace(rest))
		}
	}
	return values
}

// expect returns a function that waits until the program has printed word n more times than now.
func (p program) expect(word string, n int) (wait func()) {
	n += len(p.printed(word))
	return func() { p.await(word, n) }
}

// await waits until the program has printed word n times in total.
func (p program) await(word string, n int) {
	p.t.Helper()
	poll.True(p.t, timeout, fmt.Sprintf("%s prints %q %d times", p.Name(), word, n), func() bool {
		return len(p.printed(word)) >= n
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
