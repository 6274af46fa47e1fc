package backups

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/manager/backups/plan"
)

// TestLooker: a question is a command that gets the place in a file, and nothing of that is left. Its last line is why a place can't be had.
func TestLooker(t *testing.T) {
	dir := t.TempDir()
	program := filepath.Join(dir, "program")
	const script = `#!/bin/sh
case "$*" in
*--json) echo "$*"; head -n 1 "${3#@}"; echo "$HOME" ;;
*) echo "trying again" >&2; echo "quorate backup: s3://b/x: access is denied" >&2; exit 1 ;;
esac
`
	if err := os.WriteFile(program, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	l := &Looker{Dir: dir, Program: program}
	to := &plan.Location{Type: "s3", Bucket: "b", Subdir: "x", AccessKey: "key", SecretKey: "hush"}
	text, err := l.Look(t.Context(), &Question{Location: to})
	lines := strings.Split(text, "\n")
	if err != nil || len(lines) != 4 || !strings.HasPrefix(lines[0], "verify --from @"+dir) || lines[1] != "s3://key:hush@b/x" || !strings.HasPrefix(lines[2], dir) {
		t.Errorf("%q, %v", lines, err)
	}
	if _, err := l.Look(t.Context(), &Question{Location: to, Test: true}); err == nil || err.Error() != "s3://b/x: access is denied" {
		t.Errorf("%v", err)
	}
	if left, err := os.ReadDir(filepath.Join(dir, "places")); err != nil || len(left) > 0 {
		t.Errorf("%v, %v", left, err)
	}
}
