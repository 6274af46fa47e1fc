package backups

import (
	"cmp"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/actions"
	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/jobs"
	"github.com/quorate/quorate/manager/state"
)

// Progress returns the progress of a job. A nil Progress means that it is unknown.
type Progress func(a *state.Action) jobs.Status

// Shown returns the backup, export and import fields of the API's database object, named as in
// Redis Enterprise. Secrets are masked as *** for all users. An update that contains the masked
// location keeps the stored secrets. The status fields ignore jobs that ended before a user last
// reset them (Reset).
func Shown(s *state.State, database int, far Progress) map[string]any {
	o, r := plan.Of(s, database), plan.RecordOf(s, database)
	all := map[string]any{"backup": o.On, "backup_interval": o.Interval, "backup_interval_offset": o.Offset, "backup_history": o.History, "backup_recipient": o.Recipient, "backup_continuous": o.Continuous,
		"backup_restore_test": !o.NoRestoreTest, "backup_location": o.Location.Masked(), "last_backup_time": nil, "next_backup_time": nil}
	if o.Location == nil {
		all["backup_location"] = nil // avoid a typed nil pointer
	}
	if r.Good != nil {
		all["last_backup_time"] = formatTime(r.Good.Ended)
	}
	if o.Active() {
		all["next_backup_time"] = formatTime(latest(plan.Next(o, r, time.Now()), time.Now()))
	}
	for name, kind := range kinds {
		status, progress, reason, ended := jobStatus(s, database, kind, r, far)
		if all[name+"_status"], all[name+"_progress"], all[name+"_failure_reason"] = status, progress, failureCode(kind, reason); reason == "" {
			all[name+"_failure_reason"] = ""
		}
		all[name+"_warnings"] = []string{}
		if a := newest(s, database, kind); a != nil && a.Ended.After(r.Reset[kind]) {
			all[name+"_warnings"] = append([]string{}, a.Result.Warnings...)
			if kind == actions.Import && reason != "" && a.Result.Reason != "" {
				all["import_failure_reason"] = importReason(a.Result.Reason)
			}
		}
		if all[name+"_failure_description"] = reason; name != "backup" {
			all["last_"+name+"_time"] = ended
		}
	}
	return all
}

// kinds maps the API's field prefixes to kinds of jobs.
var kinds = map[string]state.ActionKind{"backup": actions.Scheduled, "export": actions.Export, "import": actions.Import}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// newest returns a database's running or most recent job of a kind, or nil.
func newest(s *state.State, database int, kind state.ActionKind) (last *state.Action) {
	for _, a := range s.Actions {
		if a.Kind != kind || len(a.Databases) != 1 || a.Databases[0] != database {
			continue
		}
		if a.Status == state.ActionRunning {
			return a
		}
		if last == nil || cmp.Or(a.Began.Compare(last.Began), a.Ended.Compare(last.Ended), strings.Compare(a.ID, last.ID)) > 0 {
			last = a
		}
	}
	return last
}

// jobStatus returns the API status of a database's latest job of a kind. ended is set only if that
// job succeeded and is still listed.
func jobStatus(s *state.State, database int, kind state.ActionKind, r *plan.Record, far Progress) (status string, progress int, reason string, ended any) {
	a := newest(s, database, kind)
	switch {
	case kind == actions.Import && r.Restore != nil:
		return "initializing", 0, "", nil
	// Old jobs expire from the list of actions, so fall back on the record.
	case a == nil && kind == actions.Scheduled && !r.Failed.Before(r.Reset[kind]) && r.Failures > 0:
		return "failed", 0, r.Reason, nil
	case a == nil && kind == actions.Scheduled && r.Good != nil && !r.Good.Ended.Before(r.Reset[kind]):
		return "succeeded", 100, "", nil
	case a == nil, a.Status != state.ActionRunning && !a.Ended.After(r.Reset[kind]):
		if kind == actions.Import {
			return "idle", 0, "", nil
		}
		return "", 0, "", nil
	case a.Status == state.ActionRunning:
		if status = "exporting"; kind == actions.Import {
			status = "importing"
		}
		if far != nil {
			progress = far(a).Percent
		}
		return status, progress, "", nil
	case a.Status == state.ActionCompleted:
		return "succeeded", 100, "", formatTime(a.Ended)
	case a.Status == state.ActionCancelled && a.Result.Unfinished != "":
		return "failed", 0, "it was canceled too late: " + a.Result.Unfinished, nil
	case a.Status == state.ActionCancelled:
		return "failed", 0, "it was canceled", nil
	}
	return "failed", 0, a.Text, nil
}

// importReason converts a tool's failure code to one of the values that the API has released.
func importReason(code string) string {
	switch code, _, _ = strings.Cut(code, ":"); code {
	case "file-corrupted", "download-error", "out-of-memory":
		return code
	case "file-larger-than-mem-limit":
		return "out-of-memory"
	}
	return "general-error"
}

// failureCode maps an error text to a failure reason of Redis Enterprise, which clients may match.
func failureCode(kind state.ActionKind, reason string) string {
	has := func(words ...string) bool {
		for _, w := range words {
			if strings.Contains(strings.ToLower(reason), w) {
				return true
			}
		}
		return false
	}
	switch {
	case kind == actions.Import && has("checksum", "damaged", "no rdb", "isn't an rdb"):
		return "file-corrupted"
	case kind == actions.Import && has("maxmemory", "out of memory", "oom "):
		return "out-of-memory"
	case kind == actions.Import && has("://"):
		return "download-error"
	case kind != actions.Import && has("permission", "denied", "forbidden", "unauthorized"):
		return "no-permission"
	case kind != actions.Import && has("no such file", "not found", "no such bucket", "doesn't exist"):
		return "wrong-file-path"
	}
	return "general-error"
}

// formatTime formats a time as Redis Enterprise does.
func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05Z") }
