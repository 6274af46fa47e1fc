package jobs

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// TestTempDir: a job can write temporary files although the manager cannot, and they end with it.
func TestTempDir(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "job")
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("TMPDIR", filepath.Join(dir, "unusable"))
	if err := Start(dir, program, Spec{Program: "/bin/sh", Args: []string{"-c", "mktemp"}}); err != nil {
		t.Fatal(err)
	}
	var outcome *Outcome
	for began := time.Now(); outcome == nil; time.Sleep(5 * time.Millisecond) {
		if outcome = Look(dir).Outcome; time.Since(began) > time.Minute {
			t.Fatal("the job does not end")
		}
	}
	temp := filepath.Join(dir, "tmp")
	if outcome.Problem != "" || filepath.Dir(outcome.Output) != temp {
		t.Errorf("outcome %+v, want a file in %s", outcome, temp)
	}
	if _, err := os.Stat(temp); !os.IsNotExist(err) {
		t.Errorf("%s outlives the job: %v", temp, err)
	}
}
