package admin

import (
	"fmt"
	"time"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/transport"
)

func infoPersistence(a *Admin, _ *transport.Session, f *fields) {
	saving, status, bytes := 0, "ok", int64(0)
	for _, g := range a.Node.Groups() {
		p := g.Snapshots.Persistence()
		if p.LastErr != nil {
			status = "err"
		}
		if p.Saving {
			saving = 1
		}
		bytes += p.LogBytes
	}
	loading := 0
	if a.Node.Startup.Loading() || a.Node.Restores.Loading() {
		loading = 1
	}
	f.add("loading", loading)
	f.add("async_loading", 0)
	a.infoRDB(f)
	infoAppendOnly(a, f, saving, status)
	if a.Node.Startup.Loading() {
		infoLoading(a.Node.Startup.Progress(), f)
	}
	infoArchive(a, f)
	f.add("quorate_log_bytes", bytes)                             // bytes added to the log since the last snapshots
	f.add("quorate_fsync_policy", a.Config.Current().AppendFsync) // effective value of `appendfsync`
}

// infoAppendOnly shows the append-only files, and of the log what would be theirs
// where there are none: rewriting it is taking a snapshot.
func infoAppendOnly(a *Admin, f *fields, saving int, status string) {
	k, on := a.AOF.Figures(), a.AOF.On()
	number := map[bool]int{true: 1}
	ok := map[bool]string{true: "ok", false: "err"}
	seconds := func(d time.Duration) int64 {
		if d < 0 {
			return -1
		}
		return int64(d / time.Second)
	}
	if on {
		saving = number[k.Rewriting]
	}
	if on || !k.RewriteOK { // as when they could not be turned on
		status = ok[k.RewriteOK]
	}
	f.add("aof_enabled", number[on])
	f.add("aof_rewrite_in_progress", saving)
	f.add("aof_rewrite_scheduled", 0)
	f.add("aof_last_rewrite_time_sec", seconds(k.Last))
	f.add("aof_current_rewrite_time_sec", seconds(k.Current))
	f.add("aof_last_bgrewrite_status", status)
	f.add("aof_rewrites", k.Rewrites)
	f.add("aof_rewrites_consecutive_failures", k.Failures)
	f.add("aof_last_write_status", ok[k.WriteOK])
	f.add("aof_last_cow_size", 0)
	f.add("module_fork_in_progress", 0)
	f.add("module_fork_last_cow_size", 0)
	if on {
		f.add("aof_current_size", k.Size)
		f.add("aof_base_size", k.BaseSize)
		f.add("aof_pending_rewrite", 0)
		f.add("aof_buffer_length", k.Waiting)
		f.add("aof_pending_bio_fsync", 0)
		f.add("aof_delayed_fsync", 0)
	}
}

// infoLoading is what INFO says while data is loaded, with Redis's estimates.
func infoLoading(p node.Progress, f *fields) {
	elapsed := int64(time.Since(p.Since).Seconds())
	percent, eta, left := 0.0, int64(1), int64(1)
	if p.Total > 0 {
		percent, left = 100*float64(p.Done)/float64(p.Total), p.Total-p.Done
	} else if p.UsedMemory > 0 {
		percent, left = min(100*float64(p.Done)/float64(p.UsedMemory), 99.99), max(p.UsedMemory-p.Done, 1)
	}
	if elapsed > 0 && percent >= 2 { // before that the estimate is wild, and clients sleep for as long as it says
		eta = elapsed * left / (p.Done + 1)
	}
	f.add("loading_start_time", p.Since.Unix())
	f.add("loading_total_bytes", p.Total)
	f.add("loading_rdb_used_mem", p.UsedMemory)
	f.add("loading_loaded_bytes", p.Done)
	f.add("loading_loaded_perc", fmt.Sprintf("%.2f", percent))
	f.add("loading_eta_seconds", eta)
}
