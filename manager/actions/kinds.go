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

// Kind is what a job can do: a command line of this program. What that writes to its standard error is the job's log, and the last line there, with a
// figure such as 40%, says how far it is. What it writes to its standard output is the result.
type Kind struct {
	Name state.ActionKind
	// Events is what the types of its events begin with; "": the name.
	Events string
	// Settings are what people can say of a job, and what each means. All others are refused.
	Settings map[string]string
	// Check says what is wrong with a request, and may complete the action. It is called while the state is changed. nil: nothing is.
	Check func(s *state.State, r *Request, a *state.Action) error
	// Args returns the command line, on the machine where the job is to run.
	Args func(h *Host, s *state.State, a *state.Action) ([]string, error)
	// Env is what its environment has besides the manager's; nil: nothing.
	Env func(h *Host, s *state.State, a *state.Action) []string
	// Result says in a sentence what has come of it. nil: what the command has written.
	Result func(output string) string
	// summary replaces Result for a tool that saves a structured result.
	summary func(r *report.Result) string
	// Tend is called several times a second on the job's machine while the job runs. It may be nil.
	Tend func(h *Host, s *state.State, a *state.Action) error
	// Ended records the outcome in the same state change that ends the action. output is what the
	// command has written if it succeeded. It may be nil.
	Ended func(s *state.State, a *state.Action, output string) error
	// Silent is for how long the command may write nothing before it counts as hanging. 0: for ever.
	Silent time.Duration
	// Again: it begins again if its machine went down in the middle, or its process was killed. Else it has failed then.
	Again bool
}

// kinds are all that there are.
var kinds = []*Kind{
	{
		Name:     "backup",
		Settings: map[string]string{"to": "path on the machine: a single file if it ends in .rdb, otherwise a directory", "force": "true overwrites an existing backup"},
		Check:    checkBackup, Args: backupArgs, summary: backupResult,
		Silent: silent,
	},
	{
		Name: Scheduled, Events: "backup",
		Check: checkScheduled, Args: scheduledArgs, Env: scheduledEnv, summary: backupResult, Silent: silent,
	},
	{
		Name:     Export,
		Settings: map[string]string{"to": "destination: a URL, a path, or an object like the API's export_location"},
		Check:    checkExport, Args: exportArgs, Env: exportEnv, summary: backupResult, Silent: silent,
	},
	{
		Name: Import,
		Settings: map[string]string{"from": "list of RDB files or backups, like the API's dataset_import_sources. The database's current data is deleted first",
			"of": "instead of from: ID of the database whose backups to use", "backup": "name of one of its backups; defaults to the newest good one", "time": "restore point in its log archive",
			"location": "instead of from: a backup location, in which backup, or archive and time, select what is restored", "archive": "name of a log archive in location",
			SkipUnsupported: "true leaves out the keys that cannot be imported, instead of failing"},
		Check: checkImport, Args: importArgs, Env: placesEnv, summary: importResult, Silent: silent,
	},
	{
		Name: RestoreTest, Events: "restore_test", Silent: silent,
		Check: checkRestoreTest, Args: restoreTestArgs, Env: scheduledEnv, Result: restoreTestResult, Tend: grantMemory, Ended: noteRestoreTest,
	},
}

// silent is for how long a backup may say nothing: a server writes a file before it sends the first byte.
const silent = 10 * time.Minute

// backupsDir has the backups that people ask for who don't run the manager of the machine.
const backupsDir = "backups"

// checkBackup refuses what the command couldn't do. Who runs a machine's manager could write there anyway. Others could gain the rights of that user
// by a file in the right place, so theirs are all in one directory.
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
	force, _ := strconv.ParseBool(a.Job.Settings["force"]) // it was checked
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

// Find returns a kind of job, nil if there is none of that name.
func Find(name state.ActionKind) *Kind {
	if i := slices.IndexFunc(kinds, func(k *Kind) bool { return k.Name == name }); i >= 0 {
		return kinds[i]
	}
	return nil
}
