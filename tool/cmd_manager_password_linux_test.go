package tool

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// terminal has standard input be a terminal until the test ends, and returns its other end.
func terminal(t *testing.T) *os.File {
	t.Helper()
	keys, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip(err)
	}
	t.Cleanup(func() { keys.Close() })
	if err := unix.IoctlSetPointerInt(int(keys.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Skip(err)
	}
	n, err := unix.IoctlGetInt(int(keys.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Skip(err)
	}
	in, err := os.OpenFile(fmt.Sprint("/dev/pts/", n), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip(err)
	}
	was := os.Stdin
	os.Stdin = in
	t.Cleanup(func() { os.Stdin = was; in.Close() })
	return keys
}

// TestReadPassword: at a terminal the prompt says whose password is read, and a new one is asked for twice. An empty one is none, wherever it comes from.
func TestReadPassword(t *testing.T) {
	for _, one := range []struct {
		typed, want, prompts string
		fresh                bool
	}{
		{"secret\n", "secret", "Password for clients of a: ", false},
		{"secret\nsecret\n", "secret", "New password for clients of a: \nRepeat the password: ", true},
		{"secret\nsecre\n", "do not match", "Repeat the password: ", true},
		{"\n", "empty", "Password for clients of a: ", false},
		{"\n", "empty", "New password for clients of a: ", true},
		{"p\xe4ss\n", "UTF-8", "Password for clients of a: ", false},
	} {
		keys, prompts := terminal(t), &typist{lines: strings.SplitAfter(one.typed, "\n")}
		prompts.keys = keys
		got, err := readPassword(t.Context(), prompts, "clients of a", one.fresh)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, one.want) || (err == nil) != (one.want == "secret") || !strings.Contains(prompts.shown.String(), one.prompts) {
			t.Errorf("%q: %q after %q, want %q after %q", one.typed, got, prompts.shown.String(), one.want, one.prompts)
		}
	}
}

// typist types a line at each prompt.
type typist struct {
	shown strings.Builder
	lines []string
	keys  io.Writer
}

func (p *typist) Write(text []byte) (int, error) {
	p.shown.Write(text)
	if strings.HasSuffix(string(text), ": ") {
		if _, err := io.WriteString(p.keys, p.lines[0]); err != nil {
			return 0, err
		}
		p.lines = p.lines[1:]
	}
	return len(text), nil
}
