package migration

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
)

// Redis and Quorate keep different internal states after the same commands.
func TestVerifyComparesOutlinesWithRedis(t *testing.T) {
	t.Parallel()
	addr, p := e2e.StartNode(t)
	mustSucceed(t, addr, "TDIGEST.CREATE t", "TDIGEST.ADD t 1 2 3", "TS.ADD s 1 1 RETENTION 10", "TS.ADD s 100 1")
	e2e.Save(t, addr)
	own, foreign := filepath.Join(p.Dir(), "dump.rdb"), filepath.Join(t.TempDir(), "redis.rdb")
	file, err := os.ReadFile(own)
	e2e.Must(t, err)
	clear(file[len(file)-8:]) // This disables the checksum.
	e2e.Must(t, os.WriteFile(foreign, bytes.Replace(file, []byte("7.0.15"), []byte("8.8.10"), 1), 0o600))
	verify := func(path string) []string { return wordsf("verify --from %s --against %s", path, addr) }

	mustSucceed(t, addr, "DEL s", "TS.ADD s 100 1 RETENTION 10", "TDIGEST.RESET t", "TDIGEST.ADD t 3 2 1")
	e2e.MustRun(t, verify(foreign), "all data is there: yes")
	e2e.MustFail(t, "differs from the backup", verify(own)...)
	mustSucceed(t, addr, "TS.ADD s 99 1")
	e2e.MustFail(t, "compared only in part", verify(foreign)...) // That is the t-digest.
	mustSucceed(t, addr, "TS.DEL s 99 99", "TDIGEST.ADD t 2")
	e2e.MustFail(t, "differs from the backup", verify(foreign)...)
}
