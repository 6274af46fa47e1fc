package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
)

// CheckPaused returns nil if every thread of a process has stopped. Sending SIGSTOP does not wait
// for that.
func CheckPaused(pid int) error {
	tasks, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	if err != nil || len(tasks) == 0 {
		return fmt.Errorf("no threads of process %d: %v", pid, err)
	}
	for _, task := range tasks {
		stat, err := os.ReadFile(task)
		if err != nil {
			return err
		}
		// The state follows the name, which ends at the last ')' (man 5 proc).
		if at := bytes.LastIndexByte(stat, ')'); at < 0 || !bytes.HasPrefix(stat[at:], []byte(") T")) {
			return fmt.Errorf("not stopped yet: %.60s", stat)
		}
	}
	return nil
}
