package course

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
	"github.com/quorate/quorate/test/machines"
)

// network has the addresses of the course: 172.22.0.11 to 13.
const network, first = "172.22.0", 11

// patience is how long an exercise may take on a busy machine.
const patience = 2 * time.Minute

// alone is nil if the test has namespaces of its own, in which nobody else can have these addresses.
var alone error

func TestMain(m *testing.M) {
	var failed error
	alone = machines.Alone(network, func() ([]string, error) {
		binary, err := harness.Binary()
		failed = errors.Join(err, harness.CheapKeys())
		return []string{"QUORATE_BIN=" + binary}, err
	})
	if failed != nil {
		fmt.Fprintln(os.Stderr, failed)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

func TestCourse(t *testing.T) {
	if alone != nil {
		t.Skip(alone)
	}
	binary, err := harness.Binary()
	if err != nil {
		t.Fatal(err)
	}
	for _, tool := range []string{"ip", "curl", "redis-cli", "redis-benchmark"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}
	w, err := machines.NewAt(network, first, 3)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := w.Close(); err != nil {
			t.Error(err)
		}
	})
	dir, err := os.MkdirTemp("", "qc") // t.TempDir has long names, and sockets can't
	if err != nil {
		t.Fatal(err)
	}
	// The scripts write down what they have seen, so they work in a directory of their own, with those that they call.
	tools, err := filepath.Glob("*[a-z]")
	if err != nil {
		t.Fatal(err)
	}
	links := map[string]string{"quorate": binary, "rladmin": binary}
	for _, name := range tools {
		if links[name], err = filepath.Abs(name); err != nil {
			t.Fatal(err)
		}
	}
	desk := filepath.Join(dir, "desk")
	if err := os.Mkdir(desk, 0o700); err != nil {
		t.Fatal(err)
	}
	for name, to := range links {
		if err := os.Symlink(to, filepath.Join(desk, name)); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", desk+":"+os.Getenv("PATH"))
	t.Setenv("COURSE_DIR", dir)
	t.Setenv("COURSE_SPACE", strings.TrimSuffix(w.Space(0), "0"))
	down := func() {
		if out, err := exec.Command("docker-compose", "down").CombinedOutput(); err != nil {
			t.Errorf("docker-compose down: %v: %s", err, out)
		}
	}
	t.Cleanup(func() {
		down()
		if t.Failed() {
			t.Logf("logs are in %s", dir)
			return
		}
		os.RemoveAll(dir)
	})
	scripts, err := filepath.Glob("[0-9]*.sh")
	if err != nil || len(scripts) == 0 {
		t.Fatal("no exercises: ", err)
	}
	for _, script := range scripts {
		t.Run(strings.TrimSuffix(script, ".sh"), func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			// localhost is the first machine, as in the course, whose containers have their ports there.
			program, args := w.Command(0, "bash", []string{script})
			cmd := exec.CommandContext(ctx, program, args...)
			cmd.Dir, cmd.WaitDelay = desk, time.Second
			out, err := cmd.CombinedOutput()
			t.Logf("%s", out)
			if err != nil {
				t.Fatal(err)
			}
		})
	}
}
