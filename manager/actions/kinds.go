package actions

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/report"
	"github.com/quorate/quorate/manager/state"
)

// Kind defines a type of job, which runs a subcommand of this program. The command's standard error
// is the job's log, whose last line reports progress with a percentage such as 40%. Its standard
// output is the result.
type Kind struct {
	Name state.ActionKind
	// Events is the prefix of the job's event types. It defaults to Name.
	Events string
	// Settings maps the accepted settings to their descriptions. Other settings are rejected.
	Settings map[string]string
	// Check validates a request during the state change, and may complete the action. It may be
	// nil.
	Check func(s *state.State, r *Request, a *state.Action) error
	// Args returns the command line. It is called on the job's machine.
	Args func(h *Host, s *state.State, a *state.Action) ([]string, error)
	// Env returns variables to add to the manager's environment. It may be nil.
	Env func(h *Host, s *state.State, a *state.Action) []string
	// Result summarizes the command's output in a sentence. If Result and summary are both nil, the
	// output itself is shown.
	Result func(output string) string
	// summary replaces Result for a tool that saves a structured result.
	summary func(r *report.Result) string
	// Tend is called several times a second on the job's machine while the job runs. It may be nil.
	Tend func(h *Host, s *state.State, a *state.Action) error
	// Ended records the outcome in the same state change that ends the action. output is what the
	// command has written if it succeeded. It may be nil.
	Ended func(s *state.State, a *state.Action, output string) error
	// Silent is how long the command may produce no output before it counts as hung. 0 means no
	// limit.
	Silent time.Duration
	// Again restarts the job after a machine crash or a killed process. Otherwise the job fails.
	Again bool
}

// kinds lists all types of jobs.
var kinds = []*Kind{
	{
		Name:     "backup",
		Settings: map[string]string{"to": "path on the machine: a single file if it ends in .rdb, otherwise a directory", "force": "true overwrites an existing backup"},
		Check:    checkBackup, Args: backupArgs, summary: backupResult,
		Silent: silenceTimeout,
	},
	{
		Name: Scheduled, Events: "backup",
		Check: checkScheduled, Args: scheduledArgs, Env: scheduledEnv, summary: backupResult, Silent: silenceTimeout,
	},
	{
		Name:     Export,
		Settings: map[string]string{"to": "destination: a URL, a path, or an object like the API's export_location"},
		Check:    checkExport, Args: exportArgs, Env: exportEnv, summary: backupResult, Silent: silenceTimeout,
	},
	{
		Name: Import,
		Settings: map[string]string{"from": "list of RDB files or backups, like the API's dataset_import_sources. The database's current data is deleted first",
			"of": "instead of from: ID of the database whose backups to use", "backup": "name of one of its backups; defaults to the newest good one", "time": "restore point in its log archive",
			"location": "instead of from: a backup location, in which backup, or archive and time, select what is restored", "archive": "name of a log archive in location",
			SkipUnsupported: "true leaves out the keys that cannot be imported, instead of failing"},
		Check: checkImport, Args: importArgs, Env: locationsEnv, summary: importResult, Silent: silenceTimeout,
	},
	{
		Name: RestoreTest, Events: "restore_test", Silent: silenceTimeout,
		Check: checkRestoreTest, Args: restoreTestArgs, Env: scheduledEnv, Result: restoreTestResult, Tend: grantMemory, Ended: noteRestoreTest,
	},
}

// silenceTimeout is how long a job may produce no output. It is long because a server writes a
// whole backup file before it sends the first byte.
const silenceTimeout = 10 * time.Minute

// backupsDir is the subdirectory of the manager's directory for backups with relative paths.
const backupsDir = "backups"

// checkBackup validates a backup to a local path. Only the system user running the manager may
// choose any path, since that user can write there anyway. Other users are confined to backupsDir,
// because writing an arbitrary file could give them that system user's privileges.
func checkBackup(s *state.State, r *Request, a *state.Action) error {
	d := s.Databases[r.Database]
	to := a.Job.Settings["to"]
	_, unclear := strconv.ParseBool(cmp.Or(a.Job.Settings["force"], "false"))
	switch {
	case unclear != nil:
		return state.Invalid("invalid_param", "force: %.40q must be true or false", a.Job.Settings["force"])
	case d == nil:
		return state.Invalid("missing_bdb_uid", "a backup requires a database")
	case to == "":
		return state.Invalid("missing_backup_location", "to is required: specify where to write the backup")
	case filepath.IsLocal(to):
		return nil
	case r.Owner == 0:
		return state.Invalid("invalid_backup_location", "to: %.80q must be a path below %s in the manager's directory. Only the system user running the manager may choose another path, on that machine", to, backupsDir)
	case !filepath.IsAbs(to):
		return state.Invalid("invalid_backup_location", "to: %.80q must be an absolute path, or a path below %s in the manager's directory", to, backupsDir)
	case a.Machine != r.Owner:
		return state.Invalid("invalid_backup_location", "to: %.80q would be written on node %d, because this machine has no replica of %s: run the command there, or use a path below %s in the manager's directory",
			to, a.Machine, d.Wanted.Name, backupsDir)
	}
	return nil
}

func backupArgs(h *Host, s *state.State, a *state.Action) ([]string, error) {
	force, _ := strconv.ParseBool(a.Job.Settings["force"]) // validated by checkBackup
	socket := h.Socket(a.Databases[0])
	if socket == "" {
		return nil, errors.New("the machine no longer has a replica of the database")
	}
	to := a.Job.Settings["to"]
	if !filepath.IsAbs(to) {
		to = filepath.Join(h.Dir, backupsDir, to)
		if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
			return nil, err
		}
	}
	args := []string{"backup", "-s", socket, "--to", to}
	if force {
		args = append(args, "--force")
	}
	return args, nil
}

// Kinds returns the names of the kinds that this manager can run.
func Kinds() (names []state.ActionKind) {
	for _, k := range kinds {
		names = append(names, k.Name)
	}
	return names
}

// Find returns the kind of job with the given name, or nil.
func Find(name state.ActionKind) *Kind {
	if i := slices.IndexFunc(kinds, func(k *Kind) bool { return k.Name == name }); i >= 0 {
		return kinds[i]
	}
	return nil
}
