package actions

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/jobs"
	"github.com/quorate/quorate/manager/place"
	"github.com/quorate/quorate/manager/restoretest"
	"github.com/quorate/quorate/manager/state"
)

// This file has the manager's hooks for a restore test, which proves that backups are usable before
// anyone needs them. The hooks check that there is a backup to test, build the job's command line,
// keep its memory limit up to date, and record its outcome for the weekly schedule and for alerts.

// RestoreTest is the kind of job that restores a database's newest backup and its log archive into
// a scratch server. Package restoretest is its program.
const RestoreTest state.ActionKind = "restore-test"

func checkRestoreTest(s *state.State, r *Request, a *state.Action) error {
	if err := checkScheduled(s, r, a); err != nil {
		return err
	}
	t := plan.TestsOf(s, r.Database)
	if good := plan.RecordOf(s, r.Database).Good; good == nil || good.Place != t.Place {
		return state.Invalid("backup_not_found", "there is no good backup at %s to test: take a backup first", t.Place)
	}
	t.Started = time.Now().UTC().Truncate(time.Second)
	return t.Store(s, r.Database)
}

func restoreTestArgs(h *Host, s *state.State, a *state.Action) ([]string, error) {
	id := a.Databases[0]
	o := plan.Of(s, id)
	if o.Location == nil {
		return nil, errors.New("the database no longer has a backup location")
	}
	spec := restoretest.Spec{Series: o.Series, Encrypted: o.Recipient != "", Grant: h.grantFile(a)}
	if good := plan.RecordOf(s, id).Good; good != nil {
		spec.Expected = regexp.MustCompile(regexp.QuoteMeta(o.Series) + `-\d{8}T\d{6}Z`).FindString(good.Text)
	}
	var err error
	if spec.Location, err = h.locationArg(a, "location", o.Location, ""); err != nil {
		return nil, err
	}
	if o.Archived() {
		l := *o.Location
		spec.ArchiveID = o.Archive(s.Databases[id])
		l.Filename = filepath.Join(l.Filename, spec.ArchiveID)
		if spec.Archive, err = h.locationArg(a, "archive", &l, ""); err != nil {
			return nil, err
		}
	}
	text, err := json.Marshal(spec)
	return []string{"manager", restoretest.Word, string(text)}, errors.Join(err, grantMemory(h, s, a))
}

func (h *Host) grantFile(a *state.Action) string {
	return filepath.Join(h.Dir, jobsDir, a.ID, "memory")
}

// grantMemory tells the job how much of the machine's memory no database has currently reserved.
// Placement ignores the job, so a new database never waits for it: the job yields instead.
func grantMemory(h *Host, s *state.State, a *state.Action) error {
	if err := os.MkdirAll(filepath.Dir(h.grantFile(a)), 0o700); err != nil {
		return err
	}
	return restoretest.Grant(h.grantFile(a), max(0, place.Free(s, a.Machine)))
}

func restoreTestResult(output string) string {
	r := restoretest.Result{}
	if err := json.Unmarshal([]byte(output), &r); err != nil {
		return "unreadable result: " + err.Error()
	}
	return r.Text
}

// noteRestoreTest records how a test ended. A cancelled test is neither a success nor a failure.
func noteRestoreTest(s *state.State, a *state.Action, output string) error {
	id, r := a.Databases[0], restoretest.Result{}
	t := plan.TestsOf(s, id)
	switch {
	case s.Databases[id] == nil || t.Started.IsZero() || a.Status == state.ActionCancelled:
		return nil // Started is zero if the location has changed meanwhile
	case a.Status == state.ActionCompleted && json.Unmarshal([]byte(output), &r) == nil:
		t = &plan.Tests{Place: t.Place, Since: t.Since, Damaged: t.Damaged, Passed: &plan.Passed{Time: a.Ended, FilesOnly: r.FilesOnly, Text: jobs.Clean(r.Text)}}
	default:
		t.Failed, t.Reason = a.Ended, a.Text
		t.Failures++
		if lost := restoretest.LostBackup(a.Text); lost != "" {
			record := plan.RecordOf(s, id)
			t.NoteDamage(record, lost)
			if err := record.Store(s, id); err != nil {
				return err
			}
		}
	}
	return t.Store(s, id)
}
