package tool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/agekeys"
	"github.com/quorate/quorate/internal/report"
	"github.com/quorate/quorate/tool/backup"
	"github.com/quorate/quorate/tool/backup/place"
)

// backup, restore, verify: docs/backup.md.

// withReason makes cmd end its output with a machine-readable reason when it fails, also for a
// wrong command line.
func withReason(reason func(error) string, cmd *cobra.Command) *cobra.Command {
	explain := func(err error) error {
		if err != nil {
			fmt.Fprintln(cmd.OutOrStdout(), "reason: "+reason(err))
		}
		return err
	}
	check, run := cmd.Args, cmd.RunE
	cmd.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return explain(flagError(cmd, err)) })
	cmd.Args = func(_ *cobra.Command, words []string) error { return explain(check(cmd, words)) }
	cmd.RunE = func(_ *cobra.Command, words []string) error { return explain(run(cmd, words)) }
	return cmd
}

// reported makes a tool save its result for the manager. The tool adds its counts to call.result.
func reported(reason func(error) string, define setup) setup {
	return func(c *call) action {
		run := define(c)
		return func(ctx context.Context, words []string, out, progress io.Writer) error {
			c.progress = c.result.Record(progress)
			err := run(ctx, words, out, c.progress)
			if err != nil {
				c.result.Reason = reason(err)
			}
			c.result.Save(progress)
			return err
		}
	}
}

const skipUsage = "Leave out the keys that cannot be restored, such as those of an unknown type, instead of failing"

const identityUsage = "Decrypt with the age identity in `FILE`, as with age -i. Can be repeated"

// add is for a flag that may be repeated.
func add(all *[]string) func(string) error {
	return func(text string) error {
		*all = append(*all, text)
		return nil
	}
}

// need returns an error for a flag that must be there.
func need(f *call, names ...string) error {
	for _, name := range names {
		if f.Lookup(name).Value.String() == "" {
			return misused(f, "--%s is missing", name)
		}
	}
	return nil
}

// given reports whether one of the flags is among the arguments.
func given(f *call, names ...string) bool { return slices.ContainsFunc(names, f.Changed) }

func takeBackup(f *call) action {
	from := access(f, "from")
	to := f.String("to", "", "Write the backup to `LOCATION`: a path, a URL or @FILE. A name that ends in .rdb or .rdb.age gives a single file, any other a directory")
	force := f.Bool("force", false, "Overwrite an existing backup of the same form (file or directory). Nothing else is ever overwritten")
	var series backup.Series
	f.StringVar(&series.Name, "series", "", "Add the backup to the series `NAME`: write it to a new directory NAME-TIME in the location, and read it back")
	var keep retention
	f.Var(&keep, "keep", "Delete backups of the series that are older than `AGE`, such as 36h, 7d, 4w, 6mo or 1y, once a newer good one exists")
	users := f.Bool("users", false, "Include the ACL users and their password hashes")
	var recipients []string
	f.Func("recipient", "Encrypt for this age `recipient` (age1...) or file of recipients, as with age -r and -R. Can be repeated", add(&recipients))
	test := f.Bool("test", false, "Test the location instead of taking a backup: write, read and delete a small file there")
	return func(ctx context.Context, _ []string, out, progress io.Writer) error {
		if err := need(f, "to"); err != nil {
			return err
		}
		if series.Name == "" && given(f, "series", "keep") {
			return misused(f, "--keep requires --series, and the series name must not be empty")
		}
		if series.Name != "" && *force {
			return misused(f, "--force cannot be combined with --series, which never overwrites a backup")
		}
		series.Keep = keep.keep
		defer keep.warn(progress) // last, where the end of a log shows it
		var err error
		if *to, err = placeOf(*to, progress, from.quiet); err != nil {
			return fmt.Errorf("quorate backup: %w", err)
		}
		if *test {
			return tryPlace(ctx, *to, from.timeout, out, progress)
		}
		sealed, err := agekeys.Recipients(recipients...)
		if err != nil {
			return fmt.Errorf("quorate backup: %w", err)
		}
		a, err := from.access(ctx)
		if err != nil {
			return fmt.Errorf("quorate backup: %w", err)
		}
		o := backup.TakeOptions{From: a, To: *to, Force: *force, Users: *users, Recipients: sealed, Progress: progress,
			ForRedis: os.Getenv(report.ExportVariable) != ""}
		if series.Name != "" {
			m, saved, err := backup.TakeSeries(ctx, o, series)
			if m != nil {
				reportBackup(f, place.Join(*to, saved.ID), m)
			}
			if err != nil {
				return fmt.Errorf("quorate backup: %w", err)
			}
			return nil
		}
		m, err := backup.Take(ctx, o)
		if err != nil {
			return fmt.Errorf("quorate backup: %w", err)
		}
		reportBackup(f, *to, m)
		return nil
	}
}

// reportBackup prints the result of a backup, and keeps it for the manager.
func reportBackup(f *call, to string, m *backup.Manifest) {
	f.result.Backup = &report.Backup{Location: place.Shown(to), Keys: m.Keys, Expires: m.Expires, Bytes: m.Bytes}
	out := f.out
	fmt.Fprintf(out, "backup %s\n", place.Shown(to))
	printGroups(out, m)
	printUsers(out, m)
	fmt.Fprintf(out, "keys: %d, of which %d expire\nsize: %s\nbackup took: %s\n", m.Keys, m.Expires, bytesText(m.Bytes), millis(m.TookMs))
}

func printUsers(out io.Writer, m *backup.Manifest) {
	if m.Users != nil {
		fmt.Fprintf(out, "users: %d\n", m.Users.Users)
	}
}

func printIfAny[N int | int64](out io.Writer, what string, n N) {
	if n > 0 {
		fmt.Fprintf(out, "%s: %d\n", what, n)
	}
}

func printGroups(out io.Writer, m *backup.Manifest) {
	for _, g := range m.Groups {
		fmt.Fprintf(out, "shard %d: slots %s at index %d of term %d, keys: %d, size: %s\n", g.Group, g.Slots, g.Index, g.Term, g.Keys, bytesText(g.Bytes))
	}
}

func restoreBackup(f *call) action {
	from := sourcesOf(f)
	to := access(f, "to")
	series := f.String("series", "", seriesUsage)
	replace := f.Bool("replace", false, "Overwrite existing keys, function libraries, captures, search indexes and users")
	flush := f.Bool("flush", false, "Replace all keys, function libraries and search indexes, atomically where the server supports it")
	db := f.Int("db", -1, "Restore only the keys of database `NUMBER`")
	users := f.Bool("users", false, "Also restore the ACL users")
	noCaptures := f.Bool("no-captures", false, "Do not create the backup's captures")
	noIndexes := f.Bool("no-indexes", false, "Do not create the backup's search indexes")
	skip := f.Bool("skip-unsupported", false, skipUsage)
	verify := f.Bool("verify", false, "Compare all keys with the backup afterwards")
	at := momentOf(f)
	var keys []string
	f.Func("identity", identityUsage, add(&keys))
	return func(ctx context.Context, _ []string, out, progress io.Writer) (err error) {
		if !to.named() {
			return misused(f, "no target server: pass --to, -u, -h, -p or -s")
		}
		if err := from.complete(*series, progress, to.quiet); err != nil {
			return err
		}
		identities, err := agekeys.Identities(keys...)
		if err != nil {
			return fmt.Errorf("quorate restore: %w", err)
		}
		a, err := to.access(ctx)
		if err != nil {
			return fmt.Errorf("quorate restore: %w", err)
		}
		chosen, err := chooseBackup(ctx, from, *series, to.timeout, progress)
		if err != nil {
			return fmt.Errorf("quorate restore: %w", err)
		}
		source, done, err := at.bring(ctx, chosen.path, backup.ArchiveOptions{Identities: identities, Timeout: a.Timeout, Progress: progress}, a, out)
		if err != nil {
			return fmt.Errorf("quorate restore: %w", err)
		}
		defer func() { err = errors.Join(err, done()) }()
		r, err := backup.Restore(ctx, backup.RestoreOptions{From: source, More: from.more, To: a, Replace: *replace, Flush: *flush, Compare: *verify, Users: *users, DB: *db,
			NoCaptures: *noCaptures, NoIndexes: *noIndexes, SkipUnsupported: *skip, Identities: identities, Progress: progress,
			Changing: func(state string) { f.result.Unfinished = state; f.result.Save(progress) }})
		if err != nil {
			if r != nil && *flush && !r.Atomic {
				err = fmt.Errorf("%w (the server's data was deleted, and %d of %d keys were written: run the restore again)", err, r.Written, r.Keys)
			} else if r != nil && !*flush && r.Written > 0 {
				err = fmt.Errorf("%w (%s already restored: pass --replace when you retry)", err, counted(r.Written, "key was", "keys were"))
			}
			return fmt.Errorf("quorate restore: %w", chosen.explain(ctx, err))
		}
		reportRestore(f, a.Addr, r)
		failed := busy(r)
		if *verify {
			v, err := backup.Verify(ctx, backup.VerifyOptions{From: source, More: from.more, Against: &a, After: r, DB: *db, Identities: identities, Timeout: a.Timeout, Progress: progress})
			if err != nil {
				failed = errors.Join(failed, fmt.Errorf("quorate restore: %w", err))
			} else {
				failed = errors.Join(failed, printComparison(out, "restore", v.Compared))
			}
		}
		switch {
		case !*users:
			return failed
		case failed != nil:
			return errors.Join(failed, errors.New("quorate restore: the users were not restored, because restoring the data did not fully succeed"))
		}
		return restoreUsers(ctx, out, r)
	}
}

// reportRestore prints the result of a restore, and keeps it for the manager.
func reportRestore(f *call, addr string, r *backup.Restored) {
	f.result.Unfinished = ""
	f.result.Restore = &report.Restore{Keys: r.Keys, Restored: r.Existing, Expired: r.Expired, Missing: r.Missing, Skipped: r.Skipped, Atomic: r.Atomic}
	out, atomic := f.out, "no"
	if r.Atomic {
		atomic = "yes"
	}
	fmt.Fprintf(out, "restored %d of %d keys to %s\n", r.Existing, r.Keys, addr)
	printIfAny(out, "keys that have expired", r.Expired)
	printIfAny(out, "keys that were evicted or deleted", r.Missing)
	printIfAny(out, "unsupported keys that were skipped", r.Skipped)
	printIfAny(out, "large keys restored in parts", r.Pieces)
	printIfAny(out, "captures", r.Captures)
	printIfAny(out, "search indexes", r.Indexes)
	fmt.Fprintf(out, "atomic: %s\n", atomic)
	printBackupTook(out, r.Manifest)
	fmt.Fprintf(out, "restore took: %s\nsize: %s\n", millis(r.Took.Milliseconds()), bytesText(r.Bytes))
}

// restoreUsers is the last step: with it the access may end.
func restoreUsers(ctx context.Context, out io.Writer, r *backup.Restored) error {
	u, err := r.RestoreUsers(ctx)
	fmt.Fprintf(out, "users: %d, of which %d were restored and %d already existed\n", u.Users, u.Set, u.There)
	if err != nil {
		return fmt.Errorf("quorate restore: %w", err)
	}
	if u.Set > 0 && u.Forgets {
		fmt.Fprintln(out, "to keep these users after a restart, run ACL SAVE (with an aclfile) or CONFIG REWRITE")
	}
	if len(u.Busy) > 0 {
		err = fmt.Errorf("quorate restore: these users were created during the restore and differ from the backup: %s; pass --replace to overwrite them", strings.Join(u.Busy, ", "))
	}
	if len(u.Differ) > 0 {
		err = errors.Join(err, fmt.Errorf("quorate restore: these users were restored, but the server's definitions differ from the backup: %s", strings.Join(u.Differ, ", ")))
	}
	return err
}

// busy returns an error if something was there already.
func busy(r *backup.Restored) error {
	if r.Busy == 0 && r.BusyLibs == 0 {
		return nil
	}
	return fmt.Errorf("quorate restore: skipped because they already exist: %s, %s; pass --replace to overwrite them",
		counted(r.Busy, "key", "keys"), counted(r.BusyLibs, "function library", "function libraries"))
}

// counted returns n with the singular or the plural.
func counted[N int | int64](n N, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprint(n, " ", many)
}

func verifyBackup(f *call) action {
	from := sourcesOf(f)
	against := access(f, "against")
	series := f.String("series", "", seriesUsage)
	asJSON := f.Bool("json", false, "List the backups and log archives in the location as JSON")
	filesOnly := f.Bool("files-only", false, "Check only that all files are present and match their recorded sizes and checksums. Needs no key and little memory")
	skip := f.Bool("skip-unsupported", false, skipUsage)
	db := f.Int("db", -1, "Compare only the keys of database `NUMBER`")
	var keys []string
	f.Func("identity", identityUsage, add(&keys))
	return func(ctx context.Context, _ []string, out, progress io.Writer) error {
		err := from.complete(*series, progress, against.quiet)
		if err != nil {
			return err
		}
		if *filesOnly && (*asJSON || against.named()) {
			return misused(f, "--files-only cannot be combined with --json or --against")
		}
		timeout := time.Duration(against.timeout * float64(time.Second))
		if *asJSON {
			return listLocation(ctx, from.first, timeout, true, out, progress)
		}
		chosen, err := chooseBackup(ctx, from, *series, against.timeout, progress)
		if err != nil {
			return fmt.Errorf("quorate verify: %w", err)
		}
		from.first = chosen.path
		identities, err := agekeys.Identities(keys...)
		if err != nil {
			return fmt.Errorf("quorate verify: %w", err)
		}
		o := backup.VerifyOptions{From: from.first, More: from.more, DB: *db, Users: true, Identities: identities, FilesOnly: *filesOnly,
			SkipUnsupported: *skip, Timeout: timeout, Progress: progress}
		if against.named() {
			a, err := against.access(ctx)
			if err != nil {
				return fmt.Errorf("quorate verify: %w", err)
			}
			o.Against = &a
		}
		if archive, err := openArchive(ctx, from.first, backup.ArchiveOptions{Identities: identities, Timeout: o.Timeout, Progress: progress}); !errors.Is(err, backup.ErrNoArchive) {
			return verifyArchive(ctx, archive, o, out, err)
		}
		v, err := backup.Verify(ctx, o)
		if (errors.Is(err, backup.ErrSeries) || errors.Is(err, backup.ErrArchives)) && o.Against == nil && !o.FilesOnly && len(o.More) == 0 {
			return listLocation(ctx, from.first, timeout, false, out, progress)
		}
		if err != nil {
			if o.FilesOnly { // Restore tests of release 0.7.0 read this line.
				fmt.Fprintln(out, "reason: "+backup.ReasonOfRestore(err))
			}
			return fmt.Errorf("quorate verify: %w", chosen.explain(ctx, err))
		}
		if o.FilesOnly {
			fmt.Fprintf(out, "%s: all files are present and match the sizes and SHA-256 checksums in the manifest\n"+
				"only the files were checked: nothing was decrypted or decoded\nsize: %s\nverify took: %s\n",
				from.shown(), bytesText(v.Bytes), millis(v.Took.Milliseconds()))
			return nil
		}
		return printVerified(out, from.shown(), v)
	}
}

// printVerified prints the result of a full verification. A difference from the server is an error.
func printVerified(out io.Writer, source string, v *backup.Verified) error {
	checksums := "all checksums are right"
	if files := v.Contents.Unchecked; len(files) > 0 {
		checksums = "but altered values cannot be detected, because there is no checksum in " + strings.Join(files, ", ")
	}
	fmt.Fprintf(out, "%s is sound: every value was decoded, %s\n", source, checksums)
	if v.Manifest != nil {
		fmt.Fprintf(out, "began: %s\n", v.Manifest.Began.Format(time.RFC3339))
		printGroups(out, v.Manifest)
		printUsers(out, v.Manifest)
	}
	c := v.Contents
	fmt.Fprintf(out, "keys: %d, of which %d expire\n", c.Keys, c.Expires)
	for _, kind := range slices.Sorted(maps.Keys(c.ByType)) {
		fmt.Fprintf(out, "  %s: %d\n", kind, c.ByType[kind])
	}
	if len(c.Databases) > 0 {
		fmt.Fprintf(out, "databases: %s\n  the numbers of those that have keys\n", strings.Trim(fmt.Sprint(c.Databases), "[]"))
	}
	fmt.Fprintf(out, "function libraries: %d\n", len(c.Libraries))
	printIfAny(out, "captures", len(c.Captures))
	printIfAny(out, "search indexes", len(c.Indexes))
	printBackupTook(out, v.Manifest)
	fmt.Fprintf(out, "size: %s\nverify took: %s\n", bytesText(v.Bytes), millis(v.Took.Milliseconds()))
	if v.Compared == nil {
		return nil
	}
	return printComparison(out, "verify", v.Compared)
}

func printBackupTook(out io.Writer, m *backup.Manifest) {
	if m == nil {
		fmt.Fprintln(out, "backup took: unknown, because quorate backup did not write this file")
	} else {
		fmt.Fprintf(out, "backup took: %s\n", millis(m.TookMs))
	}
}

// printComparison prints what was found on the server; what isn't there as it was is an error.
func printComparison(out io.Writer, name string, c *backup.Comparison) error {
	answer := "yes"
	if !c.Same() {
		answer = "no"
	}
	fmt.Fprintf(out, "all data is there: %s\n  looked for: %d\n  equal: %d\n  missing: %d\n  different: %d\n  with another expiry: %d\n  expired since: %d\n"+
		"  extra: %d\n  function libraries missing or different: %d\n",
		answer, c.Keys, c.Equal, c.Missing, c.Different, c.Times, c.Expired, c.Extra, c.Libraries)
	for _, e := range c.Examples {
		fmt.Fprintf(out, "  for example %s\n", e)
	}
	if c.Same() {
		return nil
	}
	return fmt.Errorf("quorate %s: the server's data differs from the backup (this is expected for keys that clients have changed since)", name)
}

func millis(n int64) string { return (time.Duration(n) * time.Millisecond).String() }

func bytesText(n int64) string {
	if n < 10<<10 {
		return fmt.Sprintf("%d bytes", n)
	}
	return fmt.Sprintf("%d bytes (%s)", n, backup.Size(n))
}
