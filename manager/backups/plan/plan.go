// Package plan models the backup settings and results of a database. It only computes from the
// cluster's state, and neither contacts a machine nor starts a job.
//
// [Settings] hold the schedule and the [Location]. A [Record] holds the results of backups, and
// [Tests] those of restore tests. [Next] returns when the next backup is due, and [Late] how
// overdue it is. Schedules are counted in UTC from 1970, so all managers agree on them. Any number
// of missed backups is made up for with one.
package plan

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/state"
)

// Settings are what people want of a database's backups, by the names of Redis Enterprise.
//
// They are an object of their own in the state, as managers of earlier releases would lose them with the next change of the database. Passwords are in it as
// those of the mail server and of the directory are in theirs: the file that has the state on each machine is only for its owner.
type Settings struct {
	On       bool      `json:"backup"`
	Interval int       `json:"backup_interval"`        // seconds
	Offset   int       `json:"backup_interval_offset"` // seconds after 00:00 UTC
	History  int       `json:"backup_history"`         // days for which backups are kept; 0: for ever
	Location *Location `json:"backup_location"`        // nil: none
	// Continuous has the log go to the location, too, all the time: then every moment can be restored.
	Continuous      bool      `json:"backup_continuous"`
	ContinuousSince time.Time `json:"backup_continuous_since,omitzero"`
	// Recipient is the public key for which backups are encrypted; "": they aren't.
	Recipient string `json:"backup_recipient,omitempty"`
	// NoRestoreTest turns the weekly restore test off. It is stored as a separate object, because a
	// manager of an earlier release would drop an unknown field of this one.
	NoRestoreTest bool `json:"-"`
	// Series names the backups of the database at the location, which may have those of others. It stays when the database gets another name.
	Series string `json:"series,omitempty"`
	// Since is when backups were switched on: nobody has missed one before.
	Since time.Time `json:"since,omitzero"`
}

// Names of the objects in the state, in front of the database's number.
const (
	settingsField = "backup:"
	recordField   = "backup_record:"
	testOffField  = "restore_test_off:"
	testsField    = "restore_tests:"
)

// Of returns what is wanted of a database's backups. Nobody has wanted any if there is no location.
func Of(s *state.State, database int) *Settings {
	o := &Settings{}
	s.Other(settingsField+strconv.Itoa(database), o)
	s.Other(testOffField+strconv.Itoa(database), &o.NoRestoreTest)
	return o
}

// Store writes settings into a state that is being changed.
func (o *Settings) Store(s *state.State, database int) error {
	var off any
	if o.NoRestoreTest {
		off = true
	}
	if err := s.SetOther(testOffField+strconv.Itoa(database), off); err != nil {
		return err
	}
	return s.SetOther(settingsField+strconv.Itoa(database), o)
}

// Every returns the time from one backup to the next.
func (o *Settings) Every() time.Duration { return time.Duration(o.Interval) * time.Second }

// Active reports whether backups are made by themselves.
func (o *Settings) Active() bool { return o.On && o.Location != nil && o.Interval > 0 }

// Archived reports whether the database's log goes to the location.
func (o *Settings) Archived() bool { return o.On && o.Continuous && o.Location != nil }

// Archive returns the name of the directory at the location to which a database's log goes. One that went on from a single copy is another server, whose
// log doesn't continue the one before.
func (o *Settings) Archive(d *state.Database) string {
	var recovered time.Time
	if d != nil && d.Loss != nil {
		recovered = d.Loss.At
	}
	return o.ArchiveAt(d, recovered)
}

// ArchiveAt returns the name of the log archive that the database was writing at a given time.
func (o *Settings) ArchiveAt(d *state.Database, at time.Time) string {
	name := o.Series + "-log"
	if d != nil && d.Loss != nil {
		for _, recovered := range slices.Backward(append(slices.Clip(d.Loss.Earlier), d.Loss.At)) {
			if !at.Before(recovered) {
				return name + "-" + strconv.FormatInt(recovered.Unix(), 10)
			}
		}
	}
	return name
}

// ArchiveFiles is how the names of files begin by which servers get into the places of their archives.
const ArchiveFiles = "archive-place-"

// ArchiveFile returns the name of the one of a database. It is another one whenever the place or the way to get in is, as servers read it once.
func (o *Settings) ArchiveFile(d *state.Database) string {
	text, err := json.Marshal(o.Location)
	if err != nil {
		panic("plan: " + err.Error()) // these are texts
	}
	sum := sha256.Sum256(append(text, o.Archive(d)...))
	return ArchiveFiles + hex.EncodeToString(sum[:6])
}

// Forgotten returns the names of objects of databases that are gone.
func Forgotten(s *state.State) (names []string) {
	for name := range s.Others {
		for _, begin := range []string{settingsField, recordField, testOffField, testsField} {
			id, err := strconv.Atoi(strings.TrimPrefix(name, begin))
			if strings.HasPrefix(name, begin) && err == nil && s.Databases[id] == nil {
				names = append(names, name)
			}
		}
	}
	return names
}
