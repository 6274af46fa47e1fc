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

// Settings is the backup configuration of a database, with the field names of Redis Enterprise.
//
// It is a separate object in the state, because managers of earlier releases would drop unknown
// fields when they update the database. Like the SMTP and LDAP passwords, its credentials are
// protected by the permissions of each machine's state file.
type Settings struct {
	On       bool      `json:"backup"`
	Interval int       `json:"backup_interval"`        // seconds
	Offset   int       `json:"backup_interval_offset"` // seconds after 00:00 UTC
	History  int       `json:"backup_history"`         // retention in days; 0: unlimited
	Location *Location `json:"backup_location"`        // nil: none
	// Continuous also writes a log archive to the location, for point-in-time restores.
	Continuous      bool      `json:"backup_continuous"`
	ContinuousSince time.Time `json:"backup_continuous_since,omitzero"`
	// Recipient is the public key for which backups are encrypted, or "" for no encryption.
	Recipient string `json:"backup_recipient,omitempty"`
	// NoRestoreTest turns the weekly restore test off. It is stored as a separate object, because a
	// manager of an earlier release would drop an unknown field of this one.
	NoRestoreTest bool `json:"-"`
	// Series is the name prefix that identifies this database's backups in a shared location.
	// It stays the same if the database is renamed or the location changes.
	Series string `json:"series,omitempty"`
	// Since is when backups were enabled. The first backup is overdue from then on.
	Since time.Time `json:"since,omitzero"`
}

// The prefixes of state fields. The database's ID follows.
const (
	settingsField = "backup:"
	recordField   = "backup_record:"
	testOffField  = "restore_test_off:"
	testsField    = "restore_tests:"
)

// Of returns a database's backup settings. Location is nil if none is configured.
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

// Active reports whether scheduled backups are enabled.
func (o *Settings) Active() bool { return o.On && o.Location != nil && o.Interval > 0 }

// Archived reports whether the log archive is enabled.
func (o *Settings) Archived() bool { return o.On && o.Continuous && o.Location != nil }

// Archive returns the directory of a database's current log archive within the location. A database
// recovered from a single replica gets a new directory, because its log does not continue the
// previous one.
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

// ArchiveFiles is the name prefix of the files from which servers read the location and credentials
// of their log archive.
const ArchiveFiles = "archive-place-"

// ArchiveFile returns the name of a database's archive location file. The name changes with the
// location and its credentials, because servers read the file only once.
func (o *Settings) ArchiveFile(d *state.Database) string {
	text, err := json.Marshal(o.Location)
	if err != nil {
		panic("plan: " + err.Error()) // unreachable: a Location always marshals
	}
	sum := sha256.Sum256(append(text, o.Archive(d)...))
	return ArchiveFiles + hex.EncodeToString(sum[:6])
}

// Forgotten returns the names of this package's state fields that belong to deleted databases.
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
