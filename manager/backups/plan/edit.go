package plan

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/quorate/quorate/agekeys"
	"github.com/quorate/quorate/manager/state"
)

// This file applies the backup fields of a REST request to a database's Settings: the schedule,
// retention, location, encryption key (the age "recipient"), and continuous backup, which archives
// the log for point-in-time restores.

// Fields lists the writable backup fields of the API's database object.
var Fields = []string{"backup", "backup_interval", "backup_interval_offset", "backup_history", "backup_location", "backup_continuous", "backup_recipient", "backup_restore_test"}

const (
	day = 24 * 60 * 60 // seconds
	// minInterval gives a backup time to finish before the next one starts.
	minInterval = 5 * 60
	maxInterval = 31 * day
	maxHistory  = 100 * 365 // days
)

// Edit returns a copy of the settings with a request's fields applied. No field may be null.
// Setting the first location is enough to enable daily backups. draw returns a random number in [0,
// below), which becomes the default offset. For owner, see Location.Owner.
func (o *Settings) Edit(fields map[string]json.RawMessage, owner bool, draw func(below int) int, now time.Time) (*Settings, *state.Problem) {
	is, tested := *o, !o.NoRestoreTest
	for name, into := range map[string]any{"backup": &is.On, "backup_interval": &is.Interval, "backup_interval_offset": &is.Offset, "backup_history": &is.History, "backup_continuous": &is.Continuous, "backup_recipient": &is.Recipient, "backup_restore_test": &tested} {
		if text := fields[name]; text != nil && json.Unmarshal(text, into) != nil {
			return nil, state.Invalid("invalid_param", "%s: invalid value %.80s", name, text)
		}
	}
	is.NoRestoreTest = !tested
	if text := bytes.TrimSpace(fields["backup_location"]); string(text) == `""` {
		is.Location = nil
	} else if text != nil {
		to, problem := ReadLocation(text, o.Location, owner)
		if problem != nil {
			return nil, problem
		}
		is.Location = to
		is.On = is.On || fields["backup"] == nil && o.Location == nil
	}
	if fields["backup"] == nil && is.Location == nil {
		is.On = false
	}
	if is.Interval == 0 && is.On {
		is.Interval = day
	}
	if fields["backup_interval_offset"] == nil && is.Interval > 0 && (is.Interval != o.Interval) {
		is.Offset = draw(is.Interval)
	}
	if is.Archived() && (!o.Archived() || is.Location.Shown() != o.Location.Shown()) {
		is.ContinuousSince = now.UTC().Truncate(time.Second)
	}
	if is.On && !o.On {
		is.Since = now.UTC().Truncate(time.Second)
	}
	if problem := is.check(); problem != nil {
		return &is, problem
	}
	// Only a new key is parsed, so that a malformed stored one does not block other changes.
	if is.Recipient != "" && is.Recipient != o.Recipient {
		if _, err := agekeys.Recipients(is.Recipient); err != nil {
			return &is, state.Invalid("invalid_param", "backup_recipient: %.80q is not a valid age public key: copy the whole output of age-keygen -y", is.Recipient)
		}
	}
	return &is, nil
}

var recipient = regexp.MustCompile(`^age1[0-9a-z]+$`)

// check validates the settings.
func (o *Settings) check() *state.Problem {
	switch {
	case o.On && o.Location == nil:
		return state.Invalid("missing_backup_location", "backup_location is required to enable backups")
	case o.Continuous && o.Location != nil && !o.Location.archivable():
		return state.Invalid("invalid_backup_location", "backup_continuous: all machines of the database write to the location, so a path must be absolute, such as a directory that all have mounted. Only the system user running a manager may choose such a path or an SFTP location, on that machine")
	case o.Interval != 0 && (o.Interval < minInterval || o.Interval > maxInterval):
		return state.Invalid("missing_backup_interval", "backup_interval: %d must be between %d and %d seconds", o.Interval, minInterval, maxInterval)
	case o.Offset != 0 && (o.Offset < 0 || o.Offset >= o.Interval):
		return state.Invalid("invalid_param", "backup_interval_offset: %d must be at least 0 and less than backup_interval (%d seconds)", o.Offset, o.Interval)
	case o.History < 0 || o.History > maxHistory:
		return state.Invalid("invalid_param", "backup_history: %d must be between 0 and %d days", o.History, maxHistory)
	case o.Recipient != "" && !recipient.MatchString(o.Recipient):
		// Do not quote the value: it may be the private key.
		return state.Invalid("invalid_param", "backup_recipient: expected an age public key, which begins with age1")
	}
	return nil
}

// Differs describes the changes from was for the log, without the values of secrets. It returns ""
// if nothing has changed.
func (o *Settings) Differs(was *Settings) string {
	var all []string
	add := func(name string, before, now any) {
		if before != now {
			all = append(all, fmt.Sprintf("%s %v, was %v", name, now, before))
		}
	}
	add("backup", was.On, o.On)
	add("backup_interval", was.Interval, o.Interval)
	add("backup_interval_offset", was.Offset, o.Offset)
	add("backup_history", was.History, o.History)
	add("backup_continuous", was.Continuous, o.Continuous)
	add("backup_restore_test", !was.NoRestoreTest, !o.NoRestoreTest)
	add("backup_recipient", none(was.Recipient), none(o.Recipient))
	before, now := none(was.Location.Shown()), none(o.Location.Shown())
	if add("backup_location", before, now); before == now && o.Location != nil && *o.Location != *was.Location {
		all = append(all, "backup_location credentials changed")
	}
	return strings.Join(all, "; ")
}

func none(text string) string {
	if text == "" {
		return "none"
	}
	return text
}
