package plan

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/state"
)

// This file records and schedules restore tests. Once a week, a job restores a database's newest
// backup and its log archive into a scratch server, so that an unusable backup is found before it
// is needed. A failed test is repeated sooner, with backoff.

// The schedule of restore tests.
const (
	testEvery    = 7 * 24 * time.Hour
	firstTest    = time.Hour // after the first good backup, so that the archive has restore points
	firstRetry   = time.Hour // after a failure; it doubles up to longestRetry
	longestRetry = 24 * time.Hour
	testGrace    = 24 * time.Hour // until a test that is due counts as overdue
)

// Tests records the restore tests of a database at one backup location.
type Tests struct {
	Place string `json:"place"`
	// Since is when the weekly schedule began. It is zero while no tests are scheduled.
	Since time.Time `json:"since,omitzero"`
	// Started is when the last test began, if that test has not passed.
	Started time.Time `json:"started,omitzero"`
	// Passed is the last test that succeeded, or nil.
	Passed *Passed `json:"passed,omitempty"`
	// Failed, Reason and Failures describe the failures since the last success.
	Failed   time.Time `json:"failed,omitzero"`
	Reason   string    `json:"reason,omitempty"`
	Failures int       `json:"failures,omitempty"`
	// Damaged names the latest backups that failed a test. A listing of the location checks only
	// file sizes, and could show them as good.
	Damaged []string `json:"damaged,omitempty"`
}

// mostDamaged bounds Tests.Damaged.
const mostDamaged = 32

// NoteDamage records that a backup cannot be restored. If it is the last good one of the record,
// the next backup becomes due.
func (t *Tests) NoteDamage(r *Record, backup string) {
	if !slices.Contains(t.Damaged, backup) {
		t.Damaged = append(t.Damaged[max(0, len(t.Damaged)+1-mostDamaged):], backup)
	}
	if r.Good != nil && strings.Contains(r.Good.Text, backup) {
		r.Good.Damaged = true
	}
}

// Passed is a restore test that succeeded.
type Passed struct {
	Time time.Time `json:"time"`
	// FilesOnly is true if the backup or the archive was not restored: only its files were checked.
	FilesOnly bool   `json:"files_only"`
	Text      string `json:"description"`
}

// TestsOf returns the tests of a database at its current location. Results from an earlier location
// say nothing about this one, and are dropped.
func TestsOf(s *state.State, database int) *Tests {
	t, place := &Tests{}, Of(s, database).Location.Shown()
	if s.Other(testsField+strconv.Itoa(database), t); t.Place != place {
		return &Tests{Place: place}
	}
	return t
}

// Store writes the record into a state that is being changed.
func (t *Tests) Store(s *state.State, database int) error {
	return s.SetOther(testsField+strconv.Itoa(database), t)
}

// Tested reports whether a database's backups are to be tested every week.
func Tested(o *Settings, r *Record) bool {
	return o.Active() && !o.NoRestoreTest && r.Good != nil && r.Good.Place == o.Location.Shown()
}

// scheduled returns when the next success is expected. A recorded time that is far in the future
// comes from a wrong clock, and must not postpone tests.
func (t *Tests) scheduled(now time.Time) time.Time {
	next := t.Since.Add(firstTest)
	if t.Passed != nil && t.Passed.Time.Add(testEvery).After(next) {
		next = t.Passed.Time.Add(testEvery)
	}
	if next.After(now.Add(testEvery + testGrace)) {
		return now
	}
	return next
}

// Next returns when the next test is due, or the zero time if none is scheduled.
func (t *Tests) Next(now time.Time) time.Time {
	if t.Since.IsZero() {
		return time.Time{}
	}
	next := t.scheduled(now)
	retry := t.Started.Add(min(firstRetry<<min(max(t.Failures-1, 0), 10), longestRetry))
	if !t.Started.IsZero() && !t.Started.After(now.Add(testGrace)) && (t.Failures > 0 || retry.After(next)) {
		return retry
	}
	return next
}

// TestHealth is what alerts and metrics need to know about restore tests.
type TestHealth struct {
	Passed  *Passed // nil: no test has succeeded
	Reason  string  // why the last test failed; "": it did not fail
	Overdue bool    // a success was expected more than a day ago
}

// TestHealthOf returns the zero value for a database whose tests are turned off.
func TestHealthOf(s *state.State, database int, now time.Time) TestHealth {
	t := TestsOf(s, database)
	if !Tested(Of(s, database), RecordOf(s, database)) {
		return TestHealth{}
	}
	return TestHealth{Passed: t.Passed, Reason: t.Reason, Overdue: !t.Since.IsZero() && now.Sub(t.scheduled(now)) > testGrace}
}
