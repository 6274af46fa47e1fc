package tool

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/quorate/quorate/tool/backup"
	"github.com/quorate/quorate/tool/backup/place"
)

// A series is a named sequence of backups in one location, such as the nightly ones of a database.
// This file selects and lists the backups of a series, for "quorate restore" and "quorate verify".

// placeOptions returns the options for accessing a backup location. timeout is in seconds.
func placeOptions(timeout float64, progress io.Writer) place.Options {
	return place.Options{Timeout: time.Duration(timeout * float64(time.Second)), Say: func(format string, args ...any) { fmt.Fprintf(progress, format+"\n", args...) }}
}

const seriesUsage = "Use the newest good backup of the series `NAME`, or the backup with this name"

// chosenBackup is the source that --from and --series select.
type chosenBackup struct {
	path     string // or URL
	location string // the value of --from
	id       string // of the backup in the location; "" without --series
	options  place.Options
}

// chooseBackup resolves --series. An empty value, as from an unset variable, is refused if the
// location has series. Elsewhere it can only mean the location itself.
func chooseBackup(ctx context.Context, from *sources, series string, timeout float64, progress io.Writer) (c chosenBackup, err error) {
	c = chosenBackup{path: from.first, location: from.first, options: placeOptions(timeout, progress)}
	switch {
	case series != "":
		if c.id, err = backup.FindID(ctx, c.location, series, c.options); err != nil {
			return c, err
		}
		c.path = place.Join(c.location, c.id)
		fmt.Fprintln(progress, place.Shown(c.path))
	case given(from.set, "series"):
		if all, _ := backup.List(ctx, c.location, c.options); len(all) > 0 { // a file has no listing
			return c, fmt.Errorf("--series is empty (is a shell variable unset?): name a series or a backup in %s, such as %q",
				place.Shown(c.location), all[len(all)-1].Series)
		}
		fmt.Fprintf(progress, "Warning: --series is empty (is a shell variable unset?), so %s itself is used.\n", from.shown())
	}
	return c, nil
}

// explain adds the name of an older good backup to an error that reports a corrupt one.
func (c chosenBackup) explain(ctx context.Context, err error) error {
	if c.id == "" || backup.ReasonOfRestore(err) != "file-corrupted" {
		return err
	}
	if advice := backup.Alternative(ctx, c.location, c.id, c.options); advice != "" {
		return fmt.Errorf("%w. %s", err, advice)
	}
	return err
}

// listLocation prints the backups and log archives in a location. In the table form, a damaged or
// unreadable backup is an error. An unfinished one is not: it may still be running.
func listLocation(ctx context.Context, from string, timeout time.Duration, asJSON bool, out, progress io.Writer) error {
	found, err := backup.TakeInventory(ctx, from, timeout, progress)
	if err != nil {
		return fmt.Errorf("quorate verify: %w", err)
	}
	if asJSON {
		e := json.NewEncoder(out)
		e.SetIndent("", "  ")
		return e.Encode(struct {
			Place string `json:"place"`
			*backup.Inventory
		}{place.Shown(from), found})
	}
	if err := errors.Join(printBackups(out, found.Backups), printArchives(out, found.Archives)); err != nil {
		return err
	}
	if len(found.Backups) > 0 {
		fmt.Fprintln(progress, "This listing checks only the presence and sizes of a backup's files. To check its contents, add --series NAME.")
	}
	if len(found.Archives) > 0 {
		fmt.Fprintln(progress, "This listing does not check log archives. To check one, add its name to the path.")
	}
	for _, s := range found.Backups {
		if s.Problem != "" {
			err = errors.Join(err, fmt.Errorf("quorate verify: %s is %s: %s", printable(s.ID), s.State, s.Problem))
		}
	}
	return err
}

// printBackups prints a table of the backups, if there are any.
func printBackups(out io.Writer, all []backup.Saved) error {
	if len(all) == 0 {
		return nil
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "BACKUP\tTIME\tKEYS\tSIZE\tSTATE")
	for _, s := range all {
		keys, size, state := "-", "-", string(s.State)
		if s.State != backup.Unfinished {
			keys, size = strconv.FormatInt(s.Keys, 10), backup.Size(s.Bytes)
		}
		if s.Encrypted {
			state += ", encrypted"
		}
		fmt.Fprintln(w, strings.Join([]string{printable(s.ID), s.Time.Format(time.RFC3339), keys, size, state}, "\t"))
	}
	return w.Flush()
}

// printArchives prints a table of the log archives, if there are any.
func printArchives(out io.Writer, all []backup.SavedArchive) error {
	if len(all) == 0 {
		return nil
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "LOG ARCHIVE\tCHANGED\tENCRYPTED")
	for _, a := range all {
		changed, encrypted := "-", "no"
		if !a.Changed.IsZero() {
			changed = a.Changed.Format(time.RFC3339)
		}
		if a.Encrypted {
			encrypted = "yes"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\n", printable(a.ID), changed, encrypted)
	}
	return w.Flush()
}

// printable quotes an untrusted name if it has characters that could disrupt a terminal or table.
func printable(name string) string {
	if q := strconv.Quote(name); q != `"`+name+`"` {
		return q
	}
	return name
}
