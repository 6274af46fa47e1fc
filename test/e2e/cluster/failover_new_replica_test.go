package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestFailoverOfNewReplica requests a failover while the replica is still syncing. The request is
// refused until the replica is a voter, and OK guarantees that the failover happens.
func TestFailoverOfNewReplica(t *testing.T) {
	t.Parallel()
	ports, err := harness.FreePorts(3, 0)
	e2e.Must(t, err)
	primary, replica, sentinel := strconv.Itoa(ports[0]), strconv.Itoa(ports[1]), harness.Addr(ports[2])
	e2e.StartIn(t, t.TempDir(), []string{"--port", primary, "--quorate-metrics-port", "0"})
	e2e.Eventually(t, "the primary answers", func() error { return e2e.ErrorOf(e2e.Ask("127.0.0.1:"+primary, "PING")) })
	dir := t.TempDir()
	file := filepath.Join(dir, "sentinel.conf")
	e2e.Must(t, os.WriteFile(file, []byte("port "+strconv.Itoa(ports[2])+"\ndir "+dir+"\nsentinel monitor main 127.0.0.1 "+primary+" 1\n"), 0o600))
	e2e.StartIn(t, dir, []string{file, "--sentinel"})
	e2e.StartIn(t, t.TempDir(), []string{"--port", replica, "--quorate-metrics-port", "0", "--replicaof", "127.0.0.1 " + primary})
	e2e.Eventually(t, "the failover begins", func() error {
		_, err := e2e.Ask(sentinel, "SENTINEL", "FAILOVER", "main")
		if err != nil && !strings.Contains(err.Error(), "NOGOODSLAVE") && !strings.Contains(err.Error(), "No such master") {
			t.Log(err)
		}
		return err
	})
	e2e.Eventually(t, "the replica is the master", func() error {
		r, err := e2e.Ask(sentinel, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "main")
		if err == nil && (len(r.Strings()) != 2 || r.Strings()[1] != replica) {
			err = errors.New(string(r.Raw))
		}
		return err
	})
	e2e.Eventually(t, "the former primary is a replica",
		e2e.ReplicationFieldIs("127.0.0.1:"+primary, "role", e2e.Contains("slave")))
}
