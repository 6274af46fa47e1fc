package harness

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/panics"
)

// TestStopReportsPanics checks which log lines make Stop and Kill fail.
func TestStopReportsPanics(t *testing.T) {
	for line, fails := range map[string]bool{
		"[INFO] ready": false,
		"panic: runtime error: index out of range":                        true,
		"[ERROR] " + panics.Message + `: panic="nil map"`:                 true,
		"[ERROR] a command panicked: rebuilding the shard":                true,
		"[ERROR] " + panics.Message + ": " + panics.Provoked("x").Error(): false,
	} {
		p := NewProcess("node", filepath.Join(t.TempDir(), "node"), "unused")
		if err := p.Note("first\n" + line + "\n"); err != nil {
			t.Fatal(err)
		}
		if stop, kill := p.Stop(time.Second), p.Kill(); (stop != nil) != fails || (kill != nil) != fails {
			t.Errorf("%s: Stop returned %v and Kill %v", line, stop, kill)
		}
	}
}
