package migration

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

// These are parts of RDB files: an auxiliary record of the module type ft_index0, and the end.
const (
	searchRecord = "\xf7\x81\x7e\xdf\xe2\x9d\xd7\xb1\xd0\x18\x02\x01\x00"
	rdbTrailer   = "\xff\x00\x00\x00\x00\x00\x00\x00\x00"
)

// respLines encodes each line as an array of words.
func respLines(lines ...string) (b []byte) {
	for _, line := range lines {
		b = wire.AppendCommand(b, strings.Fields(line)...)
	}
	return b
}

func awaitReplyWith(t *testing.T, addr, line, want string) {
	t.Helper()
	conn := e2e.Dial(t, addr, e2e.ReplyTimeout)
	poll.True(t, e2e.Timeout, line+" returns "+want, func() bool {
		r, err := conn.Do(strings.Fields(line)...)
		return err == nil && strings.Contains(string(r.Raw), want)
	})
}

func TestImportUnsupportedKeys(t *testing.T) {
	t.Parallel()
	const array = "\x01\x00\x00\x03\x01x"
	const file = "REDIS0014\x1c\x01a" + array + "\x1c\x01b" + array + "\x00\x01k\x03new" + rdbTrailer
	const list = `unsupported data: array: 2 ("a", "b")`
	t.Run("REPLICAOF", func(t *testing.T) {
		addr, p := e2e.StartNode(t)
		mustSucceed(t, addr, "SET k old")
		followMock(t, addr, file, nil, nil)
		awaitReplyWith(t, addr, "INFO replication", list)
		awaitReplyWith(t, addr, "GET k", "old")
		mustSucceed(t, addr, "CONFIG SET quorate-skip-unsupported yes")
		awaitReplyWith(t, addr, "GET k", "new")
		expectLogged(t, p, "skipping "+list, 1)
	})
	for name, appendOnly := range map[string]string{"dump.rdb": "no", "appendonly.aof": "yes"} {
		t.Run(name, func(t *testing.T) {
			content := append([]byte(file), respLines("ARSET c 0 x")...)
			addr, p := startFromFile(t, name, content, "--appendonly", appendOnly, "--quorate-skip-unsupported", "yes")
			awaitReplyWith(t, addr, "GET k", "new")
			expectLogged(t, p, "skipping "+list, 1)

			addr, p = e2e.NewNode(t, "--appendonly", appendOnly, "--quorate-initial-groups", "2")
			e2e.Must(t, os.MkdirAll(p.Dir(), 0o700))
			e2e.Must(t, os.WriteFile(filepath.Join(p.Dir(), name), content, 0o600))
			e2e.Must(t, p.Start())
			poll.True(t, e2e.Timeout, "the server exits", func() bool { return !p.Running() })
			expectLogged(t, p, "array: 2", 1)
			if appendOnly == "yes" {
				expectLogged(t, p, `"ARSET": 1 ("c")`, 1)
			}

			// The node is still new. It has moved an append-only file into the directory.
			e2e.Must(t, os.RemoveAll(filepath.Join(p.Dir(), "appendonlydir")))
			e2e.Must(t, os.WriteFile(filepath.Join(p.Dir(), name), []byte("REDIS0010"+rdbTrailer), 0o600))
			e2e.Must(t, p.Start())
			e2e.AwaitText(t, addr, "PING")
			awaitReplyWith(t, addr, "INFO quorate", "shards:2")
		})
	}
}

func TestImportKeepsStateOfStreams(t *testing.T) {
	t.Parallel()
	recent := strconv.FormatInt(time.Now().UnixMilli(), 10) + "-0"
	content := respLines("XADD x 1-1 f v", "XGROUP CREATE x g 1-1", "XCLAIM x g c 0 1-1 TIME 1700000000123 FORCE JUSTID",
		"XCFGSET x IDMP-DURATION 3600", "XIDMPRECORD x p expired 1-1", "XADD x "+recent+" f v", "XIDMPRECORD x p recent "+recent)
	seeded, p := startFromFile(t, "appendonly.aof", content, "--appendonly", "yes")
	awaitReplyWith(t, seeded, "XLEN x", "2")
	e2e.Save(t, seeded)
	file, err := os.ReadFile(filepath.Join(p.Dir(), "dump.rdb"))
	e2e.Must(t, err)
	replica, _ := e2e.StartNode(t)
	followMock(t, replica, string(file), nil, nil)
	awaitReplyWith(t, replica, "INFO replication", "master_link_status:up")
	mustSucceed(t, replica, "REPLICAOF NO ONE")
	sharded, p := e2e.StartNode(t, "--quorate-initial-groups", "2", "--enable-debug-command", "yes", "--save", "")
	e2e.AwaitText(t, sharded, "PING")
	awaitReplyWith(t, sharded, "INFO quorate", "shards:2")
	mustSucceed(t, sharded, "SET k v")
	e2e.Must(t, os.WriteFile(filepath.Join(p.Dir(), "dump.rdb"), file, 0o600))
	mustSucceed(t, sharded, "DEBUG RELOAD NOSAVE")
	for _, addr := range []string{seeded, replica, sharded} {
		awaitReplyWith(t, addr, "XINFO STREAM x FULL", "1700000000123")
		add := func(message string) string {
			return e2e.Text(t, addr, "XADD", "x", "IDMP", "p", message, "*", "f", "v")
		}
		if repeated, fresh := add("recent"), add("expired"); repeated != recent || fresh == "1-1" {
			t.Errorf("the recent message has the ID %s, and the expired one %s", repeated, fresh)
		}
	}
}

func TestImportCountsFailedItems(t *testing.T) {
	t.Parallel()
	follow := func(settings string, lines ...string) string {
		addr, _ := e2e.StartNode(t)
		replies := map[string][]byte{"CONFIG GET ts-*": respLines(settings)}
		followMock(t, addr, "REDIS0010"+rdbTrailer, respLines(lines...), replies)
		return addr
	}
	addr := follow("ts-compaction-policy max:1M:1h", "TS.ADD m 1 1", "TS.CREATE n", "TS.MADD n 1 1 n 1 1",
		"CF.RESERVE c 4 EXPANSION 0", "CF.INSERT c ITEMS a b c d e f g h i")
	awaitReplyWith(t, addr, "INFO replication", "quorate_follow_failed_commands:3")

	addr = follow("ts-duplicate-policy sum ts-retention-policy 7777", "TS.CREATE n LABELS a b", "TS.INCRBY i 20 TIMESTAMP 1",
		"TS.ADD own 1 20 DUPLICATE_POLICY MAX", "TS.MADD n 1 20 n 1 22 own 1 22 i 1 22")
	for line, want := range map[string]string{"TS.GET n": "42", "TS.GET i": "42", "TS.GET own": "22", "TS.INFO own": "7777"} {
		awaitReplyWith(t, addr, line, want)
	}
	awaitReplyWith(t, addr, "INFO replication", "quorate_follow_failed_commands:0")
}

// A primary omits items that its filter seems to have, so a replica's filter needs the same hash.
func TestImportUsesPrimarysHash(t *testing.T) {
	t.Parallel()
	create, probe := "BF.INSERT f CAPACITY 8 ERROR 0.2 ITEMS a b c d e f g h", "BF.MEXISTS f"
	for i := range 300 {
		probe += " " + strconv.Itoa(i)
	}
	var falsePositives []string
	for _, level := range []string{"7", "8"} {
		primary, _ := e2e.StartNode(t, "--quorate-feature-level", level)
		mustSucceed(t, primary, create)
		want := string(e2e.Reply(t, primary, strings.Fields(probe)...).Raw)
		replies := map[string][]byte{"INFO quorate": e2e.Reply(t, primary, "INFO", "quorate").Raw}
		addr, _ := e2e.StartNode(t)
		followMock(t, addr, "REDIS0010"+rdbTrailer, respLines(create), replies)
		awaitReplyWith(t, addr, probe, want)
		falsePositives = append(falsePositives, want)
	}
	if falsePositives[0] == falsePositives[1] {
		t.Error("the probe does not tell the two hashes apart")
	}
}

func TestImportIndexes(t *testing.T) {
	t.Parallel()
	source, dir := startWithIndexes(t)
	t.Run("described by commands", func(t *testing.T) {
		replies := map[string][]byte{"FT._LIST": respLines("bikes shapes")}
		for _, name := range []string{"FT.INFO", "FT.SYNDUMP", "FT.ALIASLIST"} {
			replies[name+" bikes"] = e2e.Reply(t, source, name, "bikes").Raw
		}
		stream := respLines("FT._ALTERIFNX bikes SCHEMA ADD n NUMERIC", "FT.ALTER bikes SCHEMA ADD g GEO", "HSET k1 t road")
		addr, p := e2e.StartNode(t)
		followMock(t, addr, "REDIS0010"+searchRecord+rdbTrailer, stream, replies)
		expectLogged(t, p, "skipping an unsupported search index: index=shapes", 1)
		awaitReplyWith(t, addr, "FT.SEARCH current @t:{road}", "k1")
		awaitReplyWith(t, addr, "INFO replication", "quorate_follow_failed_commands:0")
		mustSucceed(t, addr, "REPLICAOF NO ONE")
		e2e.Must(t, p.Kill())
		e2e.Must(t, p.Start())
		expectIndexes(t, addr, "0 bikes [ON HASH PREFIX 1 k SCORE 1 SCHEMA t TAG SEPARATOR , n NUMERIC g GEO] [current]")
		awaitReplyWith(t, addr, "FT.SYNDUMP bikes", string(replies["FT.SYNDUMP bikes"]))
	})
	t.Run("from a busy primary", func(t *testing.T) {
		replies := map[string][]byte{"FT._LIST": respLines("bikes"), "FT.INFO bikes": []byte("-BUSY with a script\r\n")}
		addr, _ := e2e.StartNode(t)
		followMock(t, addr, "REDIS0010"+searchRecord+rdbTrailer, nil, replies)
		awaitReplyWith(t, addr, "INFO replication", "FT.INFO failed: BUSY")
	})
	t.Run("stored in the file", func(t *testing.T) {
		e2e.Save(t, source)
		file, err := os.ReadFile(filepath.Join(dir, "dump.rdb"))
		e2e.Must(t, err)
		stream := respLines("SELECT 2", "MULTI", "FLUSHDB", "FT.CREATE new SCHEMA t TAG", "EXEC")
		addr, _ := e2e.StartNode(t)
		followMock(t, addr, string(file), stream, nil)
		awaitReplyWith(t, addr, "FT._DEFINITIONS", "new")
		expectIndexes(t, addr, bikesIndex, "2 new [SCHEMA t TAG] []")
	})
}

func TestDefinitionsInFilesAndLog(t *testing.T) {
	t.Parallel()
	source, p := e2e.StartNode(t)
	mustSucceed(t, source, "FT.CREATE kept SCHEMA t TAG", "FT.CREATE lost SCHEMA t TAG", "FT.DROPINDEX lost",
		"CHANGES CREATE feed PREFIX k", "SET k1 v")
	path := filepath.Join(t.TempDir(), "one.rdb")
	e2e.MustRun(t, wordsf("backup --from %s --to %s", source, path))
	file, err := os.ReadFile(path)
	e2e.Must(t, err)
	addr, _ := startFromFile(t, "dump.rdb", file)
	mustSucceed(t, addr, "SET k2 v", "SET other v", "CHANGES HEAD feed")
	if r := e2e.Reply(t, addr, "XRANGE", "feed", "-", "+"); len(r.Elems) != 2 || !strings.Contains(string(r.Raw), "reset") {
		t.Errorf("want one reset and one change, got %q", r.Raw)
	}

	e2e.Must(t, p.Kill())
	e2e.MustRun(t, wordsf("log dump --dir %s --match FT.DROPINDEX", p.Dir()), `"FT.DROPINDEX" "lost"`)
	addr, next := e2e.NewNode(t, "--appendonly", "yes")
	e2e.MustRun(t, wordsf("log export --dir %s --out %s/appendonlydir", p.Dir(), next.Dir()))
	e2e.Must(t, next.Start())
	expectIndexes(t, addr, "0 kept [SCHEMA t TAG] []")
}
