package backups

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/actions"
	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/state"
)

// backedUp returns a cluster whose database 1 has a good backup.
func backedUp(t *testing.T) *managers {
	m := &managers{Cluster: saved(t, 1)}
	for _, ended := range []bool{false, true} {
		if ended {
			end(t, m.Cluster, 1, state.ActionCompleted, "keys: 3")
		}
		if was, err := step(t, m.Cluster, 1, all); !was || err != nil {
			t.Fatalf("%t, %v", was, err)
		}
	}
	return m
}

func (m *managers) edit(t *testing.T, edit func(*plan.Settings, *plan.Tests)) {
	m.Set(t, func(s *state.State) {
		o, tests := plan.Of(s, 1), plan.TestsOf(s, 1)
		edit(o, tests)
		if o.Store(s, 1) != nil || tests.Store(s, 1) != nil {
			t.Fatal("cannot store the settings")
		}
	})
}

// TestNewRecipient: a backup is due as soon as the key changes, also while one for the old key runs.
func TestNewRecipient(t *testing.T) {
	m := backedUp(t)
	m.edit(t, func(o *plan.Settings, _ *plan.Tests) { o.Recipient = "age1a" })
	if was, err := step(t, m.Cluster, 1, all); !was || err != nil {
		t.Fatalf("no backup for the new key: %t, %v", was, err)
	}
	m.edit(t, func(o *plan.Settings, _ *plan.Tests) { o.Recipient = "age1b" })
	end(t, m.Cluster, 1, state.ActionCompleted, "keys: 3")
	if _, err := step(t, m.Cluster, 1, all); err != nil || !due(m.State(), 1, time.Now()) {
		t.Errorf("a backup for the previous key counts: %v", err)
	}
}

// TestRestoreTestSchedule: tests run weekly unless turned off, and block no other job.
func TestRestoreTestSchedule(t *testing.T) {
	m := backedUp(t)
	task, now := RestoreTestTask(m, m), time.Now()
	starts := func() bool {
		for task.Due(m.State(), 1) {
			if err := task.Step(t.Context(), m.State(), 1); err != nil {
				t.Fatal(err)
			}
		}
		return runningTest(m.State(), 1) != nil
	}
	passed := func(days int) {
		m.edit(t, func(o *plan.Settings, tests *plan.Tests) {
			o.NoRestoreTest, tests.Since, tests.Passed = false, now.AddDate(0, -1, 0), &plan.Passed{Time: now.AddDate(0, 0, -days)}
		})
	}
	if starts() || restoreTestOf(m.State(), 1, now).Next == nil {
		t.Fatal("the first test must be scheduled, and not start at once")
	}
	if passed(6); starts() || plan.TestHealthOf(m.State(), 1, now).Overdue {
		t.Fatal("a test is due after six days")
	}
	if passed(9); !plan.TestHealthOf(m.State(), 1, now).Overdue {
		t.Error("no test for nine days is not overdue")
	}
	if m.edit(t, func(o *plan.Settings, _ *plan.Tests) { o.NoRestoreTest = true }); starts() || plan.TestHealthOf(m.State(), 1, now).Overdue {
		t.Fatal("a test is due although tests are turned off")
	}
	if passed(8); !starts() {
		t.Fatal("no test after eight days")
	}
	if got := ask(t, m, "POST /v1/bdbs/1/backups", ""); !strings.Contains(got, "action_uid") {
		t.Errorf("a backup waits for the test: %s", got)
	}
	m.Set(t, func(s *state.State) {
		a := runningTest(s, 1)
		a.End(state.ActionFailed, "damaged", now)
		if err := actions.Find(a.Kind).Ended(s, a, ""); err != nil {
			t.Fatal(err)
		}
	})
	if h := plan.TestHealthOf(m.State(), 1, now); starts() || h.Reason != "damaged" || h.Passed == nil {
		t.Errorf("after a failure: %+v", h)
	}
}

// TestArchiveStatus: the status is ok only if every server has checked the archive.
func TestArchiveStatus(t *testing.T) {
	o := &plan.Settings{On: true, Continuous: true, Location: &plan.Location{Type: "mount_point", Path: "/x"}}
	info := func(status, until string) map[string]string {
		return map[string]string{"quorate_archive_enabled": "1", "quorate_archive_last_write_status": status, "quorate_archive_restorable_until": until}
	}
	for _, c := range [][3]string{{"ok", "9000", ArchiveOK}, {"ok", "0", ArchivePending}, {"ok", "", ArchiveUnchecked}, {"pending", "9000", ArchivePending}, {"err", "9000", ArchiveFailed}} {
		a := archiveOf(o, &state.Database{}, []map[string]string{info(c[0], c[1]), info("ok", "9000")}, time.Now())
		if a.Status != c[2] || a.To.Unix() > 9 {
			t.Errorf("%v: %+v", c, a)
		}
	}
}

// TestSelection: bad or encrypted selections from a location are refused before a job starts.
func TestSelection(t *testing.T) {
	m := &managers{Cluster: saved(t, 1), stored: `{"archives":[{"id":"a-log"},{"id":"b-log","encrypted":true}]}`}
	const from = `{"dataset_import_sources":["s3://k:hush@b/x?endpoint=http://127.0.0.1:1"],`
	for _, c := range [][3]string{
		{"restore", `{"time":"","replace":true}`, "parsing time"},
		{"restore", `{"time":"0001-01-01T00:00:00Z","replace":true}`, "is not a restore point"},
		{"restore", `{"backup":"","replace":true}`, "backup is empty"},
		{"import", from + `"time":"2026-12-21T14:03:20Z"}`, "choose one of a-log, b-log"},
		{"import", from + `"backup":"../x"}`, "is not a name"},
		{"import", from + `"backup":"x","archive":"a-log"}`, "choose either"},
		{"import", from + `"archive":"b-log","time":"2026-12-21T14:03:20Z"}`, "--from 's3://b/x/b-log?endpoint=http://127.0.0.1:1' --at 2026-12-21T14:03:20Z"},
		{"import", from + `"archive":"a-log"}`, "Import was triggered"},
	} {
		if got := ask(t, m, "POST /v1/bdbs/1/actions/"+c[0], c[1]); !strings.Contains(got, c[2]) || strings.Contains(got, "hush") {
			t.Errorf("%s: %s, want %s", c[1], got, c[2])
		}
	}
}
