package plain

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/wire"
)

// TestStartFromOldCopyIsReported reverts a replica's directory, as a snapshot of a virtual machine does.
func TestStartFromOldCopyIsReported(t *testing.T) {
	t.Parallel()
	const warning = "has lost entries that it had acknowledged"
	c := startAsSentinels(t)
	primary := masterAt(t, c, 0)
	replica, saved := (primary+1)%3, t.TempDir()
	restart := func(meanwhile func(dir string) error) {
		e2e.Must(t, errors.Join(c.Terminate(replica), meanwhile(c.Node(replica).Dir()), c.Restart(replica)))
		e2e.Must(t, c.WaitReady(t.Context()))
	}
	reported := func() bool { return strings.Contains(c.LogTails(1000), warning) }
	restart(func(dir string) error { return os.CopyFS(saved, os.DirFS(dir)) })
	conn, err := wire.Dial(t.Context(), c.Addr(primary), e2e.Timeout)
	e2e.Must(t, err)
	defer conn.Close()
	e2e.Must(t, e2e.ErrorOf(conn.Do("SET", "k", "new")))
	e2e.Must(t, e2e.ErrorOf(conn.Do("WAIT", "2", "0")))
	if reported() {
		t.Fatal("an ordinary restart is reported")
	}
	restart(func(dir string) error { return errors.Join(os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(saved))) })
	e2e.Eventually(t, "the primary warns", func() error {
		if !reported() {
			return errors.New("no warning yet")
		}
		return nil
	})
}
