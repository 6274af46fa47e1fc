package servers

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"time"
)

// runs reports whether a process runs that was started with a configuration file: process IDs are used again.
func runs(pid int, config string) bool {
	for began := time.Now(); time.Since(began) < emptyFor; time.Sleep(time.Millisecond) {
		b, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		// The command line is empty while a program is being loaded. A zombie has no program either.
		if err != nil || len(b) > 0 || runsWhat(pid, "") == "" {
			return bytes.Contains(b, []byte(config))
		}
	}
	return false
}

// runsWhat returns the program of a process; known is what it would be if the system didn't say.
func runsWhat(pid int, known string) string {
	path, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	if err != nil {
		return known
	}
	return strings.TrimSuffix(path, " (deleted)")
}
