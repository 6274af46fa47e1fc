package containers

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/poll"
)

// Image is the name of the image in all pages.
const Image = "ghcr.io/quorate/quorate"

// repository is the checkout, as tests see it.
const repository = "../.."

// engine is a running engine with the image of this checkout.
type engine struct {
	t *testing.T
}

// start returns the engine, or has the test say that there is none. The image is made as the Dockerfile says, but without its first part, which needs
// images from elsewhere and compiles for minutes.
func start(t *testing.T) *engine {
	t.Helper()
	if err := exec.Command("docker", "info").Run(); err != nil {
		t.Skipf("no container engine answers: docker info: %v", err)
	}
	e := &engine{t}
	context := t.TempDir()
	program, entrypoint, shell := filepath.Join(context, "quorate"), filepath.Join(context, "entrypoint"), filepath.Join(context, "busybox")
	e.run("go", "build", "-C", repository, "-o", program, ".")
	e.run("go", "build", "-C", repository, "-o", entrypoint, "./packaging/entrypoint")
	e.run(repository+"/packaging/image/busybox.sh", strings.TrimSpace(e.run("dpkg", "--print-architecture")), shell)
	e.run(repository+"/packaging/image/tree.sh", program, entrypoint, shell, filepath.Join(context, "image"))
	e.run("tar", "-C", filepath.Join(context, "image"), "--owner=0", "--group=0", "-cf", filepath.Join(context, "image.tar"), ".") // COPY takes modes away
	text, err := os.ReadFile(repository + "/Dockerfile")
	if err != nil {
		t.Fatal(err)
	}
	_, last, found := strings.Cut(string(text), "\nFROM scratch\n")
	if !found {
		t.Fatal("the Dockerfile has no line FROM scratch")
	}
	if err := os.WriteFile(filepath.Join(context, "Dockerfile"), []byte("FROM scratch AS build\nADD image.tar /image/\nFROM scratch\n"+last), 0o600); err != nil {
		t.Fatal(err)
	}
	e.run("docker", "build", "-q", "-t", Image, context)
	return e
}

// run runs a program and returns what it has written to its standard output.
func (e *engine) run(words ...string) string {
	e.t.Helper()
	out, err := e.try(nil, words...)
	if err != nil {
		e.t.Fatalf("%s: %v", strings.Join(words, " "), err)
	}
	return out
}

func (e *engine) try(env []string, words ...string) (string, error) {
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Env = append(os.Environ(), env...)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("%w: %s", err, strings.TrimSpace(errs.String()))
	}
	return out.String(), nil
}

// container starts one that ends with the test.
func (e *engine) container(options ...string) string {
	e.t.Helper()
	id := strings.TrimSpace(e.run(append([]string{"docker", "run", "-d"}, options...)...))
	e.t.Cleanup(func() { _, _ = e.try(nil, "docker", "rm", "-f", "-v", id) })
	return id
}

// waitFor asks until there is the answer.
func (e *engine) waitFor(want string, words ...string) {
	e.t.Helper()
	poll.NoError(e.t, time.Minute, strings.Join(words, " ")+" prints the expected output", func() error {
		got, err := e.try(nil, words...)
		if err == nil && strings.TrimSpace(got) == want {
			return nil
		}
		return fmt.Errorf("%q, %v, want %q", got, err, want)
	})
}
