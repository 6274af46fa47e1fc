package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/tool"
)

// TestMain stands in for the program when a completion script calls it.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) != "quorate" {
		m.Run()
		return
	}
	c, _ := tool.Find(os.Args[1])
	if err := c.Run(context.Background(), os.Args[2:], os.Stdout, os.Stderr); err != nil {
		os.Exit(1)
	}
}

// TestManual checks that the pages have what the templates take from the program's tables, and no
// line that roff would mistake for a request.
func TestManual(t *testing.T) {
	pages, err := render()
	if err != nil {
		t.Fatal(err)
	}
	for name, lines := range map[string][]string{
		"quorate.1":                   {`.BR quorate\-cluster (1)`, `.B maxmemory\-policy noeviction`, `.B quorate\-initial\-nodes ""`},
		"quorate-cluster.1":           {`.BR quorate\-cluster\-rebalance (1)`},
		"quorate-cluster-rebalance.1": {`quorate cluster rebalance [options]`, `.B \-\-weight NODE=N`, `.SH CONNECTION OPTIONS`, `.SH EXAMPLES`},
	} {
		for _, want := range lines {
			if !strings.Contains(string(pages["man1/"+name]), "\n"+want+"\n") {
				t.Errorf("%s has no line %q", name, want)
			}
		}
	}
	for name, page := range pages {
		if !strings.HasSuffix(name, ".1") {
			continue
		}
		for line := range strings.Lines(string(page)) {
			request, _, _ := strings.Cut(strings.TrimSpace(line), " ")
			if strings.HasPrefix(line, "'") || line[0] == '.' && !strings.Contains(" .TH .SH .TP .PP .B .BR .I .nf .fi ", " "+request+" ") {
				t.Errorf("%s: not a roff request: %q", name, line)
			}
		}
	}
	if err := run([]string{filepath.Join(t.TempDir(), "missing")}); !os.IsNotExist(err) {
		t.Errorf("a directory that does not exist: %v", err)
	}
}

// TestCompletion has bash and fish complete words, and zsh parse its script.
func TestCompletion(t *testing.T) {
	dir := t.TempDir()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(run([]string{dir}), os.Symlink(self, filepath.Join(dir, "quorate"))); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	t.Setenv("HOME", dir)
	t.Chdir(t.TempDir())
	for shell, args := range map[string][]string{
		"bash": {"-c", `source "$1"; COMP_WORDS=($2); COMP_CWORD=$((${#COMP_WORDS[@]} - 1)); __start_quorate 2>/dev/null; printf '%s\n' "${COMPREPLY[@]}"`, "bash"},
		"fish": {"--no-config", "-c", `source $argv[1]; complete --do-complete $argv[2]`},
	} {
		t.Run(shell, func(t *testing.T) {
			needShell(t, shell)
			for typed, want := range map[string]string{
				"quorate back":                        "backup",
				"quorate clus":                        "cluster",
				"quorate --maxmemory-p":               "--maxmemory-policy",
				"quorate redis.conf --app":            "--appenddirname --appendfilename --appendfsync --appendonly",
				"quorate cluster reb":                 "rebalance",
				"quorate cluster move --r":            "--rate --resume",
				"quorate restore --fl":                "--flush",
				"quorate help veri":                   "verify",
				"quorate manager database delete --b": "--backup",
				"quorate manager status cop":          "copies",
				"quorate cli --sc":                    "--scan",
			} {
				out, err := exec.Command(shell, append(args, filepath.Join(dir, completionFiles[shell]), typed)...).CombinedOutput()
				var words []string
				for line := range strings.Lines(string(out)) {
					if word, _, _ := strings.Cut(strings.Join(strings.Fields(line), " "), " "); !strings.HasSuffix(word, ".") {
						words = append(words, word) // without its description, or fish's trick to suppress a space
					}
				}
				slices.Sort(words)
				if got := strings.Join(words, " "); err != nil || got != want {
					t.Errorf("%s: %q, want %q: %v", typed, out, want, err)
				}
			}
		})
	}
	t.Run("zsh", func(t *testing.T) {
		needShell(t, "zsh")
		if out, err := exec.Command("zsh", "-n", filepath.Join(dir, "_quorate")).CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	})
}

// needShell skips the test if the shell is not installed.
func needShell(t *testing.T, shell string) {
	if _, err := exec.LookPath(shell); err != nil {
		t.Skip(shell + " is not installed")
	}
}
