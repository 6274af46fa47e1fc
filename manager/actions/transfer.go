package actions

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/report"
	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/state"
)

// This file defines the jobs that read or write backup locations. Command lines are visible to
// other users of the machine, so credentials are passed in private files in the job's directory.
// These files are deleted when the job ends.

// The kinds of jobs that use backup locations. Scheduled logs "backup" events but has a different
// name, because managers of earlier releases would mistake it for a backup to a local path.
const (
	Scheduled state.ActionKind = "scheduled-backup"
	Export    state.ActionKind = "export"
	Import    state.ActionKind = "import"
)

// SkipUnsupported is the setting of an import that leaves out the keys that cannot be imported.
const SkipUnsupported = "skip_unsupported"

// secrets returns the private directory for a job's credentials.
func (h *Host) secrets(a *state.Action) string {
	return filepath.Join(h.Dir, jobsDir, a.ID, "secrets")
}

// socketOf returns the socket of the local member of a job's database.
func (h *Host) socketOf(a *state.Action) (string, error) {
	if socket := h.Socket(a.Databases[0]); socket != "" {
		return socket, nil
	}
	return "", errors.New("the machine no longer has a replica of the database")
}

// locationArg writes a location to the subdirectory name of the job's secrets, and returns the
// command-line argument that refers to it. below is a path inside the location, or "".
func (h *Host) locationArg(a *state.Action, name string, l *plan.Location, below string) (string, error) {
	return l.Hand(filepath.Join(h.secrets(a), name), filepath.Join(h.Dir, backupsDir), below)
}

func checkScheduled(s *state.State, r *Request, _ *state.Action) error {
	if r.Database == 0 {
		return state.Invalid("missing_bdb_uid", "a backup requires a database")
	}
	if plan.Of(s, r.Database).Location == nil {
		return state.Invalid("missing_backup_location", "the database has no backup_location")
	}
	return nil
}

func scheduledArgs(h *Host, s *state.State, a *state.Action) ([]string, error) {
	o := plan.Of(s, a.Databases[0])
	socket, err := h.socketOf(a)
	if o.Location == nil {
		err = errors.New("the database no longer has a backup location")
	}
	if err != nil {
		return nil, err
	}
	to, err := h.locationArg(a, "to", o.Location, "")
	if err != nil {
		return nil, err
	}
	args := []string{"backup", "-s", socket, "--to", to, "--series", o.Series}
	if o.History > 0 {
		args = append(args, "--keep", fmt.Sprintf("%dd", o.History))
	}
	if o.Recipient != "" {
		args = append(args, "--recipient", o.Recipient)
	}
	return args, nil
}

func scheduledEnv(h *Host, s *state.State, a *state.Action) []string {
	return plan.Env(h.secrets(a), plan.Of(s, a.Databases[0]).Location)
}

// checkLocations validates the locations in a setting and replaces the setting with their parsed
// form, which records whether the caller was a machine's owner (plan.Location.Owner).
func checkLocations(r *Request, a *state.Action, setting string) error {
	if r.Database == 0 {
		return state.Invalid("missing_bdb_uid", "this job requires a database")
	}
	text := a.Job.Settings[setting]
	if text == "" {
		return state.Invalid("missing_field", "%s is required: a URL, a path, or an object as in the API", setting)
	}
	if !json.Valid([]byte(text)) {
		quoted, err := json.Marshal(text)
		if err != nil {
			return err
		}
		text = string(quoted)
	}
	all := []json.RawMessage{}
	if json.Unmarshal([]byte(text), &all) != nil { // a single location
		all = []json.RawMessage{json.RawMessage(text)}
	}
	if len(all) == 0 || len(all) > maxSources {
		return state.Invalid("invalid_param", "%s: %d locations given, but 1 to %d are allowed", setting, len(all), maxSources)
	}
	places := []*plan.Location{}
	for _, one := range all {
		l, problem := plan.ReadLocation(one, nil, r.Owner != 0)
		if problem != nil {
			return problem
		}
		places = append(places, l)
	}
	stored, err := json.Marshal(places)
	if err == nil && len(stored) > maxSetting {
		err = state.Invalid("invalid_param", "%s exceeds %d bytes", setting, maxSetting)
	}
	a.Job.Settings[setting] = string(stored)
	return err
}

// maxSources limits the files of one import. It allows one per shard, with a margin.
const maxSources = 2 * state.MaxShards

// locationsOf returns the locations stored in a job's settings or, with the setting "of", the
// backup location of that database.
func locationsOf(s *state.State, a *state.Action) (all []*plan.Location, err error) {
	settings := a.Job.Settings
	if settings["location"] != "" {
		l, err := selectedLocation(a)
		return []*plan.Location{l}, err
	}
	if of, err := strconv.Atoi(settings["of"]); err == nil {
		if l := plan.Of(s, of).Location; l != nil {
			return []*plan.Location{l}, nil
		}
		return nil, fmt.Errorf("database %d no longer has a backup location", of)
	}
	err = json.Unmarshal([]byte(settings["from"]+settings["to"]), &all) // only one is set
	if err == nil && len(all) == 0 {
		err = errors.New("the job's location is no longer known")
	}
	return all, err
}

func locationsEnv(h *Host, s *state.State, a *state.Action) []string {
	all, _ := locationsOf(s, a) // Args has already reported any error
	return plan.Env(h.secrets(a), all...)
}

func exportEnv(h *Host, s *state.State, a *state.Action) []string {
	return append(locationsEnv(h, s, a), report.ExportVariable+"=1")
}

func checkExport(s *state.State, r *Request, a *state.Action) error {
	if err := checkLocations(r, a, "to"); err != nil {
		return err
	}
	all, err := locationsOf(s, a)
	if len(all) > 1 {
		return state.Invalid("invalid_param", "an export writes to one location, but %d were given: start one export for each", len(all))
	}
	return err
}

func exportArgs(h *Host, s *state.State, a *state.Action) ([]string, error) {
	socket, err := h.socketOf(a)
	if err != nil {
		return nil, err
	}
	all, err := locationsOf(s, a)
	if err != nil {
		return nil, err
	}
	name := fmt.Sprintf("%.30s-%s.rdb", a.Name, a.Began.UTC().Format("20060102T150405Z"))
	if strings.HasSuffix(all[0].Shown(), ".rdb") {
		name = ""
	}
	to, err := h.locationArg(a, "to", all[0], name)
	return []string{"backup", "-s", socket, "--to", to}, err
}

func checkImport(s *state.State, r *Request, a *state.Action) error {
	if skip, given := a.Job.Settings[SkipUnsupported]; given && skip != "true" && skip != "false" {
		return state.Invalid("invalid_param", "%s: %.40q must be true or false", SkipUnsupported, skip)
	}
	check := func() error { return checkLocations(r, a, "from") }
	_, located := a.Job.Settings["location"]
	switch settings := a.Job.Settings; {
	case located:
		check = func() error { return checkSelection(r, a) }
	case r.Database == 0:
	case settings["archive"] != "" || settings["of"] == "" && settings["backup"]+settings["time"] != "":
		return state.Invalid("invalid_param", "archive requires location, and backup and time require location or of")
	case settings["of"] != "":
		check = func() error { return CheckStored(s, settings) }
	}
	if err := check(); err != nil {
		return err
	}
	if d := s.Databases[r.Database]; d.Status != state.Active {
		return &state.Problem{Code: "db_busy", Text: fmt.Sprintf("database %d is %s: try again shortly", d.ID, d.Status), Busy: true}
	}
	return nil
}

// CheckStored validates the settings of an import from a database's backups. It does not check
// whether machines are reachable or the database is busy.
func CheckStored(s *state.State, settings map[string]string) error {
	if err := checkNotEmpty(settings); err != nil {
		return err
	}
	of, err := strconv.Atoi(settings["of"])
	o := plan.Of(s, of)
	moment, unclear := time.Parse(time.RFC3339, cmp.Or(settings["time"], time.Now().Format(time.RFC3339)))
	switch {
	case err != nil || s.Databases[of] == nil || of == state.System:
		return state.Invalid("invalid_param", "of: %.40q is not the ID of a database", settings["of"])
	case settings["from"] != "" || settings["backup"] != "" && settings["time"] != "":
		return state.Invalid("invalid_param", "from, backup and time are mutually exclusive")
	case o.Location == nil:
		return state.Invalid("missing_backup_location", "%s has no backup location", s.Databases[of].Wanted.Name)
	case unclear != nil:
		return state.Invalid("invalid_param", "time: %.40q is not a valid time, such as 2026-12-21T14:03:20Z", settings["time"])
	case o.Recipient != "" && settings["time"] == "":
		return Encrypted(o.Location, "", "--series", cmp.Or(settings["backup"], o.Series))
	case settings["time"] != "" && !o.Continuous:
		return state.Invalid("invalid_param", "%s has no log archive (backup_continuous), so only its backups can be restored", s.Databases[of].Wanted.Name)
	case o.Recipient != "":
		return Encrypted(o.Location, o.ArchiveAt(s.Databases[of], moment), "--at", settings["time"])
	case settings["time"] != "" && (moment.Before(o.ContinuousSince) || moment.After(time.Now())):
		return state.Invalid("invalid_param", "the archive was enabled at %s, and cannot restore %s: choose a time between then and now", o.ContinuousSince.Format(time.RFC3339), settings["time"])
	case settings["backup"] != "" && !inSeries(o.Series, settings["backup"]):
		return state.Invalid("invalid_param", "backup: %.80q is not a backup of %s, whose backup names begin with %s", settings["backup"], s.Databases[of].Wanted.Name, o.Series)
	}
	return nil
}

// inSeries reports whether a backup's name resembles SERIES-TIMESTAMP.
func inSeries(series, name string) bool {
	at, is := strings.CutPrefix(name, series+"-")
	return is && strings.Trim(at, "0123456789TZ") == ""
}

// storedArgs returns the command line that restores a backup of a database.
func storedArgs(h *Host, s *state.State, a *state.Action, socket string, l *plan.Location) ([]string, error) {
	of, err := strconv.Atoi(a.Job.Settings["of"])
	if err != nil {
		return nil, err
	}
	o, below, which := plan.Of(s, of), "", []string{"--series", ""}
	if which[1] = cmp.Or(a.Job.Settings["backup"], o.Series); a.Job.Settings["time"] != "" {
		at, _ := time.Parse(time.RFC3339, a.Job.Settings["time"]) // CheckStored has checked it.
		below, which = o.ArchiveAt(s.Databases[of], at), []string{"--at", a.Job.Settings["time"]}
	}
	from, err := h.locationArg(a, "from", l, below)
	return append([]string{"restore", "-s", socket, "--flush", "--from", from}, which...), err
}

func importArgs(h *Host, s *state.State, a *state.Action) ([]string, error) {
	args, err := restoreArgs(h, s, a)
	if a.Job.Settings[SkipUnsupported] == "true" {
		args = append(args, "--skip-unsupported")
	}
	return args, err
}

// restoreArgs returns the command line that restores the source of an import.
func restoreArgs(h *Host, s *state.State, a *state.Action) ([]string, error) {
	socket, err := h.socketOf(a)
	if err != nil {
		return nil, err
	}
	all, err := locationsOf(s, a)
	if err != nil {
		return nil, err
	}
	if a.Job.Settings["location"] != "" {
		return selectionArgs(h, a, socket, *all[0])
	}
	if a.Job.Settings["of"] != "" {
		return storedArgs(h, s, a, socket, all[0])
	}
	args := []string{"restore", "-s", socket, "--flush"}
	for i, one := range all {
		from, err := h.locationArg(a, fmt.Sprint("from-", i+1), one, "")
		if err != nil {
			return nil, err
		}
		args = append(args, "--from", from)
	}
	return args, nil
}
