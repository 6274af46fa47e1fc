package actions

import (
	"fmt"
	"path/filepath"

	"github.com/quorate/quorate/internal/bytesize"
	"github.com/quorate/quorate/internal/report"
	"github.com/quorate/quorate/manager/jobs"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// This file turns what a finished job left in its directory into the summary and the warnings that
// users see in the list of actions and in the event log. A job runs a tool, such as "quorate
// backup", as a separate process, so its result reaches the manager only through files.

// resultFile is where a tool saves its result. A job's directory is its working directory.
const resultFile = "result.json"

// resultOf returns the result and the standard output of the job in a directory.
func resultOf(dir string) (r *report.Result, output string) {
	if o := jobs.Look(dir).Outcome; o != nil {
		output = o.Output
	}
	log, _ := jobs.ReadLog(dir, 1<<20) // Needed only if there is no result file.
	r = report.Load(filepath.Join(dir, resultFile), output, string(log))
	if r.Unfinished = jobs.Clean(r.Unfinished); r.Unfinished != "" {
		r.Warn(r.Unfinished)
	}
	for i, text := range r.Warnings {
		r.Warnings[i] = jobs.Clean(text)
	}
	return r, output
}

// warningEvents returns an event for each warning of a job.
func warningEvents(a *state.Action) (all []system.Event) {
	for _, text := range a.Result.Warnings {
		e := event(a, "warning", "WARNING")
		e.Text = text
		all = append(all, e)
	}
	return all
}

// backupResult describes the location and size of a backup.
func backupResult(r *report.Result) string {
	b := r.Backup
	if b == nil {
		return "done"
	}
	text := fmt.Sprintf("backup %s, keys: %d, of which %d expire, size: %d bytes", b.Location, b.Keys, b.Expires, b.Bytes)
	if b.Bytes >= 10<<10 {
		text += " (" + bytesize.Text(b.Bytes) + ")"
	}
	return text
}

// importResult returns how many keys exist now, and why the others do not.
func importResult(r *report.Result) string {
	n := r.Restore
	if n == nil {
		return "done"
	}
	text := fmt.Sprintf("restored %d of %d keys", n.Restored, n.Keys)
	add := func(count int64, what string) {
		if count > 0 {
			text += fmt.Sprintf(", %d %s", count, what)
		}
	}
	add(n.Expired, "expired")
	add(n.Missing, "evicted or deleted")
	add(n.Skipped, "skipped as unsupported")
	return text
}
