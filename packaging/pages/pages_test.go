package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestManual: the page has what templates take from the program's tables, and no line that roff would take for a request of its own.
func TestManual(t *testing.T) {
	pages, err := render()
	if err != nil {
		t.Fatal(err)
	}
	page := string(pages["quorate.1"])
	for _, want := range []string{`.SS quorate cluster rebalance`, `.B \-\-weight \fInode=n\fP`, `.B maxmemory\-policy noeviction`, `.B quorate\-initial\-nodes ""`} {
		if !strings.Contains(page, "\n"+want+"\n") {
			t.Errorf("the page has no line %q", want)
		}
	}
	for line := range strings.Lines(page) {
		request, _, _ := strings.Cut(strings.TrimSpace(line), " ")
		if strings.HasPrefix(line, "'") || line[0] == '.' && !strings.Contains(" .TH .SH .SS .TP .PP .B .BR .I .nf .fi ", " "+request+" ") {
			t.Errorf("no request of roff: %q", line)
		}
	}
}

// TestCompletion has bash complete words, and zsh read its file.
func TestCompletion(t *testing.T) {
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("bash is not installed")
	}
	dir := t.TempDir()
	if err := run([]string{dir}); err != nil {
		t.Fatal(err)
	}
	for typed, want := range map[string]string{
		"quorate back":             "backup",
		"quorate clus":             "cluster",
		"quorate --maxmemory-p":    "--maxmemory-policy",
		"quorate redis.conf --app": "--appendfsync --appendonly",
		"quorate cluster reb":      "rebalance",
		"quorate cluster move --r": "--rate --resume",
		"quorate restore --fl":     "--flush",
		"quorate help ver":         "verify",
	} {
		script := `source "$1"; COMP_WORDS=($2); COMP_CWORD=$((${#COMP_WORDS[@]} - 1)); _quorate; echo "${COMPREPLY[*]}"`
		out, err := exec.Command("bash", "-c", script, "bash", filepath.Join(dir, "quorate.bash"), typed).CombinedOutput()
		if got := strings.TrimSpace(string(out)); err != nil || !strings.HasPrefix(got, want) {
			t.Errorf("%s: %q, want %q: %v", typed, got, want, err)
		}
	}
	zsh, err := exec.LookPath("zsh")
	if err != nil {
		return // its file is read where it is installed
	}
	if out, err := exec.Command(zsh, "-n", filepath.Join(dir, "_quorate")).CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
	if err := run([]string{filepath.Join(dir, "missing")}); !os.IsNotExist(err) {
		t.Errorf("a directory that isn't there: %v", err)
	}
}
