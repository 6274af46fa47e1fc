package tool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/archive/moment"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/tool/backup"
	"github.com/quorate/quorate/tool/backup/place"
)

// This file implements "quorate restore" and "quorate verify" for log archives, which are
// continuous backups of the shards' Raft logs. The user selects a restore point (a "moment"), and
// the logs are replayed up to it. See docs/backup.md.

// momentFlags holds the options that select a restore point.
type momentFlags struct {
	set        *call
	at, before string
	original   bool
}

func momentOf(f *call) *momentFlags {
	m := &momentFlags{set: f}
	f.StringVar(&m.at, "at", "", "Restore a log archive to this `time`, such as '2026-12-21 14:03:20' (local) or '2026-12-21 14:03:20 UTC'. The default is the latest restore point")
	f.StringVar(&m.before, "before", "", "Restore a log archive to just before the entry `SHARD:INDEX`. For group=2 index=4711 in \"quorate log dump\", write 2:4711")
	f.BoolVar(&m.original, "original-expiry", false, "With a log archive, keep the original expiry times. By default, each key gets the time to live that it had at the restore point")
	return m
}

// target returns the restore point that the options request.
func (m *momentFlags) target() (w moment.Wish, err error) {
	if m.at != "" && m.before != "" {
		return w, errors.New("--at cannot be combined with --before")
	}
	if given(m.set, "at") {
		at, err := parseTimestamp(m.at)
		if err != nil {
			return w, fmt.Errorf("--at: %w", err)
		}
		w.At = max(at.UnixMilli(), 1) // 0 would mean the newest
	}
	if given(m.set, "before") {
		shard, index, found := strings.Cut(m.before, ":")
		id, err1 := strconv.ParseUint(shard, 10, 32)
		w.Before, err = strconv.ParseUint(index, 10, 63)
		if w.Group = uint32(id); !found || err1 != nil || err != nil || w.Before == 0 {
			return w, fmt.Errorf("invalid --before %.80q: expected SHARD:INDEX, such as 2:4711", m.before)
		}
	}
	return w, nil
}

// openArchive opens a log archive with the full command table, which replaying it requires.
func openArchive(ctx context.Context, from string, o backup.ArchiveOptions) (*backup.Archive, error) {
	o.Machine = fsm.Options{Commands: allCommands()}
	return backup.OpenArchive(ctx, from, o)
}

// bring converts the selected restore point into a temporary local backup, and returns its path.
// done deletes it. If from is not a log archive, bring returns it unchanged.
func (m *momentFlags) bring(ctx context.Context, from string, o backup.ArchiveOptions, to backup.Access, out io.Writer) (path string, done func() error, err error) {
	wish, err := m.target()
	if err != nil {
		return "", nil, err
	}
	a, err := openArchive(ctx, from, o)
	if errors.Is(err, backup.ErrNoArchive) && ctx.Err() == nil {
		if given(m.set, "at", "before", "original-expiry") {
			return "", nil, fmt.Errorf("%w: check the location, because --at, --before and --original-expiry apply only to log archives", err)
		}
		return from, func() error { return nil }, nil
	}
	if err != nil {
		return "", nil, err
	}
	defer func() { err = errors.Join(err, a.Close()) }()
	if given(m.set, "users") {
		return "", nil, fmt.Errorf("%s is a log archive, which has no users: omit --users", place.Shown(from))
	}
	if err := backup.Reach(ctx, to, o.Progress); err != nil { // Fail before the long replay.
		return "", nil, err
	}
	dir, manifest, err := a.AsOf(ctx, wish, m.original)
	if err != nil {
		return "", nil, err
	}
	m.set.result.AsOf = time.UnixMilli(manifest.Moment.At).UTC()
	fmt.Fprintf(out, "data as of: %s\n", moment.Text(manifest.Moment.At))
	return dir, func() error { return os.RemoveAll(dir) }, nil
}

// verifyArchive checks a log archive, and prints its contents and the time ranges that can be
// restored. err is the result of opening it.
func verifyArchive(ctx context.Context, a *backup.Archive, o backup.VerifyOptions, out io.Writer, err error) error {
	if err != nil {
		return fmt.Errorf("quorate verify: %w", err)
	}
	defer a.Close() // it was only read
	if o.Against != nil {
		return errors.New("quorate verify: --against does not work with a log archive: use restore --verify to compare one restore point")
	}
	if o.FilesOnly {
		return verifyArchiveFiles(ctx, a, out)
	}
	r, err := a.Check(ctx)
	if err != nil {
		return fmt.Errorf("quorate verify: %w", err)
	}
	for _, s := range r.Spans {
		fmt.Fprintf(out, "can be restored: from %s to %s\n", moment.Text(s.From), moment.Text(s.To))
	}
	var missing error
	for _, g := range r.Groups {
		fmt.Fprintf(out, "shard %d: entries %d to %d, bases: %d, logs: %d, size: %s\n", g.ID, g.First, g.Last, g.Bases, g.Logs, bytesText(g.Bytes))
		for _, gap := range g.Gaps {
			missing = errors.Join(missing, fmt.Errorf("quorate verify: %w", &gap))
		}
	}
	fmt.Fprintf(out, "size: %s\n", bytesText(r.Bytes))
	if r.Locked > 0 {
		fmt.Fprintf(out, "encrypted for other keys, not checked: %d files\n", r.Locked)
	}
	for _, problem := range r.Problems {
		missing = errors.Join(missing, fmt.Errorf("quorate verify: %w", problem))
	}
	if len(r.Unsound) > 0 {
		missing = errors.Join(missing, fmt.Errorf("quorate verify: unusable files: %s", strings.Join(r.Unsound, "; ")))
	}
	if len(r.Spans) == 0 {
		missing = errors.Join(missing, errors.New("quorate verify: the log archive has no restore point that covers all shards"))
	}
	return missing
}

// verifyArchiveFiles checks an archive without its encryption key.
func verifyArchiveFiles(ctx context.Context, a *backup.Archive, out io.Writer) error {
	r, err := a.CheckFiles(ctx)
	if err != nil {
		return fmt.Errorf("quorate verify: %w", err)
	}
	fmt.Fprintf(out, "files that match the checksums recorded at writing: %d\n", r.Checked)
	if r.Unlabeled > 0 {
		fmt.Fprintf(out, "files without a recorded checksum, not checked: %d\n", r.Unlabeled)
	}
	fmt.Fprintf(out, "size: %s\nonly the files were checked: nothing was decrypted or restored\n", bytesText(r.Bytes))
	if err := errors.Join(r.Problems...); err != nil {
		return fmt.Errorf("quorate verify: %w", err)
	}
	return nil
}
