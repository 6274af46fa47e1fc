package travel

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

var rounds = flag.Int("travel.rounds", 1, "number of rounds of TestTravel, each with its own seed")

const (
	programs  = 120
	maxShards = 4
)

// source is the data of a server, and its copies in every format.
type source struct {
	contents contents // Without leases, which no format keeps.
	token    int64    // The last one of tags[0].
	shards   int

	directory, file         string // Backups.
	archive, restorePoint   string
	rdb, appendOnly, export string // Directories for startFrom.
}

// TestTravel takes generated data through every format into a server with another number of
// shards, and compares that server with the source. It then interrupts restores.
func TestTravel(t *testing.T) {
	for round := range *rounds {
		t.Run(strconv.Itoa(round), func(t *testing.T) { travel(t, round) })
	}
}

func travel(t *testing.T, round int) {
	r := e2e.NewRand(t)
	limits := strings.Join(knob.Draw(r.IntN), ",")
	for round == 0 && limits == "" { // The other tests cover the production limits.
		limits = strings.Join(knob.Draw(r.IntN), ",")
	}
	t.Setenv(knob.Env, limits) // Servers and tools inherit it.
	t.Logf("%s=%s", knob.Env, limits)
	src := newSource(t, r)
	route := func(name string, test func(t *testing.T, shards int)) {
		shards := 1 + (src.shards+r.IntN(maxShards-1))%maxShards
		t.Run(name, func(t *testing.T) {
			t.Logf("shards: from %d to %d", src.shards, shards)
			test(t, shards)
		})
	}
	restore := func(t *testing.T, shards int, from string, args ...string) {
		s := start(t, shards)
		s.do(t, "MSET {a}stale 1 {b}stale 1", "SELECT 15", "SET stale 1")
		s.restore(t, from, args...)
		src.compare(t, s)
	}
	route("directory", func(t *testing.T, shards int) { restore(t, shards, src.directory, "--verify") })
	route("file", func(t *testing.T, shards int) { restore(t, shards, src.file, "--verify") })
	route("commands", func(t *testing.T, shards int) {
		s := start(t, shards)
		e2e.MustRun(t, []string{"restore", "--from", src.directory, "--to", s.addr}, "atomic: no")
		src.compare(t, s)
	})
	route("archive", func(t *testing.T, shards int) {
		restore(t, shards, src.archive, "--at", src.restorePoint, "--original-expiry")
	})
	route("manager", func(t *testing.T, shards int) {
		restore(t, src.shards, throughManager(t, src.directory, shards))
	})
	route("rdb", func(t *testing.T, shards int) {
		src.compare(t, startFrom(t, src.rdb, shards), captures, replies, tokens)
	})
	route("append-only", func(t *testing.T, shards int) {
		// The base file has the deduplication state of fill, but not that of the later programs.
		got := startFrom(t, src.appendOnly, shards, "--appendonly", "yes").contents(t)
		got.without(settings).mustEqual(t, src.contents.without(settings, captures, replies))
	})
	route("log-export", func(t *testing.T, shards int) {
		// The base file is a Raft snapshot, which may be older than the deduplication state.
		got := startFrom(t, src.export, shards, "--appendonly", "yes").contents(t)
		got.without(deduplication, settings).mustEqual(t, src.contents.without(deduplication, settings, captures, replies))
	})
	route("interrupted", func(t *testing.T, shards int) { interruptRestores(t, r, src, max(shards, 2)) })
	if round == 0 {
		t.Setenv(knob.Env, "") // Low limits make regions too slow for CI.
	}
	route("primary-region", func(t *testing.T, shards int) { restoreIntoRegions(t, r, src, shards, false) })
	route("active-active", func(t *testing.T, shards int) { restoreIntoRegions(t, r, src, shards, true) })
}

func newSource(t *testing.T, r *rand.Rand) *source {
	src := &source{shards: 1 + r.IntN(maxShards), archive: t.TempDir(), export: t.TempDir()}
	s := start(t, src.shards, "--quorate-archive", src.archive)
	src.token = s.advanceToken(t, tags[0])
	s.fill(t, "new")
	s.runPrograms(t, r, 0, flushingPrograms)
	s.do(t, "CONFIG SET appendonly yes") // The other programs' writes follow the base file as commands.
	s.awaitAppendOnly(t)
	s.runPrograms(t, r, flushingPrograms, programs)
	src.contents = s.contents(t).without(leases)
	for _, a := range []aspect{keys, libraries, deduplication, indexes, captures, replies} {
		if len(src.contents[a]) == 0 {
			t.Fatalf("the source has no %s", a)
		}
	}
	types := map[string]int{}
	for _, value := range src.contents[keys] {
		types[strings.Fields(value)[0]]++
	}
	t.Log("keys by type:", types)

	src.directory, src.file = s.backup(t, "directory"), s.backup(t, "file.rdb")
	src.restorePoint = fmt.Sprint(s.restorePoint(t))
	e2e.Save(t, s.addr)
	s.awaitAppendOnly(t)
	e2e.Must(t, s.Stop(e2e.Timeout))
	src.rdb, src.appendOnly = s.takeFile(t, "dump.rdb"), s.takeFile(t, "appendonlydir")
	e2e.MustRun(t, []string{"log", "export", "--dir", s.Dir(), "--out", filepath.Join(src.export, "appendonlydir")})

	e2e.Must(t, s.Start())
	e2e.AwaitText(t, s.addr, "FLUSHALL") // The point-in-time restore must stop before this.
	e2e.Must(t, s.Stop(e2e.Timeout))
	return src
}

// compare checks that a server has nothing of the dropped aspects, and all of the others.
func (src *source) compare(t *testing.T, s server, dropped ...aspect) {
	t.Helper()
	got := s.contents(t)
	got.mustEqual(t, src.contents.without(dropped...))
	if token := s.nextToken(t, tags[0]); token <= src.token && !slices.Contains(dropped, tokens) {
		t.Errorf("the new token %d does not exceed the source's %d", token, src.token)
	}
	for name := range got[captures] {
		db, stream, _ := strings.Cut(name, " ")
		entries := s.do(t, "SELECT "+db, "CHANGES HEAD "+stream, "XRANGE "+stream+" - +")
		if len(entries.Elems) != 1 || fields(entries.Elems[0].Elems[1], "op") != "reset" {
			t.Errorf("capture %s: got %.300q, want one reset", name, flatten(entries))
		}
	}
}

// throughManager imports a backup into a managed database, and returns the path of its export.
func throughManager(t *testing.T, backup string, shards int) string {
	if runtime.GOOS != "linux" {
		t.Skip("other systems have one loopback address")
	}
	binary, err := harness.Binary()
	e2e.Must(t, err)
	dir, export := filepath.Join(e2e.SocketDir(t), "m"), filepath.Join(t.TempDir(), "export.rdb")
	t.Setenv("QUORATE_BIN", binary)
	t.Setenv("QUORATE_HOSTS", "127.86.0.1 127.86.0.2 127.86.0.3") // No other test uses these.
	t.Setenv("QUORATE_MANAGER_DIR", filepath.Join(dir, "1"))
	script := func(args ...string) {
		if out, err := e2e.RunTool("", "../../../scripts/manager.sh", append(args, "--dir", dir)...); err != nil {
			t.Fatalf("manager.sh %v: %v\n%s", args, err, out)
		}
	}
	defer script("clean")
	script("start", "--empty")
	for _, args := range [][]string{
		{"create", "--user", "admin@example.com", "--password", "for-this-test"},
		{"database", "create", "db", "--shards", strconv.Itoa(shards), "--no-client-password"},
		{"database", "import", "db", "--yes", "--from", backup},
		{"database", "export", "db", "--to", export},
	} {
		e2e.MustRun(t, append([]string{"manager"}, args...))
	}
	return export
}
