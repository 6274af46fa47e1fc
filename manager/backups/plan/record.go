package plan

import (
	"cmp"
	"strconv"
	"time"

	"github.com/quorate/quorate/manager/state"
)

// Record holds the results of a database's backups.
type Record struct {
	// Action is the ID of the current backup job until Note records its outcome, or "".
	Action string `json:"action,omitempty"`
	// Recipient is the public key for which the last attempt was started; "": none.
	Recipient string `json:"recipient,omitempty"`
	// Place is the location for which Action was started. Earlier releases leave it empty.
	Place string `json:"place,omitempty"`
	// Good is the last backup that was read back and verified, or nil.
	Good *Good `json:"good,omitempty"`
	// Failed and Reason describe the last failure. Failures counts those since the last good
	// backup.
	Failed   time.Time `json:"failed,omitzero"`
	Reason   string    `json:"reason,omitempty"`
	Failures int       `json:"failures,omitempty"`
	// Restore is the restore to start once this new database is active, or nil.
	Restore *Restore `json:"restore,omitempty"`
	// Reset holds when the status of each kind of job was last reset. The status fields of the API
	// ignore earlier outcomes.
	Reset map[state.ActionKind]time.Time `json:"reset,omitempty"`
}

// Good is a backup that can be restored.
type Good struct {
	Began time.Time `json:"began"` // the backup contains all writes acknowledged before this time
	Ended time.Time `json:"ended"`
	Place string    `json:"place"` // the location, without credentials
	Text  string    `json:"text"`  // the job's summary
	// Recipient is the public key for which it is encrypted; "": it is not encrypted.
	Recipient string `json:"recipient,omitempty"`
	// Damaged is set when a restore test has found it damaged or missing since.
	Damaged bool `json:"damaged,omitempty"`
}

// Restore selects the data to restore from the backups of the same or another database.
type Restore struct {
	Of     int       `json:"of"`               // the ID of the source database
	Backup string    `json:"backup,omitempty"` // a backup's name; "": the newest good one
	Time   time.Time `json:"time,omitzero"`    // a restore point in the log archive; zero: use a backup
	Who    string    `json:"who,omitempty"`    // the requesting user
}

// RecordOf returns a database's record.
func RecordOf(s *state.State, database int) *Record {
	r := &Record{}
	s.Other(recordField+strconv.Itoa(database), r)
	return r
}

// Store writes a record into a state that is being changed.
func (r *Record) Store(s *state.State, database int) error {
	return s.SetOther(recordField+strconv.Itoa(database), r)
}

// lost is the failure reason for a job that is no longer in the state.
const lost = "the outcome is no longer known"

// Ended reports whether the backup job has ended or expired, and Note has yet to record that.
func (r *Record) Ended(s *state.State) bool {
	a := s.Actions[r.Action]
	return r.Action != "" && (a == nil || a.Status != state.ActionRunning)
}

// Note records the outcome of the backup job. place is the current location without credentials,
// which is used only if the record has none.
func (r *Record) Note(s *state.State, place string, now time.Time) {
	a := s.Actions[r.Action]
	place, r.Place = cmp.Or(r.Place, place), ""
	if r.Action = ""; a != nil && a.Status == state.ActionCompleted {
		r.Good = &Good{Began: a.Began, Ended: a.Ended, Place: place, Text: a.Text, Recipient: r.Recipient}
		r.Failed, r.Reason, r.Failures = time.Time{}, "", 0
		return
	}
	r.Failed, r.Reason = now.UTC().Truncate(time.Second), lost
	if r.Failures++; a == nil {
		return
	}
	if r.Reason = a.Text; a.Status == state.ActionCancelled {
		r.Reason = "it was canceled"
	}
}
