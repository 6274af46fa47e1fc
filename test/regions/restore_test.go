package regions

import (
	"context"
	"crypto/rand"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/tool/backup"
)

// A single node can load a file outside its log, but other regions would then keep the old data.
func TestReloadReachesOtherRegions(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu, us := pair(t, 1, 1)
		eu.await("MSET k saved gone saved", "OK")
		eu.client(0).must("SAVE", "OK")
		for _, step := range [][2]string{{"NOSAVE NOFLUSH MERGE", "[saved saved new]"}, {"NOSAVE", "[saved saved nil]"}} {
			eu.client(0).must("MSET k new later new", "OK", "DEL gone", "1")
			us.await("MGET k gone later", "[new nil new]")
			eu.client(0).must("DEBUG RELOAD "+step[0], "OK")
			us.await("MGET k gone later", step[1])
		}
		us.await("SAVE", "OK")
		if reply := us.client(0).reply("DEBUG RELOAD NOSAVE"); reply == "OK" {
			t.Error("a secondary region has loaded its own file")
		}
	})
}

func TestReloadIsRefusedWithSeveralWriters(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		us := active(t, "eu", "us")[1]
		us.await("SET k 1", "OK")
		us.client(0).must("SAVE", "OK")
		if reply := us.client(0).reply("DEBUG RELOAD NOSAVE"); !strings.Contains(reply, "quorate restore") {
			t.Errorf("the reply is %q", reply)
		}
		us.client(0).must("GET k", "1")
	})
}

// Each region lacks something without the other one: the function libraries, or the keys of a pattern.
func TestRestoreWaitsForRegionsBeforeItFlushes(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		all := active(t, "eu", "us")
		eu, us := all[0], all[1]
		eu.await("REGIONS HOME us:* us", "OK")
		us.await("SET us:k 1", "OK")
		us.await("SET shared 1", "OK")
		eu.await("DBSIZE", "2")
		eu.client(0).must("SAVE", "OK")
		part(true, eu, us)
		until(t, "eu has lost contact", func() error {
			if status := eu.client(0).reply("REGIONS"); !strings.Contains(status, "reached 0") {
				return errors.New(status)
			}
			return nil
		})
		for _, r := range all {
			ctx, cancel := context.WithCancel(t.Context())
			_, err := backup.Restore(ctx, backup.RestoreOptions{
				From: filepath.Join(eu.Node(0).Dir(), "dump.rdb"), Flush: true, DB: -1,
				To: backup.Access{Addr: r.Addr(0), Timeout: time.Minute}, Progress: cancelOnRetry(cancel),
			})
			if cancel(); err == nil || !strings.Contains(err.Error(), "nothing was changed") {
				t.Errorf("%s: %v", r.name, err)
			}
			r.client(0).must("GET shared", "1")
		}
	})
}

// Forwarded commands overtake the replication of the flush, and that of a temporary key.
func TestRestoreOfKeysWithAnotherPrimaryRegion(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu, us := pair(t, 1, 1)
		for range 3 {
			eu.await("RPUSH us:large"+strings.Repeat(" "+rand.Text(), 20_000), "")
		}
		eu.client(0).must("SET us:small 1", "OK", "SAVE", "OK")
		eu.await("REGIONS HOME us:* us", "OK")
		o := backup.RestoreOptions{
			From: filepath.Join(eu.Node(0).Dir(), "dump.rdb"), Flush: true, DB: -1, LargeFrom: 1000,
			To: backup.Access{Addr: eu.Addr(0), Timeout: time.Minute},
		}
		if _, err := backup.Restore(t.Context(), o); err == nil || !strings.Contains(err.Error(), "nothing was changed") {
			t.Fatalf("with a temporary key of another region: %v", err)
		}
		eu.await("REGIONS HOME * ALL", "OK")
		eu.gate.delay.Store(int64(5 * time.Millisecond))
		if _, err := backup.Restore(t.Context(), o); err != nil {
			t.Fatal(err)
		}
		eu.await("REGIONS CONFIRM 1 60000", "1")
		us.client(0).must("LLEN us:large", "60000", "GET us:small", "1", "DBSIZE", "2")
	})
}

// cancelOnRetry ends a restore when it reports that it is waiting.
type cancelOnRetry context.CancelFunc

func (cancel cancelOnRetry) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "trying again") {
		cancel()
	}
	return len(line), nil
}
