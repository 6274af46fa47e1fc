package migration

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/simulation"
)

// mustRefuse checks that a restore fails with the given text, and leaves the server as it was.
func mustRefuse(t *testing.T, addr, want string, args ...string) {
	t.Helper()
	state := func() string {
		return fmt.Sprint(e2e.Digest(t, addr), e2e.Reply(t, addr, "FUNCTION", "LIST", "WITHCODE"), e2e.Reply(t, addr, "FT._LIST"))
	}
	before := state()
	out, err := e2e.RunQuorate(append([]string{"restore", "--to", addr}, args...)...)
	if err == nil || !strings.Contains(err.Error(), "nothing was changed: ") || !strings.Contains(err.Error(), want) {
		t.Errorf("restore %q: %v, want %q in:\n%s", args, err, want, out)
	}
	if after := state(); after != before {
		t.Fatalf("restore %q changed the server from %s to %s", args, before, after)
	}
}

// backUp returns the path of a new backup of a server.
func backUp(t *testing.T, addr string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "b")
	e2e.MustRun(t, []string{"backup", "--from", addr, "--to", path})
	return path
}

// runLines sends commands whose arguments contain no spaces.
func runLines(t *testing.T, addr string, lines ...string) {
	t.Helper()
	for _, line := range lines {
		e2e.Text(t, addr, strings.Fields(line)...)
	}
}

// TestRestoreRefusedInAllForms uses one source that does not fit. Its old library and its trimmed
// pending entry are no obstacles.
func TestRestoreRefusedInAllForms(t *testing.T) {
	t.Parallel()
	const library = "#!lua name=old\nreturn redis.register_function('f', function() %s return 1 end) -- the end"
	dir, archive := t.TempDir(), filepath.Join(t.TempDir(), "archive")
	source := e2e.StartStandalone(t, "--dir", dir, "--quorate-feature-level", "6", "--rdbcompression", "no", "--quorate-archive", archive)
	from, to := source.Addr(0), e2e.StartStandalone(t, "--maxmemory-policy", "volatile-lru").Addr(0)
	awaitArchive(t, from)
	e2e.Text(t, from, "FUNCTION", "LOAD", fmt.Sprintf(library, "goto done ::done::"))
	runLines(t, from, "XADD events 1 n 1", "XGROUP CREATE events g 0", "XREADGROUP GROUP g c STREAMS events >", "DEBUG POPULATE 40 key 100000")
	rnd, noise := e2e.NewRand(t), make([]byte, 600<<10)
	for i := range noise {
		noise[i] = byte(rnd.Uint32())
	}
	for range 2 {
		e2e.Text(t, from, "XADD", "events", "MAXLEN", "2", "*", "body", string(noise))
	}
	forms := backUpInAllForms(t, from, t.TempDir())
	// The engine of level 6 loads the library, and the stream fits into one command.
	e2e.MustRun(t, append([]string{"restore", "--to", from, "--flush", "--verify"}, forms[0]...))
	e2e.Save(t, from)
	e2e.Must(t, source.Terminate(0))
	forms = append(forms, []string{"--from", archive}, []string{"--from", filepath.Join(dir, "dump.rdb")})

	runLines(t, to, "SET order paid", "FT.CREATE index SCHEMA name TEXT")
	e2e.Text(t, to, "FUNCTION", "LOAD", fmt.Sprintf(library, ""))
	runLines(t, to, "CONFIG SET maxmemory 3mb")
	const want = "volatile-lru cannot evict them"
	flush := strings.Fields("--flush " + commandsOnly(t, to))
	mustRefuse(t, to, want, forms[0]...)
	mustRefuse(t, to, want, append([]string{"--replace"}, forms[0]...)...)
	for _, form := range forms {
		mustRefuse(t, to, want, slices.Concat(flush, form)...)
	}
	// A stream and a library that are skipped are no obstacles.
	runLines(t, to, "CONFIG SET maxmemory 0 proto-max-bulk-len 1mb", "SET events other")
	e2e.MustFail(t, "already exist: 1 key, 1 function library", append([]string{"restore", "--to", to}, forms[0]...)...)
	wantWarning(t, restoreByCommands(t, forms[0][1], to, nil), `library "old" is skipped`)
	if n := keysOf(to); n != 41 {
		t.Errorf("%d of 41 keys exist", n)
	}
}

// TestRestoreThatFitsIsAccepted has sources that only seem to exceed the target's memory.
func TestRestoreThatFitsIsAccepted(t *testing.T) {
	t.Parallel()
	addr := e2e.StartStandalone(t, "--maxmemory-policy", "volatile-lru", "--set-max-intset-entries", "10000").Addr(0)
	var members []string
	for i := range 5000 {
		members = append(members, strconv.Itoa(i))
	}
	for name, command := range map[string]func(key string) []string{
		"keys with a TTL":  func(key string) []string { return []string{"SETEX", key, "9999", strings.Repeat("x", 100000)} },
		"one large key":    func(string) []string { return []string{"APPEND", "key", strings.Repeat("x", 100000)} },
		"compact encoding": func(key string) []string { return append([]string{"SADD", key}, members...) },
	} {
		t.Run(name, func(t *testing.T) {
			runLines(t, addr, "FLUSHALL", "CONFIG SET maxmemory 0")
			e2e.Pipelined(t, addr, 40, func(i int) []string { return command(strconv.Itoa(i)) })
			path := backUp(t, addr)
			runLines(t, addr, "FLUSHALL", "CONFIG SET maxmemory 3mb")
			restoreByCommands(t, path, addr, nil)
			atomic := []string{"restore", "--from", path, "--to", addr, "--flush", "--verify"}
			if name == "keys with a TTL" { // Only eviction makes them fit.
				e2e.MustFail(t, "nothing was changed", atomic...)
			} else {
				e2e.MustRun(t, atomic, "all data is there: yes")
			}
			if runLines(t, addr, "CONFIG SET maxmemory-policy allkeys-lru"); name != "compact encoding" {
				e2e.MustFail(t, "nothing was changed", atomic...)
			}
			runLines(t, addr, "CONFIG SET maxmemory-policy volatile-lru")
		})
	}
}

// TestRestoreInSecondaryRegion checks that a restore there either works or changes nothing.
func TestRestoreInSecondaryRegion(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		region := func(args ...string) string {
			return e2e.StartStandalone(t, append([]string{"--quorate-region-secret", "a-secret-for-this-test", "--quorate-region"}, args...)...).Addr(0)
		}
		eu := region("eu")
		e2e.AwaitText(t, eu, "HSET", "bike", "name", "red")
		plain := backUp(t, eu)
		runLines(t, eu, "CHANGES CREATE feed")
		captured := backUp(t, eu)
		runLines(t, eu, "CHANGES DROP feed", "FT.CREATE bikes SCHEMA name TEXT", "FT.ALIASADD all bikes")
		indexed := backUp(t, eu)
		runLines(t, eu, "SET later 1")
		us := region("us", "--quorate-region-of", eu)
		e2e.Eventually(t, "the secondary region has the data", func() error {
			if r, err := e2e.Ask(us, "GET", "later"); err != nil || string(r.Str) != "1" {
				return fmt.Errorf("GET replies %v, %v", r, err)
			}
			return nil
		})
		e2e.AwaitText(t, us, "FT.INFO", "all")
		for _, addr := range []string{eu, us} {
			runLines(t, addr, "ACL SETUSER limited on >pw ~* +@all -ft.dropindex")
		}
		limited := []string{"--from", indexed, "--flush", "--user", "limited", "-a", "pw"}
		for _, args := range [][]string{{"--from", indexed, "--flush"}, {"--from", captured, "--flush"}, limited} {
			mustRefuse(t, us, "restore in the primary region", args...)
		}
		e2e.MustRun(t, []string{"restore", "--to", us, "--from", indexed, "--replace"}, "search indexes: 1")
		e2e.MustRun(t, slices.Concat([]string{"restore", "--to", eu}, limited), "search indexes: 1")
		if list := string(e2e.Reply(t, eu, "FT._LIST").Raw); !strings.Contains(list, "bikes") || strings.Contains(list, "quorate-restore") {
			t.Errorf("the primary region has the indexes %s", list)
		}
		runLines(t, eu, "REGIONS HOME us:* us")
		e2e.Eventually(t, "the region writes some keys", func() error {
			if r, err := e2e.Ask(us, "FT.DROPINDEX", "none"); !strings.Contains(fmt.Sprint(r, err), "another region manages") {
				return fmt.Errorf("FT.DROPINDEX replies %v, %v", r, err)
			}
			return nil
		})
		mustRefuse(t, us, "restore in the primary region", "--from", indexed, "--flush")
		e2e.MustRun(t, []string{"restore", "--to", us, "--from", plain, "--flush"})
	})
}

// TestRestoreNeverTruncatesLargeKey has a key that the server would evict between two pieces.
func TestRestoreNeverTruncatesLargeKey(t *testing.T) {
	t.Parallel()
	addr := e2e.StartStandalone(t, "--proto-max-bulk-len", "1mb").Addr(0)
	rnd, noise := e2e.NewRand(t), make([]byte, 100<<10)
	for i := range noise {
		noise[i] = byte(rnd.Uint32())
	}
	e2e.Pipelined(t, addr, 50, func(int) []string { return []string{"RPUSH", "list", string(noise)} })
	path := backUp(t, addr)
	runLines(t, addr, "FLUSHALL", "SET order paid")
	for _, policy := range []string{"allkeys-lru", "volatile-lru"} {
		runLines(t, addr, "CONFIG SET maxmemory 3mb maxmemory-policy "+policy)
		mustRefuse(t, addr, "raise the memory limit", wordsf("--from %s --flush %s", path, commandsOnly(t, addr))...)
	}
	mustRefuse(t, addr, "raise the memory limit", "--from", path)
	runLines(t, addr, "ACL SETUSER blind on >pw ~* +@all -info")
	e2e.MustFail(t, "evicted or deleted the value", "restore", "--to", addr, "--from", path, "--user", "blind", "-a", "pw")
	// An atomic restore needs no temporary TTL, so only a policy for all keys could evict the value.
	runLines(t, addr, "CONFIG SET maxmemory-policy allkeys-lru")
	mustRefuse(t, addr, "raise the memory limit", "--from", path, "--flush")
	runLines(t, addr, "CONFIG SET maxmemory-policy volatile-lru")
	e2e.MustRun(t, wordsf("restore --from %s --to %s --flush --verify", path, addr), "all data is there: yes")
}

// TestRestoreRefusesExpiringFields has a target that cannot read such a hash, like Redis.
func TestRestoreRefusesExpiringFields(t *testing.T) {
	t.Parallel()
	from := e2e.StartStandalone(t).Addr(0)
	to := e2e.StartStandalone(t, "--quorate-feature-level", "4").Addr(0)
	runLines(t, from, "HSETEX session EX 9999 FIELDS 1 user ann")
	path := backUp(t, from)
	e2e.MustFail(t, "nothing was changed: unsupported data: hash with",
		"restore", "--to", to, "--from", path, "--flush")
	e2e.MustRun(t, []string{"restore", "--to", from, "--from", path, "--flush", "--verify"})
}
