package migration

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
	"github.com/quorate/quorate/tool/backup"
)

// These are the indexes of startWithIndexes, as expectIndexes formats them.
const (
	bikesIndex = "0 bikes [PREFIX 1 k SCHEMA t TAG n NUMERIC] [current]"
	otherIndex = "2 \xfe [SCHEMA \xff TEXT] []"
)

// mustSucceed sends commands on one connection.
func mustSucceed(t *testing.T, addr string, lines ...string) {
	t.Helper()
	e2e.AwaitText(t, addr, "FT._LIST")
	conn := e2e.Dial(t, addr, e2e.ReplyTimeout)
	for _, line := range lines {
		if r := e2e.Do(t, conn, strings.Fields(line)...); r.Kind == '-' {
			t.Fatalf("%s: %s", line, r.Str)
		}
	}
}

func startWithIndexes(t *testing.T) (addr, dir string) {
	c := e2e.StartStandalone(t)
	mustSucceed(t, c.Addr(0), "FT.CREATE bikes PREFIX 1 k SCHEMA t TAG", "FT.ALTER bikes SCHEMA ADD n NUMERIC",
		"FT.SYNUPDATE bikes g bike cycle", "FT.SYNUPDATE bikes h cycle",
		"FT.ALIASADD current bikes", "HSET k t road n 1", "SELECT 2", "FT.CREATE \xfe SCHEMA \xff TEXT")
	return c.Addr(0), c.Node(0).Dir()
}

// expectIndexes checks all definitions, and queries bikesIndex if it is among them.
func expectIndexes(t *testing.T, addr string, want ...string) {
	t.Helper()
	mustSucceed(t, addr)
	texts := func(r wire.Reply) (all []string) {
		for _, e := range r.Elems {
			all = append(all, string(e.Str))
		}
		return all
	}
	var got []string
	for _, x := range e2e.Reply(t, addr, "FT._DEFINITIONS").Elems {
		got = append(got, fmt.Sprintf("%s %s %s %s", x.Elems[3].Str, x.Elems[1].Str, texts(x.Elems[5]), texts(x.Elems[7])))
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Fatalf("got the indexes %q, want %q", got, want)
	}
	if slices.Contains(want, bikesIndex) {
		if r := e2e.Reply(t, addr, "FT.SEARCH", "current", "@t:{road} @n:[1 1]", "NOCONTENT"); !slices.Contains(texts(r), "k") {
			t.Errorf("the query returned %q", r.Raw)
		}
		if r := e2e.Reply(t, addr, "FT.SYNDUMP", "current"); len(r.Elems) != 4 || !slices.Equal(texts(r.Elems[3]), []string{"g", "h"}) {
			t.Errorf("the synonyms are %q", r.Raw)
		}
	}
}

func TestBackupIndexes(t *testing.T) {
	t.Parallel()
	source, _ := startWithIndexes(t)
	dir := t.TempDir()
	mustSucceed(t, source, "ACL SETUSER u on >p +sync +replconf +info +cluster|slots")
	for _, name := range []string{"tree", "one.rdb"} {
		e2e.MustRun(t, wordsf("backup --user u -a p --from %s --to %s/%s", source, dir, name))
		e2e.MustRun(t, wordsf("verify --from %s/%s", dir, name), "search indexes: 2")
	}
	restore := func(addr, options string) []string {
		return wordsf("restore --verify --from %s/tree --to %s %s", dir, addr, options)
	}
	flushWarns := func(t *testing.T, o backup.RestoreOptions, want ...string) {
		t.Helper()
		var warnings e2e.Output
		o.From, o.Flush, o.DB, o.Progress, o.To.Timeout = dir+"/one.rdb", true, -1, &warnings, e2e.Timeout
		r, err := backup.Restore(t.Context(), o)
		e2e.Must(t, err)
		if !r.Atomic {
			want = append(want, "not atomic")
		}
		for _, text := range want {
			e2e.Must(t, warnings.Has(text))
		}
		if strings.Count(warnings.String(), "warning:") != len(want) {
			t.Errorf("want %d warnings in %s", len(want), &warnings)
		}
	}

	t.Run("existing indexes", func(t *testing.T) {
		addr := e2e.StartStandalone(t).Addr(0)
		for range 2 {
			mustSucceed(t, addr, "DEL k")
			e2e.MustRun(t, restore(addr, ""), "search indexes: 2")
			expectIndexes(t, addr, bikesIndex, otherIndex)
		}
		for _, conflict := range []string{"FT.CREATE bikes SCHEMA x TAG", "FT.CREATE current SCHEMA x TAG",
			"FT.ALIASADD bikes own", "FT.ALIASADD current own"} {
			mustSucceed(t, addr, "FLUSHALL", "FT.CREATE own SCHEMA x TAG", conflict)
			e2e.MustFail(t, "nothing was changed: the server has the", restore(addr, "")...)
			e2e.MustRun(t, restore(addr, "--replace"))
			expectIndexes(t, addr, bikesIndex, "0 own [SCHEMA x TAG] []", otherIndex)
		}
		mustSucceed(t, addr, "FT.ALIASADD extra bikes")
		flushWarns(t, backup.RestoreOptions{To: backup.Access{Addr: addr}}, `drops the search index "own"`, `drops the alias "extra"`)
		expectIndexes(t, addr, bikesIndex, otherIndex)
	})
	t.Run("permissions", func(t *testing.T) {
		addr := e2e.StartStandalone(t).Addr(0)
		mustSucceed(t, addr, "FT.CREATE bikes SCHEMA x TAG")
		for _, denied := range []string{"ft.create", "ft.aliasadd", "ft.dropindex", "ft._definitions"} {
			mustSucceed(t, addr, "ACL SETUSER u on >p ~* +@all -"+denied)
			e2e.MustFail(t, "nothing was changed", restore(addr, "--user u -a p --replace")...)
		}
		e2e.MustRun(t, restore(addr, "--user u -a p --no-indexes"))
		expectIndexes(t, addr, "0 bikes [SCHEMA x TAG] []")
		limited := backup.RestoreOptions{To: backup.Access{Addr: addr, User: "u", Password: "p"}, NoIndexes: true}
		flushWarns(t, limited, "they cannot be listed")
		flushWarns(t, limited)
	})
	t.Run("too few databases", func(t *testing.T) {
		e2e.MustFail(t, "nothing was changed", restore(e2e.StartStandalone(t, "--databases", "1").Addr(0), "")...)
	})
	t.Run("servers without search", func(t *testing.T) {
		for _, addr := range []string{e2e.StartStandalone(t, "--quorate-feature-level", "6").Addr(0), e2e.StartRedis(t)} {
			flushWarns(t, backup.RestoreOptions{To: backup.Access{Addr: addr}}, "search indexes are skipped")
		}
	})
	t.Run("cluster and log archive", func(t *testing.T) {
		archive := t.TempDir()
		c := e2e.StartCluster(t, "--quorate-archive", archive)
		e2e.Must(t, c.WaitSettled(t.Context()))
		addr := c.Addr(0)
		e2e.MustFail(t, "only database 0", restore(addr, "")...)
		for _, options := range []string{"--db 0", "--db 0 --flush"} {
			e2e.MustRun(t, restore(addr, options), "search indexes: 1")
			expectIndexes(t, addr, bikesIndex)
		}
		written := time.Now().UnixMilli()
		e2e.MustRun(t, wordsf("backup --from %s --to %s/cluster", addr, dir))
		e2e.MustRun(t, wordsf("backup --from %s --to %s/cluster.rdb", addr, dir))
		poll.True(t, e2e.Timeout, "the writes are archived", func() bool {
			e2e.OnCluster(t, addr, "SET", "tick", "1") // An idle archive advances slowly.
			return e2e.InfoNumber(t, addr, "persistence", "quorate_archive_restorable_until") > written
		})
		for _, from := range []string{dir + "/cluster", dir + "/cluster.rdb", archive} {
			target := e2e.StartStandalone(t).Addr(0)
			e2e.MustRun(t, wordsf("restore --from %s --to %s", from, target))
			expectIndexes(t, target, bikesIndex)
		}
	})
	t.Run("redis-cli --rdb with several shards", func(t *testing.T) {
		c := e2e.StartPlainNodes(t)
		e2e.Must(t, c.Divide(t.Context(), 3))
		e2e.MustRun(t, restore(c.Addr(0), ""))
		for _, addr := range c.Addrs() {
			e2e.Must(t, e2e.ErrorOf(e2e.RunTool("", e2e.Tool(t, "redis-cli"), "-u", "redis://"+addr, "--rdb", dir+"/cli.rdb")))
			e2e.MustRun(t, wordsf("verify --from %s/cli.rdb", dir), "search indexes: 2")
		}
	})
}

func TestStartFromFileWithIndexes(t *testing.T) {
	t.Parallel()
	source, dir := startWithIndexes(t)
	e2e.Save(t, source)
	file, err := os.ReadFile(filepath.Join(dir, "dump.rdb"))
	e2e.Must(t, err)

	addr, p := startFromFile(t, "dump.rdb", file, "--enable-debug-command", "yes")
	expectIndexes(t, addr, bikesIndex, otherIndex)
	e2e.Must(t, p.Kill())
	e2e.Must(t, p.Start())
	mustSucceed(t, addr, "SELECT 2", "FT.DROPINDEX \xfe", "DEBUG RELOAD")
	expectIndexes(t, addr, bikesIndex)
	expectLogged(t, p, "skipped search indexes", 0)

	addr, p = startFromFile(t, "dump.rdb", file, "--databases", "1")
	expectIndexes(t, addr, bikesIndex)
	expectLogged(t, p, "skipped search indexes", 1)
	_, p = startFromFile(t, "dump.rdb", file, "--quorate-feature-level", "6")
	expectLogged(t, p, "skipped search indexes", 1)
	addr, p = startFromFile(t, "appendonly.aof", file, "--appendonly", "yes")
	expectIndexes(t, addr, bikesIndex, otherIndex)
	expectLogged(t, p, "as of their last rewrite", 1)

	if got := e2e.AwaitText(t, e2e.StartRedis(t, "--dir", dir), "HGET", "k", "t"); got != "road" {
		t.Errorf("Redis has loaded %q", got)
	}
}
