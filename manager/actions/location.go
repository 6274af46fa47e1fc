package actions

import (
	"encoding/json"
	"errors"
	"path"
	"regexp"
	"strings"
	"time"
	"unicode"

	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/state"
)

// An import is a job that replaces a database's data, by running "quorate restore". It can select a
// backup or a log archive in a location that belongs to no database, for example after the original
// database was lost. The location has a setting of its own instead of "from": a manager of an
// earlier release then fails the job, instead of ignoring the selection and restoring other data.

// checkSelection validates an import with the setting "location".
func checkSelection(r *Request, a *state.Action) error {
	settings := a.Job.Settings
	if err := checkNotEmpty(settings); err != nil {
		return err
	}
	if settings["from"]+settings["of"] != "" {
		return state.Invalid("invalid_param", "location, from and of are mutually exclusive")
	}
	if (settings["backup"] == "") == (settings["archive"]+settings["time"] == "") {
		return state.Invalid("invalid_param", "choose either a backup, or an archive with an optional time")
	}
	for _, field := range []string{"backup", "archive"} {
		if name := settings[field]; strings.HasPrefix(name, ".") || strings.ContainsAny(name, `/\`) || strings.ContainsFunc(name, unicode.IsControl) {
			return state.Invalid("invalid_param", "%s: %.80q is not a name in a backup location: use a name from its listing", field, name)
		}
	}
	if text := settings["time"]; text != "" {
		if at, err := time.Parse(time.RFC3339, text); err != nil || at.Unix() <= 0 || at.After(time.Now()) {
			return state.Invalid("invalid_param", "time: %.40q is not a time in the past, such as 2026-12-21T14:03:20Z", text)
		}
	}
	if err := checkLocations(r, a, "location"); err != nil {
		return err
	}
	_, err := selectedLocation(a)
	return err
}

// checkNotEmpty refuses a selection that is present but empty, as from an unset variable.
func checkNotEmpty(settings map[string]string) error {
	for _, field := range []string{"backup", "archive", "time"} {
		if value, given := settings[field]; given && value == "" {
			return state.Invalid("invalid_param", "%s is empty: give a value, or omit it", field)
		}
	}
	return nil
}

// selectedLocation returns the location that checkSelection has stored.
func selectedLocation(a *state.Action) (*plan.Location, error) {
	var all []*plan.Location
	if err := json.Unmarshal([]byte(a.Job.Settings["location"]), &all); err != nil || len(all) != 1 {
		return nil, errors.Join(err, state.Invalid("invalid_param", "backup, archive and time select from exactly one location, and there are %d", len(all)))
	}
	return all[0], nil
}

// selectionArgs returns the command line that restores the selection.
func selectionArgs(h *Host, a *state.Action, socket string, l plan.Location) ([]string, error) {
	settings := a.Job.Settings
	l.Filename = path.Join(l.Filename, settings["archive"])
	from, err := h.locationArg(a, "from", &l, "")
	args := []string{"restore", "-s", socket, "--flush", "--from", from}
	if name := settings["backup"]; name != "" {
		args = append(args, "--series", name)
	}
	if at := settings["time"]; at != "" {
		args = append(args, "--at", at)
	}
	return args, err
}

// Encrypted returns the refusal to restore encrypted data, with the command that restores it. below
// is a directory in the location, or "". options select the backup or the restore point.
func Encrypted(l *plan.Location, below string, options ...string) error {
	words := append([]string{"--from", l.WithoutSecrets(below)}, options...)
	for i, word := range words {
		if !shellSafe.MatchString(word) {
			words[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return state.Invalid("backup_encrypted", "the backups are encrypted for a key that the managers don't have (backup_recipient). "+
		"Create a database, and restore into it with: quorate restore --identity FILE %s --to HOST:PORT", strings.Join(words, " "))
}

var shellSafe = regexp.MustCompile(`^[\w./:@+-]+$`)
