package travel

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/staging"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// tags are in four different shards if there are four.
var tags = []string{"{a}", "{b}", "{c}", "{d}"}

// server is a node in plain mode. Process is nil if the test did not start the node itself.
type server struct {
	*harness.Process
	addr string
}

func serverArgs(shards int, args ...string) []string {
	return append([]string{"--quorate-initial-groups", strconv.Itoa(shards), "--save", "",
		"--quorate-once-ttl", "86400"}, args...)
}

// start starts an empty server with one node.
func start(t *testing.T, shards int, args ...string) server {
	t.Helper()
	return startFrom(t, t.TempDir(), shards, args...)
}

// startFrom is like start, but first copies the files in dir to the server's directory.
func startFrom(t *testing.T, dir string, shards int, args ...string) (s server) {
	t.Helper()
	s.addr, s.Process = e2e.NewNode(t, serverArgs(shards, args...)...)
	e2e.Must(t, os.CopyFS(s.Dir(), os.DirFS(dir)))
	e2e.Must(t, s.Start())
	s.awaitShards(t, shards)
	return s
}

// startNodes starts an empty server with three nodes.
func startNodes(t *testing.T, shards int, args ...string) *harness.Cluster {
	t.Helper()
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Loopback: true,
		Args: serverArgs(shards, args...)})
	for _, addr := range c.Addrs() {
		server{addr: addr}.awaitShards(t, shards)
	}
	return c
}

// awaitShards waits until the server has so many shards and no migration. A new server in plain
// mode begins with one shard.
func (s server) awaitShards(t *testing.T, shards int) {
	t.Helper()
	if e2e.AwaitText(t, s.addr, "DBSIZE"); shards == 1 {
		return
	}
	e2e.Eventually(t, fmt.Sprint("the server has ", shards, " shards"), func() error {
		of, err := harness.Shards(t.Context(), s.addr)
		if slices.Sort(of[:]); err == nil && len(slices.Compact(of[:])) != shards {
			return e2e.ErrNotYet
		}
		return err
	})
}

// do runs commands on a new connection, and returns the last reply.
func (s server) do(t *testing.T, lines ...string) wire.Reply {
	t.Helper()
	conn := e2e.Dial(t, s.addr, e2e.Timeout)
	defer conn.Close()
	return run(t, conn, lines...)
}

// run is like do, on an existing connection.
func run(t *testing.T, conn *wire.Conn, lines ...string) (r wire.Reply) {
	t.Helper()
	for _, line := range lines {
		r = e2e.Do(t, conn, strings.Fields(line)...)
	}
	return r
}

// awaitInfo waits until INFO has all the given texts.
func (s server) awaitInfo(t *testing.T, section string, texts ...string) {
	t.Helper()
	e2e.Eventually(t, fmt.Sprint("INFO has ", texts), func() error {
		r, err := e2e.Ask(s.addr, "INFO", section)
		for _, text := range texts {
			if err == nil && !strings.Contains(string(r.Str), text) {
				return fmt.Errorf("got %s", r.Str)
			}
		}
		return err
	})
}

// backup returns the path of a new backup with the given name.
func (s server) backup(t *testing.T, name string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	e2e.MustRun(t, []string{"backup", "--from", s.addr, "--to", path})
	return path
}

func (s server) restoreArgs(from string, args ...string) []string {
	return append([]string{"restore", "--flush", "--from", from, "--to", s.addr}, args...)
}

// restore replaces the server's data, which must happen atomically.
func (s server) restore(t *testing.T, from string, args ...string) {
	t.Helper()
	e2e.MustRun(t, s.restoreArgs(from, args...), "atomic: yes")
}

// restorePoint waits until the log archive has all earlier writes, and returns its newest restore
// point in Unix milliseconds.
func (s server) restorePoint(t *testing.T) (at int64) {
	t.Helper()
	wanted := time.Now().Add(200 * time.Millisecond).UnixMilli() // Restore points are 100 ms apart.
	e2e.Eventually(t, "the archive catches up", func() error {
		for _, tag := range tags {
			s.do(t, "DEL "+tag+"missing") // The archive of an idle shard advances slowly.
		}
		if at = e2e.InfoNumber(t, s.addr, "persistence", "quorate_archive_restorable_until"); at < wanted {
			return fmt.Errorf("it ends at %d, before %d", at, wanted)
		}
		return nil
	})
	return at
}

// awaitAppendOnly waits until the append-only files have a current base file. A shutdown does not.
func (s server) awaitAppendOnly(t *testing.T) {
	t.Helper()
	s.awaitInfo(t, "persistence", "aof_enabled:1", "aof_rewrite_in_progress:0")
}

// takeFile moves a file or directory of a stopped server to a new directory, which it returns.
func (s server) takeFile(t *testing.T, name string) string {
	t.Helper()
	dir := t.TempDir()
	e2e.Must(t, os.Rename(filepath.Join(s.Dir(), name), filepath.Join(dir, name)))
	return dir
}

// nextToken uses up a fencing token of a tag's slot.
func (s server) nextToken(t *testing.T, tag string) int64 {
	t.Helper()
	token, _ := s.do(t, "LEASE ACQUIRE "+tag+"token holder 3600000").Int()
	s.do(t, "DEL "+tag+"token")
	return token
}

// advanceToken puts the fencing tokens of a tag's slot a day ahead of the clock, and returns the
// last one. Otherwise the clock alone would make tokens rise, even if a restore had lost them.
func (s server) advanceToken(t *testing.T, tag string) int64 {
	t.Helper()
	const tokensPerDay = 10_000 * 86_400
	last := s.nextToken(t, tag)
	file, err := os.ReadFile(s.backup(t, "tokens.rdb")) // It reveals the name of the hidden key.
	e2e.Must(t, err)
	e2e.Must(t, rdb.ReadForeign(bytes.NewReader(file), func(rec *rdb.Record, _ int64) error {
		if h, ok := staging.HiddenIn(rec); ok && string(h.Value) == fmt.Sprint(last) {
			h.Value = fmt.Append(nil, last+tokensPerDay)
			e2e.Reply(t, s.addr, "STAGE", "MERGE", string(h.Append(nil)))
		}
		return nil
	}))
	token := s.nextToken(t, tag)
	if token <= last+tokensPerDay {
		t.Fatalf("the token after %d is only %d", last, token)
	}
	return token
}
