package servers

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"time"
)

// runs reports whether a process is alive and has config in its command line, which guards against
// PID reuse.
func runs(pid int, config string) bool {
	for began := time.Now(); time.Since(began) < emptyTimeout; time.Sleep(time.Millisecond) {
		b, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		// The command line is empty during exec, so retry, unless the process is a zombie, which
		// also has no executable.
		if err != nil || len(b) > 0 || runsWhat(pid, "") == "" {
			return bytes.Contains(b, []byte(config))
		}
	}
	return false
}

// runsWhat returns the path of a process's executable, or known if /proc does not report it.
func runsWhat(pid int, known string) string {
	path, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	if err != nil {
		return known
	}
	return strings.TrimSuffix(path, " (deleted)")
}
