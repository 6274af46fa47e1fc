package plain

import (
	"errors"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestReplacePlainNode follows "Replace a dead machine" in docs/repair.md for a plain server as
// docs/install.md sets it up. Its masterauth is not a client password, and it is a region, so a
// node cannot join it with REPLICAOF.
func TestReplacePlainNode(t *testing.T) {
	t.Parallel()
	binary, err := harness.Binary()
	e2e.Must(t, err)
	const password = "for-clients"
	login := []string{"AUTH", password}
	addrs, nodes := make([]string, 4), make([]*harness.Process, 4)
	for i := range nodes {
		addrs[i], nodes[i] = e2e.NewNode(t)
	}
	for _, p := range nodes {
		p.SetArgs(append([]string{"--requirepass", password, "--masterauth", "for-nodes",
			"--quorate-region", "eu", "--quorate-region-secret", "16-characters-or-more",
			"--quorate-initial-nodes"}, addrs[:3]...)...)
	}
	for _, p := range nodes[:3] {
		e2e.Must(t, p.Start())
	}
	operate := func(args ...string) (string, error) {
		return e2e.RunTool("", binary, append(append([]string{"cluster"}, args...), "--server", addrs[0], "-a", password)...)
	}
	complete := func() error {
		out, err := operate("status")
		if err == nil && !strings.Contains(out, "can survive the loss of any one node") {
			err = errors.New(out)
		}
		return err
	}
	e2e.Eventually(t, "the server is complete", complete)
	e2e.AwaitConn(t, addrs[0], login, "SET", "before", "1").Close()

	e2e.Must(t, nodes[1].Kill())
	e2e.Must(t, nodes[3].Start())
	e2e.AwaitConn(t, addrs[3], login).Close()
	if out, err := operate("replace", addrs[1], addrs[3]); err != nil || !strings.Contains(out, "has replaced") {
		t.Fatalf("%v\n%s", err, out)
	}
	e2e.Eventually(t, "the server is complete again", complete)
	conn := e2e.AwaitConn(t, addrs[3], login, "SET", "after", "1")
	defer conn.Close()
	if got := e2e.Do(t, conn, "GET", "before"); string(got.Str) != "1" {
		t.Errorf("the new node returns %q", got.Raw)
	}
}
