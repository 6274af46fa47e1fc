package persistence

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// hundred returns 100 bytes that don't compress.
func hundred(i int) string {
	r := rand.New(rand.NewPCG(uint64(i), 7))
	b := make([]byte, 100)
	for k := range b {
		b[k] = byte(r.Uint32())
	}
	return string(b)
}

// loadingFactor limits the ratio of peak memory to the size of the data plus an empty process. The
// ratio is about 1.2, or more if garbage collection is late. Two copies of the data would give
// 1.75.
const loadingFactor = 1.4

// enoughMemory compares a process's peak memory with its accounted data plus the size of an empty
// process.
func enoughMemory(t *testing.T, what string, p *harness.Process, addr string, empty int64) {
	t.Helper()
	data, err := strconv.ParseInt(field(e2e.Text(t, addr, "INFO", "memory"), "used_memory:"), 10, 64)
	e2e.Must(t, err)
	if data < 10<<20 {
		t.Fatalf("%s: %d bytes of data", what, data)
	}
	peak, err := harness.PeakBytes([]int{p.Pid()})
	if err != nil {
		t.Skip(err)
	}
	ratio := float64(peak) / float64(data+empty)
	t.Logf("%s: %d MB of data, peak %d MB, %.2f of data and process", what, data>>20, peak>>20, ratio)
	if ratio > loadingFactor {
		t.Errorf("%s: peak memory is %.2f times what is needed at rest", what, ratio)
	}
}

// TestLoadingMemory checks that no way of loading data holds two copies in memory.
func TestLoadingMemory(t *testing.T) {
	const keys = 300_000
	c := e2e.StartStandalone(t, "--save", "", "--appendfsync", "no", "--quorate-snapshot-log-bytes", "100gb")
	addr := c.Addr(0)
	empty, err := harness.ResidentBytes([]int{c.Node(0).Pid()})
	if err != nil {
		t.Skip(err)
	}
	e2e.Pipelined(t, addr, keys, func(i int) []string { return []string{"SET", fmt.Sprint("key:", i), hundred(i)} })
	e2e.Text(t, addr, "SAVE")
	e2e.Compact(t, addr)
	digestNow := func() string {
		// This takes seconds on a busy machine.
		r, err := wire.Once(t.Context(), addr, e2e.Timeout, "DEBUG", "DIGEST")
		e2e.Must(t, err)
		return string(r.Str)
	}
	digest := digestNow()
	same := func(what string) {
		t.Helper()
		if d := digestNow(); d != digest {
			t.Errorf("%s: digest %s, want %s", what, d, digest)
		}
	}
	e2e.Must(t, c.Kill(0))
	again(t, c)
	enoughMemory(t, "snapshot", c.Node(0), addr, empty)
	same("snapshot")
	if _, err := wire.Once(t.Context(), addr, e2e.Timeout, "DEBUG", "RELOAD"); err != nil {
		t.Fatal(err)
	}
	enoughMemory(t, "DEBUG RELOAD", c.Node(0), addr, empty)
	same("DEBUG RELOAD")
	e2e.Must(t, c.Kill(0))
	e2e.Must(t, os.RemoveAll(filepath.Join(c.Node(0).Dir(), "quorate-data")))
	again(t, c)
	enoughMemory(t, "RDB file", c.Node(0), addr, empty)
	same("RDB file")
}

// TestLargeStringMemory checks that a string that makes up much of a file is not duplicated in
// memory during loading.
func TestLargeStringMemory(t *testing.T) {
	const size = 128 << 20
	c := e2e.StartStandalone(t, "--save", "")
	addr := c.Addr(0)
	empty, err := harness.ResidentBytes([]int{c.Node(0).Pid()})
	if err != nil {
		t.Skip(err)
	}
	e2e.Must(t, c.Kill(0))
	e2e.Must(t, os.RemoveAll(filepath.Join(c.Node(0).Dir(), "quorate-data")))
	f, err := os.Create(filepath.Join(c.Node(0).Dir(), "dump.rdb"))
	e2e.Must(t, err)
	_, err = f.WriteString("REDIS0009\xfe\x00\x00\x05large\x80\x08\x00\x00\x00")
	e2e.Must(t, err)
	chunk := []byte(strings.Repeat(hundred(1), 1<<20/100+1))[:1<<20]
	for i := range size >> 20 {
		chunk[i] ^= 1
		_, err = f.Write(chunk)
		e2e.Must(t, err)
	}
	_, err = f.WriteString("\xff\x00\x00\x00\x00\x00\x00\x00\x00")
	e2e.Must(t, errors.Join(err, f.Close()))
	again(t, c)
	r, err := e2e.Ask(addr, "STRLEN", "large")
	e2e.Must(t, err)
	if n, _ := r.Int(); n != size {
		t.Errorf("%d bytes were loaded", n)
	}
	enoughMemory(t, "large string", c.Node(0), addr, empty)
}

// TestInstallMemory checks that a follower frees its old data before it installs a snapshot.
func TestInstallMemory(t *testing.T) {
	e2e.LongOnly(t)
	const keys = 80_000 // per shard
	// With so little data, garbage could exceed it (see internal/process). Collect early, so that
	// the measurement reflects live data.
	t.Setenv("GOGC", "20")
	c := e2e.StartCluster(t, "--appendfsync", "no", "--quorate-snapshot-log-bytes", "100gb")
	own := e2e.Shards(t, c)
	empty, err := harness.ResidentBytes([]int{c.Node(2).Pid()})
	if err != nil {
		t.Skip(err)
	}
	write := func(homes []e2e.Shard, salt int) {
		for _, h := range homes {
			tag := h.Key("t", 0)
			e2e.Pipelined(t, c.Addr(h.Node), keys, func(i int) []string {
				return []string{"SET", fmt.Sprintf("{%s}%d", tag, i), hundred(i + salt)}
			})
		}
	}
	write(own, 0)
	e2e.Save(t, c.Addr(2))
	e2e.Must(t, c.Kill(2))
	write(own[:2], 1)
	for range 2 { // The second snapshot deletes the log that the first one left.
		write(own[:2], 2)
		for i := range 2 {
			e2e.Save(t, c.Addr(i))
		}
	}
	e2e.Must(t, c.Restart(2))
	e2e.Must(t, c.WaitReady(context.Background()))
	e2e.AwaitEqualReplicas(t, c)
	log, err := os.ReadFile(c.Node(2).LogPath())
	e2e.Must(t, err)
	if n := strings.Count(string(log), "Installed remote snapshot"); n < 2 {
		t.Errorf("%d snapshots installed", n)
	}
	// INFO would cover only the shards that the node leads.
	var sum int64
	e2e.Eventually(t, "figures of all groups", func() error {
		lines, err := e2e.GroupInfo(c.Addr(2))
		sum = 0
		for _, f := range lines {
			n, _ := strconv.ParseInt(f["used_memory"], 10, 64)
			sum += n
		}
		return err
	})
	peak, err := harness.PeakBytes([]int{c.Node(2).Pid()})
	e2e.Must(t, err)
	ratio := float64(peak) / float64(sum+empty)
	t.Logf("%d MB of data, peak %d MB, %.2f of data and process", sum>>20, peak>>20, ratio)
	// The margin is for incoming data. Keeping the old data as well would give 1.7.
	if ratio > loadingFactor {
		t.Errorf("peak memory is %.2f times what is needed at rest", ratio)
	}
}

// TestStopWhileReplaying checks that SIGTERM stops a node while it replays its log.
func TestStopWhileReplaying(t *testing.T) {
	t.Parallel()
	c := e2e.StartStandalone(t, "--save", "", "--appendfsync", "no", "--quorate-snapshot-log-bytes", "100gb")
	addr := c.Addr(0)
	e2e.Pipelined(t, addr, e2e.Scaled(200_000, 50_000), func(i int) []string { return []string{"RPUSH", fmt.Sprint("key:", i%1000), "some text"} })
	digest := e2e.Text(t, addr, "DEBUG", "DIGEST")
	e2e.Must(t, c.Kill(0))
	for range 3 {
		e2e.Must(t, c.Restart(0))
		e2e.Eventually(t, "the node answers", func() error { _, err := e2e.Ask(addr, "INFO", "persistence"); return err })
		e2e.Must(t, c.Node(0).Signal(syscall.SIGTERM))
		e2e.Eventually(t, "the node ends", func() error {
			if c.Node(0).Running() {
				return errors.New("it runs")
			}
			return nil
		})
		e2e.Must(t, c.Kill(0)) // Tell the harness that the exit was intended.
	}
	again(t, c)
	if d := e2e.Text(t, addr, "DEBUG", "DIGEST"); d != digest {
		t.Errorf("digest %s, want %s", d, digest)
	}
}
