// Package jobstest lets a test binary act as a job and as its supervisor.
package jobstest

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/jobs"
	"github.com/quorate/quorate/test/poll"
)

// Main is called from TestMain. Depending on the arguments, the test binary acts as a supervisor
// ("manager job DIR"), runs a shell script ("script TEXT"), or runs the tests.
func Main(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "script" {
		fail(syscall.Exec("/bin/sh", []string{"sh", "-c", os.Args[2]}, os.Environ()))
	}
	if len(os.Args) == 4 && os.Args[1] == "manager" && os.Args[2] == jobs.Word {
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
		defer stop()
		if err := jobs.Supervise(ctx, os.Args[3]); err != nil {
			fail(err)
		}
		return
	}
	os.Exit(m.Run())
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

// Read waits until a file ends with a newline, and returns its trimmed content.
func Read(t testing.TB, path string) string {
	t.Helper()
	var result string
	poll.NoError(t, time.Minute, "the file is written", func() error {
		if b, err := os.ReadFile(path); err == nil && strings.HasSuffix(string(b), "\n") {
			result = strings.TrimSpace(string(b))
			return nil
		}
		return fmt.Errorf("%s is missing or incomplete", path)
	})
	return result
}
