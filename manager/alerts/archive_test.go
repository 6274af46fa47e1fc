package alerts

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/survey"
)

// TestArchiveFailing checks that a lasting error of any member's log archive raises an alert with
// the server's reason, and that a short error or the status pending does not.
func TestArchiveFailing(t *testing.T) {
	f := begin(t)
	d := &state.Database{ID: 1, Wanted: state.Wanted{Name: "orders"}, Members: []*state.Member{{ID: 1, Machine: 1}, {ID: 2, Machine: 2}, {ID: 3, Machine: 3}}}
	report := func(status, reason string) {
		now := &survey.Survey{Machines: map[int]*host.Report{}}
		for i, info := range []map[string]string{
			{"quorate_archive_last_write_status": status, "quorate_archive_last_error": reason},
			{"quorate_archive_last_write_status": "ok"},
		} {
			now.Machines[i+1] = &host.Report{Members: map[string]*host.Figures{state.ServerName(1, d.Members[i]): {Info: info}}}
		}
		f.c.Databases[0].ArchiveError = knownOf(now, d).ArchiveError
	}
	report("err", "access is denied")
	f.after(4 * time.Minute)
	report("pending", "")
	f.after(10 * time.Minute)
	f.want("a short error", "")
	report("err", "access is denied")
	f.after(6 * time.Minute)
	f.want("a lasting error", "bdb_log_archive_failing-1", "bdb_log_archive_failing")
	events, err := f.Events(t.Context(), 1, time.Time{}, time.Now())
	if err != nil || len(events) != 1 || !strings.Contains(events[0].Text, "access is denied") {
		t.Errorf("%+v, %v", events, err)
	}
	report("ok", "")
	f.after(10 * time.Minute)
	f.want("after recovery", "", "bdb_log_archive_failing", "bdb_log_archive_failing")
}
