package servers

import (
	"os/exec"
	"testing"
)

// TestRunsRightAfterStart covers the moment in which a new process has no command line yet.
func TestRunsRightAfterStart(t *testing.T) {
	for i := range 300 {
		c := exec.Command("sleep", "617")
		if err := c.Start(); err != nil {
			t.Fatal(err)
		}
		found, other := runs(c.Process.Pid, "617"), runs(c.Process.Pid, "redis.conf")
		if err := c.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		_ = c.Wait() // It reports the signal.
		if !found || other {
			t.Fatalf("start %d: found by its own argument: %v; by another: %v", i, found, other)
		}
	}
}
