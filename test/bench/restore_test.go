package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

var (
	restoreKeys   = flag.Int("restore.keys", 1_000_000, "number of keys in BenchmarkRestore")
	restoreShards = flag.Int("restore.shards", 1, "number of shards in BenchmarkRestore")
)

// BenchmarkRestore measures the time and peak memory of "restore --flush" on one node that already
// has as many keys, and of Valkey starting from the same file. It needs Linux:
//
//	go test ./test/bench -run '^$' -bench Restore -benchtime 1x -count 3 -restore.keys 1000000
func BenchmarkRestore(b *testing.B) {
	binary, err := harness.Binary()
	mustSucceed(b, err)
	c := harness.New(b, harness.Options{Kind: harness.Quorate{}, Nodes: 1, Args: append([]string{"--save", ""}, harness.Patient...)})
	if *restoreShards > 1 {
		mustSucceed(b, c.Divide(b.Context(), *restoreShards))
	}
	conn, err := wire.Dial(b.Context(), c.Addr(0), time.Minute)
	mustSucceed(b, err)
	defer conn.Close()
	mustSucceed(b, (&restartBench{keys: *restoreKeys}).fill(conn))
	file := filepath.Join(b.TempDir(), "dump.rdb")
	backup := backupStep{program: binary, args: []string{"backup", "--from", c.Addr(0), "--to", file}}
	mustSucceed(b, backup.measure(b.Context()))

	b.Run("quorate", func(b *testing.B) {
		tool := backupStep{program: binary, args: []string{"restore", "--flush", "--from", file, "--to", c.Addr(0)}}
		var before, peaks []float64
		for b.Loop() {
			// This resets the peak to the current resident memory; see proc(5).
			mustSucceed(b, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", c.Node(0).Pid()), []byte("5"), 0))
			before = append(before, peakMB(b, c.Node(0)))
			mustSucceed(b, tool.measure(b.Context()))
			peaks = append(peaks, peakMB(b, c.Node(0)))
			checkRestoredKeys(b, conn)
		}
		reportRestore(b, tool.times, peaks)
		b.ReportMetric(median(before), "server-before-MB")
		b.ReportMetric(median(tool.peaks)/1e6, "tool-peak-MB")
	})
	mustSucceed(b, c.Kill(0)) // Its snapshots must not compete with Valkey.
	b.Run("valkey", func(b *testing.B) { timeValkeyLoad(b, filepath.Dir(file)) })
}

// timeValkeyLoad measures the start of Valkey in a directory that has a dump.rdb.
func timeValkeyLoad(b *testing.B, dir string) {
	if _, err := exec.LookPath("valkey-server"); err != nil {
		b.Skip(err)
	}
	ports, err := harness.FreePorts(1, 0)
	mustSucceed(b, err)
	r := restart{server: harness.Redis{Program: "valkey-server"}, dir: dir, port: ports[0],
		args: []string{"--save", "", "--bind", "127.0.0.1"}}
	for b.Loop() {
		began := time.Now()
		p, err := r.start()
		mustSucceed(b, err)
		b.Cleanup(func() { mustSucceed(b, p.Kill()) })
		conn, err := awaitReply(b.Context(), p, r.port, "DBSIZE")
		mustSucceed(b, err)
		r.times, r.peaks = append(r.times, time.Since(began).Seconds()), append(r.peaks, peakMB(b, p))
		checkRestoredKeys(b, conn)
		conn.Close()
		mustSucceed(b, p.Kill())
	}
	reportRestore(b, r.times, r.peaks)
}

func reportRestore(b *testing.B, seconds, peaksMB []float64) {
	b.ReportMetric(0, "ns/op") // This hides the total.
	b.ReportMetric(median(seconds), "seconds")
	b.ReportMetric(median(peaksMB), "server-peak-MB")
}

func checkRestoredKeys(b *testing.B, conn *wire.Conn) {
	r, err := conn.Do("DBSIZE")
	if n, _ := r.Int(); err != nil || n != int64(*restoreKeys) {
		b.Fatalf("DBSIZE: got %q, %v, want %d", r.Raw, err, *restoreKeys)
	}
}

func peakMB(b *testing.B, p *harness.Process) float64 {
	peak, err := harness.PeakBytes([]int{p.Pid()})
	mustSucceed(b, err)
	return float64(peak) / 1e6
}

func mustSucceed(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}
