package servers

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/test/poll"
)

// TestStopWaitsForFinalSave checks that a server is killed only after its file has stopped growing.
func TestStopWaitsForFinalSave(t *testing.T) {
	server := exec.CommandContext(t.Context(), "sleep", "60")
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	poll.True(t, time.Minute, "the process runs", func() bool { return runs(server.Process.Pid, "sleep") })
	synctest.Test(t, func(t *testing.T) {
		p := &process{dir: t.TempDir(), pid: server.Process.Pid, quit: make(chan struct{}), ended: make(chan struct{})}
		stopped := make(chan error)
		go func() { stopped <- p.stop(t.Context(), syscall.SIGCONT) }()
		for size := range 30 {
			if err := os.WriteFile(filepath.Join(p.dir, "temp-1.rdb"), make([]byte, size), 0o600); err != nil {
				t.Error(err)
			}
			retry.Sleep(t.Context(), 61*time.Second) // Never at the moment of a check.
		}
		if !runs(p.pid, "sleep") {
			t.Error("the server was killed while it saved")
		}
		retry.Sleep(t.Context(), 3*stopTimeout)
		if err := server.Wait(); err == nil {
			t.Error("the server was not killed when it hung")
		}
		close(p.ended)
		if err := <-stopped; err != nil {
			t.Error(err)
		}
	})
}
