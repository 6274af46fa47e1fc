package tool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/quorate/quorate/manager/remote"
	"github.com/quorate/quorate/tool/backup/place"
)

// This file implements the commands that back up, restore, export and import managed databases. See
// docs/manager.md.

// backupFlags adds the options for scheduled backups, which set API fields in fields. It returns
// --backup-to unresolved, because the meaning of a path depends on --server.
func backupFlags(f *call, fields map[string]any) (to *string) {
	f.Func("backup-every", "Take a backup at this `interval`, such as 12h. The default is one day", func(v string) error {
		every := age(0)
		err := every.Set(v)
		fields["backup_interval"] = int(time.Duration(every).Seconds())
		return err
	})
	f.Func("backup-keep", "Keep backups for this `duration`, such as 30d. The default, 0, keeps them forever", func(v string) error {
		keep := age(0)
		if v != "0" {
			if err := keep.Set(v); err != nil {
				return err
			}
		}
		if time.Duration(keep)%day != 0 {
			return errors.New("expected a whole number of days or weeks, such as 30d")
		}
		fields["backup_history"] = int(time.Duration(keep) / day)
		return nil
	})
	f.BoolFunc("backup-continuous", "Also write a log archive to the backup location, so that you can restore to any second", func(v string) (err error) {
		fields["backup_continuous"], err = strconv.ParseBool(v)
		return err
	})
	f.BoolFunc("backup-restore-test", "Test once a week that the backups can be restored (the default). Turn this off with --backup-restore-test=false", func(v string) (err error) {
		fields["backup_restore_test"], err = strconv.ParseBool(v)
		return err
	})
	return f.String("backup-to", "", "Take scheduled backups to `LOCATION`: a path, a URL or @FILE, as for \"quorate backup\". The value \"off\" stops them")
}

const day = 24 * time.Hour

// place converts a backup location from the command line for the API. For a local manager, a
// relative path is resolved against the working directory.
func (f *managerFlags) place(text string) (string, error) {
	text, err := placeOf(text, f.progress, false)
	if err != nil || place.IsURL(text) || f.Server != "" {
		return text, err
	}
	return filepath.Abs(text)
}

// setBackupLocation sets the API fields for the value of --backup-to.
func (f *managerFlags) setBackupLocation(to string, fields map[string]any) (err error) {
	switch to {
	case "":
		return nil
	case "off":
		fields["backup"] = false
		return nil
	}
	fields["backup"] = true
	fields["backup_location"], err = f.place(to)
	return err
}

// find connects to the manager and looks a database up.
func (f *managerFlags) find(ctx context.Context, name string) (*remote.Client, *remote.Database, error) {
	c, err := f.client(ctx, false)
	if err != nil {
		return nil, nil, f.failed(err)
	}
	d, err := c.Find(ctx, name)
	if verb := strings.TrimPrefix(f.Name(), "manager database "); err != nil && (verb == "restore" || verb == "backups") && strings.Contains(err.Error(), "no database") {
		err = fmt.Errorf("%w. If it was deleted, list its backups with: quorate manager database backups --from LOCATION", err)
	}
	return c, d, f.failed(err)
}

// selection returns the API fields for the flags that choose what to restore. An empty value, as
// from an unset variable, is an error: ignoring it would restore other data.
func (f *managerFlags) selection() (fields map[string]any, err error) {
	fields = map[string]any{}
	f.Visit(func(set *pflag.Flag) {
		field := map[string]string{"at": "time", "backup": "backup", "series": "backup", "archive": "archive"}[set.Name]
		switch value := set.Value.String(); {
		case field == "" || err != nil:
		case strings.TrimSpace(value) == "":
			err = misused(f.call, "--%s is empty: give a value, or omit the option", set.Name)
		case fields[field] != nil:
			err = misused(f.call, "--backup cannot be combined with --series")
		case field == "time":
			at, bad := parseTimestamp(value)
			if fields[field] = at.UTC(); bad != nil {
				err = misused(f.call, "--at: %v", bad)
			}
		default:
			fields[field] = value
		}
	})
	return fields, err
}

// listLocation prints the backups and log archives in a location.
func (f *managerFlags) listLocation(ctx context.Context, from string) error {
	from, err := f.place(from)
	if err != nil {
		return err
	}
	c, err := f.client(ctx, false)
	if err != nil {
		return err
	}
	tables, raw, err := c.ListLocation(ctx, from)
	switch {
	case err != nil:
		return err
	case f.json:
		return f.print(raw)
	}
	for _, t := range tables {
		if len(t.Rows) == 0 {
			fmt.Fprintf(f.out, "There are no %s.\n", strings.ToLower(t.Title))
		} else if err := t.Write(f.out); err != nil {
			return err
		}
		fmt.Fprintln(f.out)
	}
	_, err = fmt.Fprintln(f.out, "To restore one, create a database and run: quorate manager database import DATABASE --from LOCATION --yes, with --backup NAME or --archive NAME [--at TIME]")
	return err
}

func databaseTestRestore(c *call) action {
	f := newManagerFlags(c)
	f.addWaitFlag()
	return func(ctx context.Context, words []string, _, _ io.Writer) error {
		c, d, err := f.find(ctx, words[0])
		if err != nil {
			return err
		}
		a, err := c.TestRestore(ctx, d.ID, f.wait, f.tell)
		return f.failed(f.printAction(a, err))
	}
}

func databaseBackups(c *call) action {
	f := newManagerFlags(c)
	from := f.String("from", "", "List all backups and log archives in `LOCATION` (a path, a URL or @FILE), including those of deleted databases and other clusters")
	return func(ctx context.Context, words []string, out, _ io.Writer) error {
		switch {
		case (*from == "") == (len(words) == 0):
			return misused(f.call, "give either a DATABASE or --from LOCATION")
		case *from != "":
			return f.failed(f.listLocation(ctx, *from))
		}
		c, d, err := f.find(ctx, words[0])
		if err != nil {
			return err
		}
		b, raw, err := c.Backups(ctx, d.ID)
		switch {
		case err != nil:
			return f.failed(err)
		case f.json:
			return f.print(raw)
		}
		if _, err := fmt.Fprintln(out, b.Describe(remote.Clean(d.Name))); err != nil || b.Place == "" {
			return err
		}
		t, err := c.Stored(ctx, d.ID)
		if err != nil || len(t.Rows) == 0 {
			return f.failed(err)
		}
		fmt.Fprintln(out)
		return t.Write(out)
	}
}

func databaseExport(c *call) action {
	f := newManagerFlags(c)
	f.addWaitFlag()
	to := f.String("to", "", "Write the file to `LOCATION`: a path, a URL or @FILE, as for \"quorate backup\". Unless it ends in .rdb, the file is created in it as DATABASE-TIME.rdb")
	return func(ctx context.Context, words []string, _, _ io.Writer) error {
		c, d, err := f.find(ctx, words[0])
		if err != nil {
			return err
		}
		if err := need(f.call, "to"); err != nil {
			return err
		}
		if *to, err = f.place(*to); err != nil {
			return f.failed(err)
		}
		a, err := c.Export(ctx, d.ID, *to, f.wait, f.tell)
		return f.failed(f.printAction(a, err))
	}
}

func databaseImport(c *call) action {
	f := newManagerFlags(c)
	f.addWaitFlag()
	var from []string
	f.Func("from", "Read the RDB file or backup at `LOCATION`, as for \"quorate restore\". Repeat the option if the source has a file for each shard", func(v string) error {
		from = append(from, v)
		return nil
	})
	f.String("backup", "", "Import the backup with this `name` in the location, as listed by \"backups --from\"")
	f.String("series", "", "Import the newest good backup of the series `NAME` in the location")
	f.String("archive", "", "Import the log archive `NAME` in the location, at its latest restore point or at --at")
	f.String("at", "", "Import the log archive as of this `time`, such as '2026-12-21 14:03:20 UTC'")
	skip := f.Bool("skip-unsupported", false, skipUsage)
	yes := f.Bool("yes", false, "Confirm that the database's current data will be deleted")
	return func(ctx context.Context, words []string, _, _ io.Writer) error {
		c, d, err := f.find(ctx, words[0])
		switch {
		case err != nil:
			return err
		case len(from) == 0:
			return misused(f.call, "--from is missing")
		case !*yes:
			return misused(f.call, "importing deletes all current data of %q: add --yes to confirm", remote.Clean(d.Name))
		}
		selection, err := f.selection()
		if err != nil {
			return err
		}
		if *skip {
			selection["skip_unsupported"] = true
		}
		for i := range from {
			if from[i], err = f.place(from[i]); err != nil {
				return f.failed(err)
			}
		}
		a, err := c.ImportSelected(ctx, d.ID, from, selection, f.wait, f.tell)
		return f.failed(f.printAction(a, err))
	}
}

func databaseRestore(c *call) action {
	f := newManagerFlags(c)
	f.addWaitFlag()
	at := f.String("at", "", "Restore to this `time`, such as '2026-12-21 14:03:20' (local) or '2026-12-21 14:03:20 UTC'. Requires a log archive (--backup-continuous)")
	which := f.String("backup", "", "Restore the backup with this `name`, as listed by \"backups\". The default is the newest good backup")
	f.StringVar(which, "series", "", "The same as --backup `name`")
	as := f.String("as", "", "The `name` of the new database. The default is the old name with the suffix -restored")
	replace := f.Bool("replace", false, "Replace the data of the existing database instead of creating a new one")
	yes := f.Bool("yes", false, "Confirm that --replace will delete the database's current data")
	return func(ctx context.Context, words []string, _, _ io.Writer) error {
		c, d, err := f.find(ctx, words[0])
		switch {
		case err != nil:
			return err
		case *at != "" && *which != "", *replace && *as != "":
			return misused(f.call, "--at cannot be combined with --backup, nor --as with --replace")
		case *replace && !*yes:
			return misused(f.call, "--replace deletes all current data of %q: add --yes to confirm, or omit --replace to restore into a new database", remote.Clean(d.Name))
		}
		wanted, err := f.selection()
		if err != nil {
			return err
		}
		if *as != "" {
			wanted["name"] = *as
		}
		if *replace {
			wanted["replace"] = true
		}
		made, err := c.Restore(ctx, d.ID, wanted, f.wait, f.tell)
		if err != nil {
			return f.failed(err)
		}
		return f.failed(f.printDatabase(ctx, c, made, ""))
	}
}

// lastBackup takes the final backup before a database is deleted, and waits for it even with
// --wait=false. If the database has a backup location, the user must choose --backup (wanted) or
// --no-backup (unwanted).
func (f *managerFlags) lastBackup(ctx context.Context, c *remote.Client, d *remote.Database, wanted, unwanted bool) error {
	b, _, err := c.Backups(ctx, d.ID)
	var refused *remote.Refusal
	switch {
	// An older manager replies with 404.
	case unwanted, errors.As(err, &refused) && refused.Status == http.StatusNotFound && !wanted:
		return nil
	case err != nil:
		return err
	case b.Place == "" && wanted:
		return fmt.Errorf("%s was not deleted, because it has no backup location for --backup. To save its data first, run: quorate manager database export %s --to LOCATION", remote.Clean(d.Name), remote.Clean(d.Name))
	case b.Place == "":
		return nil
	case !wanted:
		return fmt.Errorf("%s was not deleted, because it has a backup location: add --backup to take a final backup, or --no-backup to skip it", remote.Clean(d.Name))
	}
	a, err := c.BackUp(ctx, d.ID, true, f.tell)
	if err != nil {
		return fmt.Errorf("the final backup failed, so the database was not deleted: %w", err)
	}
	f.tell(remote.Clean(a.About.Text))
	return nil
}
