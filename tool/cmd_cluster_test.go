package tool

import (
	"io"
	"path/filepath"
	"strings"
	"testing"
)

func TestMoveTakesOneAction(t *testing.T) {
	args := []string{"cluster", "move", "--pause", "a", "--cancel", "b", "-s", filepath.Join(t.TempDir(), "none")}
	if err := execute(t.Context(), args, io.Discard, io.Discard); err == nil || !strings.Contains(err.Error(), "only one of") {
		t.Errorf("got %v", err)
	}
}
