package remote

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/bytesize"
)

// This file is the REST client behind the command line's backup, restore, export and import
// commands, and formats their output. The work runs in the cluster as a job, which the client can
// wait for. A log archive is a continuous backup, for point-in-time restores. A restore test loads
// the newest backup into a scratch server, to prove that it is usable.

// Backups is the backup status of a database: GET /v1/bdbs/ID/backups.
type Backups struct {
	Settings struct {
		On       bool `json:"backup"`
		Interval int  `json:"backup_interval"` // seconds
		History  int  `json:"backup_history"`  // retention in days; 0 means unlimited
	} `json:"settings"`
	Place string     `json:"place"` // the backup location, or ""
	Next  *time.Time `json:"next_time"`
	Last  *struct {
		Began time.Time `json:"began"`
		Place string    `json:"place"`
		Text  string    `json:"text"`
	} `json:"last_good"`
	Archive *struct {
		Status  string    `json:"status"`
		From    time.Time `json:"from"`
		To      time.Time `json:"to"`
		Problem string    `json:"problem"`
	} `json:"archive"`
	Running *struct {
		Progress int    `json:"progress"`
		Text     string `json:"description"`
	} `json:"running"`
	Failed *struct {
		Time     time.Time `json:"time"`
		Reason   string    `json:"reason"`
		Attempts int       `json:"attempts"`
	} `json:"last_failure"`
	RestoreTest *restoreTest `json:"restore_test"` // nil from a manager of an earlier release
}

func backupsPath(database int) string { return fmt.Sprintf("/v1/bdbs/%d/backups", database) }

// Backups returns the backup status of a database, both parsed and as raw JSON.
func (c *Client) Backups(ctx context.Context, database int) (*Backups, json.RawMessage, error) {
	var raw json.RawMessage
	b := &Backups{}
	err := c.Ask(ctx, http.MethodGet, backupsPath(database), nil, &raw)
	if err == nil {
		err = json.Unmarshal(raw, b)
	}
	return b, raw, err
}

// Describe formats the backup status of the named database as sentences.
func (b *Backups) Describe(name string) string {
	if b.Place == "" {
		return fmt.Sprintf("%s has no backup location. To set one, run: quorate manager database change %s --backup-to PLACE", name, name)
	}
	var all []string
	add := func(format string, args ...any) { all = append(all, Clean(fmt.Sprintf(format, args...))) }
	if kept := "indefinitely"; b.Settings.On {
		if b.Settings.History > 0 {
			kept = fmt.Sprintf("for %d days", b.Settings.History)
		}
		add("%s is backed up to %s every %s, and backups are kept %s.", name, b.Place, formatInterval(b.Settings.Interval), kept)
	} else {
		add("%s has the backup location %s, but no backup schedule.", name, b.Place)
	}
	if b.Last != nil {
		add("The last successful backup includes all writes up to %s: %s", shownTime(b.Last.Began), b.Last.Text)
	} else {
		add("No backup has succeeded yet.")
	}
	switch a := b.Archive; {
	case a == nil:
	case a.Status == "pending":
		add("The log archive is not ready for a restore yet: %s.", a.Problem)
	case a.Problem != "":
		add("The log archive has a problem: %s", a.Problem)
	case a.Status == "ok":
		add("The servers have verified the log archive: it can be restored up to %s. It goes back to %s at most.", shownTime(a.To), shownTime(a.From))
	default:
		add("The log archive is written up to %s, but this release of the servers does not check that it can be restored.", shownTime(a.To))
	}
	if b.Running != nil {
		add("A backup is running, %d%% done. %s", b.Running.Progress, b.Running.Text)
	}
	if b.Failed != nil {
		add("The last attempt failed at %s: %s", shownTime(b.Failed.Time), b.Failed.Reason)
	}
	if b.Next != nil && b.Running == nil {
		add("The next backup starts at %s.", shownTime(*b.Next))
	}
	if b.RestoreTest != nil {
		b.RestoreTest.describe(add)
	}
	return strings.Join(all, "\n")
}

// restoreTest is the state of a database's restore tests.
type restoreTest struct {
	Enabled bool `json:"enabled"`
	Passed  *struct {
		Time time.Time `json:"time"`
		Text string    `json:"description"`
	} `json:"last_success"`
	Failed *struct {
		Time   time.Time `json:"time"`
		Reason string    `json:"reason"`
	} `json:"last_failure"`
	Next *time.Time `json:"next_time"`
}

func (t *restoreTest) describe(add func(format string, args ...any)) {
	if t.Failed != nil {
		add("The last restore test failed at %s: %s", shownTime(t.Failed.Time), t.Failed.Reason)
	}
	if t.Passed != nil {
		add("The last successful restore test was at %s. %s", shownTime(t.Passed.Time), t.Passed.Text)
	} else {
		add("No restore test has succeeded yet.")
	}
	if !t.Enabled {
		add("The weekly restore test is turned off.")
	} else if t.Next != nil {
		add("The next restore test starts at %s.", shownTime(*t.Next))
	}
}

// TestRestore starts a restore test of a database and returns its result. Without wait it returns
// at once.
func (c *Client) TestRestore(ctx context.Context, database int, wait bool, tell Notify) (*Action, error) {
	return c.job(ctx, backupsPath(database)+"/restore_test", nil, wait, tell)
}

// ImportSelected replaces the data of a database with a backup or a restore point in a location.
// selection has the fields backup, or archive and time, and optionally skip_unsupported.
func (c *Client) ImportSelected(ctx context.Context, database int, from []string, selection map[string]any, wait bool, tell Notify) (*Action, error) {
	in := map[string]any{"dataset_import_sources": from}
	maps.Copy(in, selection)
	return c.job(ctx, fmt.Sprintf("/v1/bdbs/%d/actions/import", database), in, wait, tell)
}

// ListLocation returns the backups and the log archives in any backup location, as tables and as
// the API writes them.
func (c *Client) ListLocation(ctx context.Context, location string) (tables []*Table, raw json.RawMessage, err error) {
	var in listing
	if err = c.Ask(ctx, http.MethodPost, "/v1/backups/list", map[string]any{"backup_location": location}, &raw); err == nil {
		err = json.Unmarshal(raw, &in)
	}
	archives := &Table{Title: "LOG ARCHIVES", Columns: []string{"ARCHIVE", "LAST WRITTEN", "ENCRYPTED"}}
	for _, a := range in.Archives {
		changed, encrypted := "-", "no"
		if !a.Changed.IsZero() {
			changed = shownTime(a.Changed)
		}
		if a.Encrypted {
			encrypted = "yes"
		}
		archives.Rows = append(archives.Rows, []string{Clean(a.ID), changed, encrypted})
	}
	return []*Table{in.backups(), archives}, raw, err
}

func shownTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05") + " UTC" }

// formatInterval formats seconds in the largest unit that divides them, such as "12h".
func formatInterval(seconds int) string {
	for _, unit := range []struct {
		seconds int
		name    string
	}{{86400, "d"}, {3600, "h"}, {60, "m"}} {
		if seconds%unit.seconds == 0 {
			return fmt.Sprint(seconds/unit.seconds, unit.name)
		}
	}
	return fmt.Sprint(seconds, "s")
}

// BackUp starts a backup to the database's backup location. If wait is set, it waits for the
// result.
func (c *Client) BackUp(ctx context.Context, database int, wait bool, tell Notify) (*Action, error) {
	return c.job(ctx, backupsPath(database), nil, wait, tell)
}

// Export writes the data of a database to the given location.
func (c *Client) Export(ctx context.Context, database int, to string, wait bool, tell Notify) (*Action, error) {
	return c.job(ctx, fmt.Sprintf("/v1/bdbs/%d/actions/export", database), map[string]any{"export_location": to}, wait, tell)
}

// Import replaces the data of a database with the contents of files.
func (c *Client) Import(ctx context.Context, database int, from []string, wait bool, tell Notify) (*Action, error) {
	return c.ImportSelected(ctx, database, from, nil, wait, tell)
}

// job starts a job by posting to path. If wait is set, it waits for the result.
func (c *Client) job(ctx context.Context, path string, in any, wait bool, tell Notify) (*Action, error) {
	a := &Action{}
	if err := c.Ask(ctx, http.MethodPost, path, in, a); err != nil {
		return nil, err
	}
	if wait {
		return a, c.awaitAction(ctx, a, tell)
	}
	return a, c.Ask(ctx, http.MethodGet, actionPath(a.ID), nil, a)
}

// Stored lists the backups in a database's backup location, newest first.
func (c *Client) Stored(ctx context.Context, database int) (*Table, error) {
	var in listing
	err := c.Ask(ctx, http.MethodGet, backupsPath(database)+"/stored", nil, &in)
	return in.backups(), err
}

// listing is the contents of a backup location.
type listing struct {
	Backups []struct {
		ID        string    `json:"id"`
		Time      time.Time `json:"time"`
		State     string    `json:"state"`
		Keys      int64     `json:"keys"`
		Bytes     int64     `json:"bytes"`
		Encrypted bool      `json:"encrypted"`
	} `json:"backups"`
	Archives []struct {
		ID        string    `json:"id"`
		Changed   time.Time `json:"changed"`
		Encrypted bool      `json:"encrypted"`
	} `json:"archives"`
}

func (l *listing) backups() *Table {
	t := &Table{Title: "BACKUPS", Columns: []string{"BACKUP", "TIME", "STATE", "KEYS", "SIZE"}}
	for _, b := range l.Backups {
		if b.Encrypted {
			b.State += ",encrypted"
		}
		t.Rows = append(t.Rows, []string{Clean(b.ID), shownTime(b.Time), b.State, strconv.FormatInt(b.Keys, 10), bytesize.Text(b.Bytes)})
	}
	return t
}

// Restore restores from a database's backups, and returns the target database, which may be a new
// one. wanted holds the fields of the API request.
func (c *Client) Restore(ctx context.Context, database int, wanted map[string]any, wait bool, tell Notify) (*Database, error) {
	d := &Database{}
	if err := c.Ask(ctx, http.MethodPost, fmt.Sprintf("/v1/bdbs/%d/actions/restore", database), wanted, d); err != nil || !wait {
		return d, err
	}
	id := d.ID
	err := await(ctx, tell, func() (bool, string, error) {
		now := struct {
			Status   string   `json:"import_status"`
			Text     string   `json:"import_failure_description"`
			Warnings []string `json:"import_warnings"`
			Ready    string   `json:"status"`
		}{}
		if err := c.Ask(ctx, http.MethodGet, fmt.Sprintf("/v1/bdbs/%d", id), nil, &now); err != nil {
			return false, "", err
		}
		tell.warn(now.Warnings) // There are none until the job has ended.
		if now.Status == "failed" || now.Ready == "creation-failed" {
			return false, "", &Refusal{Code: "restore_failed", Text: fmt.Sprintf("cannot restore the data into %s: %s", d.Name, now.Text)}
		}
		return now.Status == "succeeded", now.Status, nil
	})
	if err != nil {
		return nil, err
	}
	c.tellImported(ctx, id, tell)
	*d = Database{}
	return d, c.Ask(ctx, http.MethodGet, fmt.Sprintf("/v1/bdbs/%d", id), nil, d)
}

// tellImported shows the counts of a database's last import.
func (c *Client) tellImported(ctx context.Context, database int, tell Notify) {
	all, err := c.Actions(ctx)
	if err != nil {
		tell.warn([]string{"cannot read how many keys were restored: " + err.Error()})
	}
	for _, a := range slices.Backward(all) {
		if a.Kind == "import" && a.Object == "bdb:"+strconv.Itoa(database) {
			tell(Clean(a.About.Text))
			return
		}
	}
}
