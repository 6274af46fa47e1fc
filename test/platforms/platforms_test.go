package platforms

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestPlatforms: one platform of each kind. 32 bits, another system, processors for which some files are written anew.
func TestPlatforms(t *testing.T) {
	if err := Check("../..", "linux/riscv64", "linux/arm", "darwin/arm64"); err != nil {
		t.Error(err)
	}
}

// TestFindsFault: a number that doesn't fit 32 bits, and a file that only one system has.
func TestFindsFault(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"go.mod": "module x\n\ngo 1.27\n", "main.go": "package main\n\nvar n int = 1 << 40\n\nfunc main() { println(n, here) }\n",
		"here_linux.go": "package main\n\nconst here = 1\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := Check(dir, "linux/arm64"); err != nil {
		t.Error(err)
	}
	for platform, want := range map[string]string{"linux/arm": "overflows", "darwin/arm64": "undefined: here"} {
		if err := Check(dir, platform); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", platform, err, want)
		}
	}
}
