package migration

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"filippo.io/age"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
)

// awaitArchive waits until a server's log archive has its base snapshots.
func awaitArchive(t *testing.T, addr string) {
	t.Helper()
	e2e.Eventually(t, "the log archive is complete", func() error {
		status, err := e2e.InfoOf(addr, "persistence", "quorate_archive_last_write_status")
		if err == nil && status != "ok" {
			err = fmt.Errorf("its status is %q", status)
		}
		return err
	})
}

// backUpInAllForms writes each form of backup into dir. It returns the options that restore them.
func backUpInAllForms(t *testing.T, addr, dir string) (sources [][]string) {
	t.Helper()
	//lint:ignore SA1019 Most users have keys of this type.
	identity, err := age.GenerateX25519Identity()
	e2e.Must(t, err)
	key, recipient := filepath.Join(dir, "key"), identity.Recipient().String()
	e2e.Must(t, os.WriteFile(key, []byte(identity.String()), 0o600))
	for _, form := range []struct {
		name          string
		take, restore []string
	}{
		{name: "directory"},
		{name: "single.rdb"},
		{"series", []string{"--series", "s"}, []string{"--series", "s"}},
		{"encrypted", []string{"--recipient", recipient}, []string{"--identity", key}},
		{"encrypted.rdb.age", []string{"--recipient", recipient}, []string{"--identity", key}},
	} {
		path := filepath.Join(dir, form.name)
		e2e.MustRun(t, append([]string{"backup", "--from", addr, "--to", path}, form.take...))
		sources = append(sources, append([]string{"--from", path}, form.restore...))
	}
	return sources
}

// TestOutputsEqualSource compares every output format with the data that was written to the source,
// for random databases and shard counts. Comparing a file with itself would miss misplaced keys.
func TestOutputsEqualSource(t *testing.T) {
	t.Parallel()
	rnd, target := e2e.NewRand(t), e2e.StartStandalone(t).Addr(0)
	// With one database other than 0, every shard selects it only in its header.
	for _, databases := range [][]int{{1 + rnd.IntN(15)}, rnd.Perm(16)[:2+rnd.IntN(3)]} {
		dir, shards := t.TempDir(), 1+rnd.IntN(5)
		t.Logf("databases %v in %d shards", databases, shards)
		source := e2e.StartStandalone(t, "--dir", dir)
		if shards > 1 {
			e2e.Must(t, source.Divide(t.Context(), shards))
		}
		archive, exported := filepath.Join(t.TempDir(), "archive"), t.TempDir()
		e2e.Text(t, source.Addr(0), "CONFIG", "SET", "quorate-archive", archive)
		awaitArchive(t, source.Addr(0))
		conn, keys := e2e.DialNode(t, source, 0), [16]map[string]bool{}
		for _, db := range databases {
			keys[db] = map[string]bool{}
			e2e.Do(t, conn, "SELECT", strconv.Itoa(db))
			for range 1 + rnd.IntN(20) {
				key := strconv.Itoa(rnd.IntN(100))
				keys[db][key] = true
				e2e.Do(t, conn, "SET", key, fmt.Sprint(key, "/", db))
			}
		}
		compare := func(form, addr string) {
			conn := e2e.Dial(t, addr, e2e.ReplyTimeout)
			for db, want := range keys {
				e2e.Do(t, conn, "SELECT", strconv.Itoa(db))
				if got, _ := e2e.Do(t, conn, "DBSIZE").Int(); int(got) != len(want) {
					t.Errorf("%s: database %d has %d keys, want %d", form, db, got, len(want))
					continue
				}
				for key := range want {
					if got := e2e.Do(t, conn, "GET", key).Str; string(got) != fmt.Sprint(key, "/", db) {
						t.Errorf("%s: key %s of database %d is %q", form, key, db, got)
					}
				}
			}
		}
		forms := backUpInAllForms(t, source.Addr(0), t.TempDir())
		e2e.Save(t, source.Addr(0))
		e2e.Must(t, source.Terminate(0))
		for _, from := range append(forms, []string{"--from", archive}, []string{"--from", filepath.Join(dir, "dump.rdb")}) {
			e2e.MustRun(t, append([]string{"restore", "--to", target, "--flush"}, from...))
			compare(filepath.Base(from[1]), target)
		}
		e2e.MustRun(t, []string{"log", "export", "--dir", dir, "--out", filepath.Join(exported, "appendonlydir")})
		compare("log export", e2e.StartStandalone(t, "--dir", exported, "--appendonly", "yes").Addr(0))
	}
}
