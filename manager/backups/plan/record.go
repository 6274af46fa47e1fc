package plan

import (
	"strconv"
	"time"

	"github.com/quorate/quorate/manager/state"
)

// Record is what has come of a database's backups.
type Record struct {
	// Action is the job that makes one, until its end was noted here; "": there is none.
	Action string `json:"action,omitempty"`
	// Recipient is the public key for which the last attempt was started; "": none.
	Recipient string `json:"recipient,omitempty"`
	// Good is the last one that was read back and checked; nil: there is none yet.
	Good *Good `json:"good,omitempty"`
	// Failed is when the last attempt has failed, Reason why, and Failures how many have since the last good one.
	Failed   time.Time `json:"failed,omitzero"`
	Reason   string    `json:"reason,omitempty"`
	Failures int       `json:"failures,omitempty"`
	// Restore is what the database is to have as soon as it is there; nil: nothing.
	Restore *Restore `json:"restore,omitempty"`
	// Reset is from when on people want to know how exports, imports and backups have ended, by their kinds.
	Reset map[state.ActionKind]time.Time `json:"reset,omitempty"`
}

// Good is a backup that can be restored.
type Good struct {
	Began time.Time `json:"began"` // all that was acknowledged before is in it
	Ended time.Time `json:"ended"`
	Place string    `json:"place"` // as people may see it
	Text  string    `json:"text"`  // what the command has said of it
	// Recipient is the public key for which it is encrypted; "": it is not encrypted.
	Recipient string `json:"recipient,omitempty"`
	// Damaged is set when a restore test has found it damaged or missing since.
	Damaged bool `json:"damaged,omitempty"`
}

// Restore says which data a database gets from the backups of one, also of itself.
type Restore struct {
	Of     int       `json:"of"`               // the database that was saved
	Backup string    `json:"backup,omitempty"` // the name of one; "": the newest good one
	Time   time.Time `json:"time,omitzero"`    // a moment of the archive; zero: a backup is meant
	Who    string    `json:"who,omitempty"`    // wants it
}

// RecordOf returns that of a database.
func RecordOf(s *state.State, database int) *Record {
	r := &Record{}
	s.Other(recordField+strconv.Itoa(database), r)
	return r
}

// Store writes a record into a state that is being changed.
func (r *Record) Store(s *state.State, database int) error {
	return s.SetOther(recordField+strconv.Itoa(database), r)
}

// lost is what is said of a job that nobody knows any more.
const lost = "the outcome is no longer known"

// Ended reports whether the job has ended, or is forgotten, and that isn't noted yet.
func (r *Record) Ended(s *state.State) bool {
	a := s.Actions[r.Action]
	return r.Action != "" && (a == nil || a.Status != state.ActionRunning)
}

// Note takes in how the job has ended. place is where the backup is, as people may see it.
func (r *Record) Note(s *state.State, place string, now time.Time) {
	a := s.Actions[r.Action]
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
