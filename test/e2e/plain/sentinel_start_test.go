package plain

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestSentinelFirstReply checks that a Sentinel knows every master of its configuration file by
// the time it sends its first reply.
func TestSentinelFirstReply(t *testing.T) {
	t.Parallel()
	free, err := harness.FreePorts(2, 0)
	e2e.Must(t, err)
	master := strconv.Itoa(free[0])
	e2e.StartIn(t, t.TempDir(), []string{"--port", master})
	dir := t.TempDir()
	conf := fmt.Sprintf("port %d\nsentinel monitor m 127.0.0.1 %s 1\n", free[1], master)
	e2e.Must(t, os.WriteFile(filepath.Join(dir, "sentinel.conf"), []byte(conf), 0o600))
	e2e.StartIn(t, dir, []string{"./sentinel.conf", "--sentinel"})
	for deadline := time.Now().Add(e2e.Timeout); time.Now().Before(deadline); time.Sleep(100 * time.Microsecond) {
		r, _ := e2e.Ask(harness.Addr(free[1]), "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "m")
		if len(r.Raw) == 0 {
			continue // not listening yet
		}
		if len(r.Elems) != 2 || string(r.Elems[1].Str) != master {
			t.Errorf("first reply: %q", r.Raw)
		}
		return
	}
	t.Fatal("the Sentinel never replied")
}
