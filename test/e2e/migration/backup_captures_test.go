package migration

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/tool/backup"
)

func wordsf(format string, args ...any) []string { return strings.Fields(fmt.Sprintf(format, args...)) }

// expectCaptures checks the database, name, prefixes, VALUES, KEEP and length of all captures.
func expectCaptures(t *testing.T, addr string, want ...string) {
	t.Helper()
	session, err := backup.Access{Timeout: e2e.Timeout}.Open(t.Context(), addr, 0)
	e2e.Must(t, err)
	defer session.Close()
	list, err := session.Do(t.Context(), "CHANGES", "LIST")
	e2e.Must(t, err)
	var got []string
	for _, c := range list.Elems {
		var prefixes []string
		for _, prefix := range c.Field("prefixes").Elems {
			prefixes = append(prefixes, string(prefix.Text))
		}
		got = append(got, fmt.Sprintf("%d %s %s %d %d %d", c.Field("db").Int, c.Field("name").Text, prefixes,
			c.Field("values").Int, c.Field("keep").Int, c.Field("length").Int))
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("got the captures %q, want %q", got, want)
	}
}

func TestBackupCaptures(t *testing.T) {
	t.Parallel()
	const feed, other = "0 feed [k \xff] 10 8192 ", "2 \xfe [] 0 1073741824 "
	source, dir := e2e.StartStandalone(t).Addr(0), t.TempDir()
	e2e.AwaitText(t, source, wordsf("CHANGES CREATE feed PREFIX k PREFIX \xff VALUES 10 KEEP 8kb")...)
	conn := e2e.Dial(t, source, e2e.ReplyTimeout)
	for _, line := range []string{"SET k 1", "SELECT 2", "CHANGES CREATE \xfe KEEP 1gb"} {
		e2e.Do(t, conn, strings.Fields(line)...)
	}
	for _, name := range []string{"tree", "one.rdb"} {
		e2e.MustRun(t, wordsf("backup --from %s --to %s/%s", source, dir, name), "keys: 1,")
		e2e.MustRun(t, wordsf("verify --against %s --from %s/%s", source, dir, name), "captures: 2", "extra: 0")
	}
	restore := func(addr, options string) []string {
		return wordsf("restore --verify --from %s/tree --to %s %s", dir, addr, options)
	}

	t.Run("existing captures", func(t *testing.T) {
		addr := e2e.StartStandalone(t).Addr(0)
		e2e.MustRun(t, restore(addr, ""), "captures: 2", "extra: 0")
		expectCaptures(t, addr, feed+"1", other+"1")
		e2e.MustRun(t, restore(addr, "--flush "+commandsOnly(t, addr)), "captures: 2", "extra: 0")
		expectCaptures(t, addr, feed+"1", other+"2")
		for _, name := range []string{"feed", "k"} {
			e2e.Text(t, addr, "CHANGES", "DROP", "feed")
			e2e.Text(t, addr, "DEL", "k")
			e2e.AwaitText(t, addr, "CHANGES", "CREATE", name)
			e2e.MustFail(t, "nothing was changed", restore(addr, "")...)
			e2e.MustRun(t, restore(addr, "--replace"))
			expectCaptures(t, addr, feed+"1", other+"2")
		}
		e2e.Text(t, addr, "CHANGES", "DROP", "feed")
		e2e.Text(t, addr, "SET", "feed", "1")
		e2e.MustFail(t, "nothing was changed: the server has a key with the name", restore(addr, "--replace")...)
	})
	t.Run("limited server", func(t *testing.T) {
		addr := e2e.StartStandalone(t, "--maxmemory", "200000000").Addr(0)
		e2e.Text(t, addr, wordsf("ACL SETUSER u on >p ~* +@all -@admin")...)
		e2e.MustFail(t, "nothing was changed", restore(addr, "--user u -a p")...)
		e2e.MustRun(t, restore(addr, "--user u -a p --no-captures"))
		expectCaptures(t, addr)
		e2e.Text(t, addr, wordsf("ACL SETUSER u +changes|create")...)
		e2e.MustRun(t, restore(addr, "--user u -a p --replace"))
		expectCaptures(t, addr, feed+"1", "2 \xfe [] 0 50000000 1")
		e2e.MustRun(t, restore(addr, "--replace"))
		expectCaptures(t, addr, feed+"2", "2 \xfe [] 0 50000000 1")
	})
	t.Run("user without CHANGES", func(t *testing.T) {
		e2e.Text(t, source, wordsf("ACL SETUSER u on >p +sync +replconf +info +cluster|slots")...)
		var warnings e2e.Output
		access := backup.Access{Addr: source, User: "u", Password: "p", Timeout: e2e.Timeout}
		_, err := backup.Take(t.Context(), backup.TakeOptions{From: access, To: dir + "/without", Progress: &warnings})
		e2e.Must(t, err)
		e2e.Must(t, warnings.Has("the backup omits them"))
	})
	t.Run("redis", func(t *testing.T) {
		e2e.MustRun(t, restore(e2e.StartRedis(t), ""), "all data is there: yes")
		_, err := e2e.RunTool("", e2e.Tool(t, "redis-check-rdb"), dir+"/tree/group-1.rdb")
		e2e.Must(t, err)
	})
	t.Run("level 6", func(t *testing.T) {
		addr := e2e.StartStandalone(t, "--quorate-feature-level", "6").Addr(0)
		e2e.MustRun(t, restore(addr, ""), "all data is there: yes")
		expectCaptures(t, addr)
	})
	t.Run("cluster and log archive", func(t *testing.T) {
		archive := t.TempDir()
		c := e2e.StartCluster(t, "--quorate-archive", archive)
		e2e.Must(t, c.WaitSettled(t.Context()))
		addr := c.Addr(0)
		e2e.MustFail(t, "only database 0", restore(addr, "")...)
		e2e.MustRun(t, restore(addr, "--db 0"), "captures: 1", "extra: 0")
		expectCaptures(t, addr, feed+"1")
		for _, shard := range e2e.Shards(t, c) {
			e2e.OnCluster(t, addr, "SET", shard.Key("k", 0), "\x00\x1b")
		}
		e2e.AwaitText(t, addr, "CHANGES", "HEAD", "feed")
		written := time.Now().UnixMilli()
		e2e.MustRun(t, wordsf("backup --from %s --to %s/cluster", addr, dir))
		poll.True(t, e2e.Timeout, "the writes are archived", func() bool {
			e2e.OnCluster(t, addr, "SET", "k", "2") // An idle archive advances slowly.
			return e2e.InfoNumber(t, addr, "persistence", "quorate_archive_restorable_until") > written
		})
		for _, from := range []string{dir + "/cluster", archive} {
			target := e2e.StartStandalone(t).Addr(0)
			e2e.MustRun(t, wordsf("restore --verify --from %s --to %s", from, target), "restored 4 of 4", "extra: 0")
			expectCaptures(t, target, feed+"1")
		}
		e2e.Must(t, c.Kill(0))
		dump := e2e.MustRun(t, wordsf("log dump --dir %s", c.Node(0).Dir()), "#captures", "#deliver")
		if strings.ContainsFunc(dump, func(r rune) bool { return r != '\n' && r < ' ' || r > '~' }) {
			t.Errorf("the dump contains binary data: %q", dump)
		}
		e2e.MustRun(t, wordsf("log export --dir %s --out %s/export", c.Node(0).Dir(), dir))
	})
}

// TestExportOmitsCaptures checks that neither the files nor the key count of "log export" include
// a capture's stream or a lease.
func TestExportOmitsCaptures(t *testing.T) {
	t.Parallel()
	c, dir := e2e.StartStandalone(t), t.TempDir()
	for _, line := range []string{"CHANGES CREATE feed", "XGROUP CREATE feed g 0", "LEASE ACQUIRE l me 60000", "SET k 1", "XREADGROUP GROUP g c STREAMS feed >"} {
		e2e.AwaitText(t, c.Addr(0), strings.Fields(line)...)
	}
	e2e.Must(t, c.Kill(0))
	e2e.MustRun(t, wordsf("log export --dir %s --out %s", c.Node(0).Dir(), filepath.Join(dir, "appendonlydir")), ": 1 key,")
	addr := e2e.StartRedis(t, "--dir", dir, "--appendonly", "yes")
	if info := e2e.AwaitText(t, addr, "GET", "k") + e2e.Text(t, addr, "INFO", "keyspace"); !strings.Contains(info, "keys=1,") {
		t.Errorf("Redis has loaded %s", info)
	}
}
