package operations

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// A changesRun is a running "quorate changes".
type changesRun struct {
	*exec.Cmd
	t      *testing.T
	pipe   *os.File
	lines  *bufio.Reader
	errors e2e.Output
}

// startChanges follows the capture "feed", and waits for its first entry.
func startChanges(t *testing.T, addr string) *changesRun {
	binary, err := harness.Binary()
	e2e.Must(t, err)
	r, w, err := os.Pipe()
	e2e.Must(t, err)
	defer w.Close()
	c := &changesRun{Cmd: exec.CommandContext(t.Context(), binary, "changes", "feed", "--server", addr), t: t, pipe: r, lines: bufio.NewReader(r)}
	c.Stdout, c.Stderr = w, &c.errors
	e2e.Must(t, c.Start())
	t.Cleanup(func() {
		_ = c.Wait()
		r.Close()
	})
	c.expectLine(`"event":"created"`)
	return c
}

func (c *changesRun) expectLine(want string) {
	c.t.Helper()
	e2e.Must(c.t, c.pipe.SetReadDeadline(time.Now().Add(e2e.Timeout)))
	if line, err := c.lines.ReadString('\n'); err != nil || !strings.Contains(line, want) {
		c.t.Fatalf("got %q, %v, want %s\n%s", line, err, want, &c.errors)
	}
}

func (c *changesRun) expectExit(status int, message string) {
	c.t.Helper()
	defer time.AfterFunc(e2e.Timeout, func() { _ = c.Process.Kill() }).Stop()
	_ = c.Wait()
	if got := c.errors.String(); c.ProcessState.ExitCode() != status || !strings.Contains(got, message) || message == "" && got != "" {
		c.t.Errorf("got %v and %q, want status %d and %q", c.ProcessState, got, status, message)
	}
}

// TestChangesToolFollows expects each write once, through a migration, a failover and a restart.
func TestChangesToolFollows(t *testing.T) {
	t.Parallel()
	// The tool gets the address of node, which fails after the migration.
	check := func(t *testing.T, c *harness.Cluster, node int, migration ...string) {
		other := c.Addr((node + 1) % c.Len())
		e2e.AwaitText(t, other, "CHANGES", "CREATE", "feed")
		tool := startChanges(t, c.Addr(node))
		write := func(key string) {
			e2e.Eventually(t, "the write succeeds", func() error {
				if r := e2e.OnCluster(t, other, "SETNX", key, "1"); r.IsError() {
					return fmt.Errorf("%s", r.Str)
				}
				return nil
			})
			tool.expectLine(`"key":"` + key + `"`)
		}
		write("first")
		e2e.MustRun(t, append(migration, "--server", other))
		write("migrated")
		e2e.Must(t, c.Kill(node))
		write("failed over")
		for i := range c.Len() {
			if i != node {
				e2e.Must(t, c.Kill(i))
			}
		}
		for i := range c.Len() {
			e2e.Must(t, c.Restart(i))
		}
		write("restarted")
		e2e.AwaitText(t, other, "CHANGES", "DROP", "feed")
		tool.expectExit(1, "the capture was dropped")
	}
	t.Run("plain", func(t *testing.T) {
		t.Parallel()
		c := e2e.StartPlainNodes(t)
		check(t, c, e2e.LeaderOf(t, c), "cluster", "shards", "2")
	})
	t.Run("cluster", func(t *testing.T) {
		t.Parallel()
		c := e2e.StartCluster(t)
		e2e.Must(t, c.WaitSettled(t.Context()))
		target := 0
		for _, shard := range e2e.Shards(t, c) {
			if shard.Holds("feed") {
				target = (shard.Node + 1) % c.Len()
			}
		}
		check(t, c, target, "cluster", "move", fmt.Sprint(hashslot.Of([]byte("feed"))), "--to", c.Addr(target))
	})
}

func TestChangesToolOutput(t *testing.T) {
	t.Parallel()
	addr := e2e.StartStandalone(t).Addr(0)
	args := func(line string) []string {
		return strings.Fields("changes --until-head --server " + addr + " " + line)
	}
	e2e.AwaitText(t, addr, "CHANGES", "CREATE", "feed", "VALUES", "100")
	idle, busy, interrupted := startChanges(t, addr), startChanges(t, addr), startChanges(t, addr)
	idle.pipe.Close()
	idle.expectExit(0, "")
	e2e.Must(t, interrupted.Process.Signal(os.Interrupt))
	interrupted.expectExit(0, "")
	busy.pipe.Close()

	head := e2e.Text(t, addr, "CHANGES", "HEAD", "feed")
	e2e.Text(t, addr, "MSET", "\xff", "<é\n\x00", "", "\xfe")
	e2e.Text(t, addr, "HSET", "h", "a", "b")
	busy.expectExit(0, "")
	const want = `{"op":"put","key_base64":"/w==","event":"set","type":"string","expires":0,"left":1,"form":"raw","value":"<é\n\u0000"}
{"op":"put","key":"","event":"set","type":"string","expires":0,"left":0,"form":"raw","value_base64":"/g=="}
{"op":"put","key":"h","event":"hset","type":"hash","expires":0,"left":0,"form":"json","value":{"a":"b"}}
`
	got := e2e.MustRun(t, args("feed --after "+head))
	if regexp.MustCompile(`"id":"\d+-\d+",`).ReplaceAllString(got, "") != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	e2e.MustRun(t, args("feed --after 99999999999999-7"), `"op":"reset"`, `"key":"h"`)
	e2e.Text(t, addr, "XTRIM", "feed", "MAXLEN", "0")
	e2e.MustRun(t, args("feed"), `"event":"trimmed"`)

	e2e.MustFail(t, "no such capture", args("h")...)
	e2e.MustFail(t, "no such capture", args("feed --db 1")...)
	e2e.MustFail(t, "invalid --after", args("feed --after yesterday")...)
	e2e.Text(t, addr, "ACL", "SETUSER", "u", "on", ">p", "%R~feed", "+xread", "+xlen", "+changes|list", "+changes|head")
	e2e.MustFail(t, "required permissions", args("feed --user u -a p")...)
	e2e.Text(t, addr, "ACL", "SETUSER", "u", "%R~*")
	e2e.MustRun(t, args("feed --user u -a p"), `"event":"trimmed"`)
}
