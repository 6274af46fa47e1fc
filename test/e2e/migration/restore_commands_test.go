package migration

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/tool/backup"
)

// commandsOnly creates a user who may restore only by commands, and returns the options to log in.
func commandsOnly(t *testing.T, addr string) string {
	t.Helper()
	runLines(t, addr, "ACL SETUSER commands on >pw ~* +@all -@admin +config|get")
	for _, rule := range []string{"+changes", "+regions"} {
		_, _ = e2e.Ask(addr, "ACL", "SETUSER", "commands", rule) // Redis lacks these commands.
	}
	return "--user commands -a pw"
}

// restoreByCommands replaces a server's data. If edit is not nil, it changes the options.
func restoreByCommands(t *testing.T, path, addr string, edit func(*backup.RestoreOptions)) *backup.Restored {
	t.Helper()
	commandsOnly(t, addr)
	o := backup.RestoreOptions{From: path, DB: -1, Flush: true,
		To: backup.Access{Addr: addr, User: "commands", Password: "pw", Timeout: e2e.ReplyTimeout}}
	if edit != nil {
		edit(&o)
	}
	r, err := backup.Restore(t.Context(), o)
	e2e.Must(t, err)
	wantWarning(t, r, "not atomic")
	return r
}

func inPieces(o *backup.RestoreOptions) { o.LargeFrom = 1 }

func wantWarning(t *testing.T, r *backup.Restored, want string) {
	t.Helper()
	if !strings.Contains(strings.Join(r.Warnings, "\n"), want) {
		t.Errorf("got the warnings %q, want %q", r.Warnings, want)
	}
}

func TestRestoreCountsWhatExists(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		addr := e2e.StartStandalone(t, "--maxmemory-policy", "volatile-lru").Addr(0)
		e2e.Pipelined(t, addr, 600, func(i int) []string { return wordsf("SETEX %d 9999 %010000d", i, i) })
		path := backUp(t, addr)
		runLines(t, addr, "CONFIG SET maxmemory 3mb", "ACL SETUSER least on >pw ~* +restore +cluster|slots +flushall +function|flush")
		// Without EXISTS, the tool counts with writes. The room for them can cost keys that it has just counted.
		for user, excess := range map[string]int64{"commands": 0, "least": 10} {
			r := restoreByCommands(t, path, addr, func(o *backup.RestoreOptions) { o.To.User = user })
			if n := int64(keysOf(addr)); r.Existing < n || r.Existing > n+excess || r.Missing != 600-r.Existing {
				t.Errorf("%s: %d keys exist, but the result is %+v", user, n, r)
			}
			wantWarning(t, r, "keys are missing")
		}
	})
}

// TestRestoreStreamsInPieces has streams whose pending entries were trimmed or deleted.
func TestRestoreStreamsInPieces(t *testing.T) {
	t.Parallel()
	addr, rnd := e2e.StartStandalone(t).Addr(0), e2e.NewRand(t)
	var lines [][]string
	for key := range 30 {
		lines = append(lines, wordsf("XGROUP CREATE %d g0 0 MKSTREAM", key), wordsf("XGROUP CREATE %d g1 0", key))
		for id := 1; id <= key; id++ {
			lines = append(lines, wordsf("XADD %d %d n 1", key, id), wordsf("XREADGROUP GROUP g%d c STREAMS %d >", rnd.IntN(2), key))
			switch rnd.IntN(4) {
			case 0:
				lines = append(lines, wordsf("XTRIM %d MAXLEN %d", key, rnd.IntN(4)))
			case 1:
				lines = append(lines, wordsf("XDEL %d %d", key, max(1, id-rnd.IntN(3))))
			}
		}
	}
	e2e.Pipelined(t, addr, len(lines), func(i int) []string { return lines[i] })
	path := backUp(t, addr)
	for _, to := range []string{addr, e2e.StartRedis(t)} {
		restoreByCommands(t, path, to, inPieces)
		e2e.MustRun(t, wordsf("verify --from %s --against %s", path, to), "equal: 30")
	}
}

func TestRestoreDeduplicationByCommands(t *testing.T) {
	t.Parallel()
	v := keyspace.NewStreamValue(new(keyspace.Stream))
	v.Stream().SetLastID(keyspace.StreamID{MS: 7})
	producers := v.Stream().ModifyProducers()
	producers.Limit(86400, 5000)
	producers.Remember(keyspace.NewProducedID([]byte("shop"), []byte("order")), keyspace.StreamID{MS: 7}, time.Now().UnixMilli()-200_000)
	var e rdb.Encoder
	e.Header()
	e.Key("s", 0, &v)
	path, addr := t.TempDir()+"/x.rdb", e2e.StartStandalone(t).Addr(0)
	e2e.Must(t, os.WriteFile(path, append(e.Bytes(), 0xff, 0, 0, 0, 0, 0, 0, 0, 0), 0o600))
	for _, edit := range []func(*backup.RestoreOptions){nil, inPieces} {
		restoreByCommands(t, path, addr, edit)
		if id := e2e.Text(t, addr, wordsf("XADD s IDMP shop order * n 1")...); id != "7-0" {
			t.Errorf("the retry has added the entry %s", id)
		}
	}
	wantWarning(t, restoreByCommands(t, path, e2e.StartRedis(t), nil), `of these streams: 1 ("s")`)
}

func TestRestoreIntoFullServer(t *testing.T) {
	t.Parallel()
	addr := e2e.StartStandalone(t).Addr(0)
	runLines(t, addr, "SET k 1", "TS.ADD series 1 1", "CHANGES CREATE feed KEEP 8kb", "FT.CREATE index SCHEMA name TEXT")
	e2e.Text(t, addr, "FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() end)")
	path := backUp(t, addr)
	for _, edit := range []func(*backup.RestoreOptions){nil, inPieces} {
		runLines(t, addr, "CONFIG SET maxmemory 0", "SETRANGE filler 8000000 x", "CONFIG SET maxmemory 4mb")
		if r := restoreByCommands(t, path, addr, edit); r.Existing != 2 || r.Indexes != 1 || r.Captures != 1 {
			t.Errorf("got %+v", r)
		}
	}
}

func TestRestoreListsUnmovableKeys(t *testing.T) {
	t.Parallel()
	from, redis := e2e.StartStandalone(t, "--rdbcompression", "no").Addr(0), e2e.StartRedis(t)
	runLines(t, from, "SET k 1", "TS.ADD series 1 1", "JSON.SET doc $ 1", "SETRANGE long 2000000 x")
	runLines(t, redis, "SET old 1", "CONFIG SET proto-max-bulk-len 1mb")
	path := backUp(t, from)
	restore := wordsf("restore --from %s --to %s --flush --verify", path, redis)
	for _, limit := range []string{"1", "0"} { // A full server answers no probes.
		runLines(t, redis, "CONFIG SET maxmemory "+limit)
		for _, want := range []string{`TSDB-TYPE: 1 ("series")`, `ReJSON-RL: 1 ("doc")`, `proto-max-bulk-len: 1 ("long")`} {
			e2e.MustFail(t, want, restore...)
		}
	}
	if e2e.Text(t, redis, "GET", "old") != "1" {
		t.Fatal("a refused restore has deleted the data")
	}
	e2e.MustFail(t, `TSDB-TYPE: 1 ("series")`, "verify", "--from", path, "--against", redis)
	e2e.MustRun(t, append(restore, "--skip-unsupported"), "restored 1 of 4", "skipped: 3", "atomic: no")

	var log e2e.Output
	_, err := backup.Take(t.Context(), backup.TakeOptions{From: backup.Access{Addr: from, Timeout: e2e.Timeout}, To: path + ".rdb", ForRedis: true, Progress: &log})
	e2e.Must(t, err)
	e2e.Must(t, log.Has(`ReJSON-RL, which needs the module ReJSON: 1 ("doc")`))
}

func TestRestoreIntoActiveActive(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		addr := e2e.StartStandalone(t, wordsf("--quorate-region-secret a-secret-for-this-test --quorate-region eu")...).Addr(0)
		e2e.AwaitText(t, addr, "TS.ADD", "temp:hall", "1", "1")
		e2e.Eventually(t, "the region is founded", func() error {
			return e2e.ErrorOf(e2e.Ask(addr, "REGIONS", "HOME", "temp:*", "eu"))
		})
		runLines(t, addr, "TS.ADD other 1 1", "REGIONS HOME * ALL")
		restore := wordsf("restore --from %s --to %s --flush --verify", backUp(t, addr), addr)
		for range 2 { // The refused key exists only in the first round.
			e2e.MustFail(t, `without a primary region: 1 ("other")`, restore...)
			e2e.MustRun(t, append(restore, "--skip-unsupported"), "restored 1 of 2")
		}
	})
}

// TestRestoreCountsRecordingCapture has a capture that must stay, because it has a consumer group.
func TestRestoreCountsRecordingCapture(t *testing.T) {
	t.Parallel()
	addr := e2e.StartStandalone(t, "--maxmemory", "10mb").Addr(0)
	runLines(t, addr, "DEBUG POPULATE 600 key 10000", "CHANGES CREATE feed VALUES 16kb KEEP 5mb", "XGROUP CREATE feed g 0")
	path := backUp(t, addr)
	mustRefuse(t, addr, "maxmemory", wordsf("--flush --from %s %s", path, commandsOnly(t, addr))...)
	runLines(t, addr, "XGROUP DESTROY feed g")
	if r := restoreByCommands(t, path, addr, nil); r.Existing != 600 {
		t.Errorf("got %+v", r)
	}
}

func TestRestoreReplacesSynonyms(t *testing.T) {
	t.Parallel()
	addr := e2e.StartStandalone(t).Addr(0)
	runLines(t, addr, "FT.CREATE index SCHEMA name TEXT", "FT.SYNUPDATE index g Bike cycle")
	path, want := backUp(t, addr), string(e2e.Reply(t, addr, "FT.SYNDUMP", "index").Raw)
	runLines(t, addr, "FT.SYNUPDATE index g car")
	e2e.MustRun(t, wordsf("restore --replace --from %s --to %s", path, addr))
	if got := string(e2e.Reply(t, addr, "FT.SYNDUMP", "index").Raw); got != want {
		t.Errorf("got the synonyms %q, want %q", got, want)
	}
}

func TestRestoreSketchBelowBulkLimit(t *testing.T) {
	t.Parallel()
	addr := e2e.StartStandalone(t, "--proto-max-bulk-len", "1mb", "--rdbcompression", "no").Addr(0)
	runLines(t, addr, "BF.RESERVE filter 0.01 2000000", "BF.ADD filter a")
	if r := restoreByCommands(t, backUp(t, addr), addr, nil); r.Existing != 1 {
		t.Errorf("got %+v", r)
	}
}
