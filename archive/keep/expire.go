package keep

import (
	"context"
	"strings"
	"time"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/tool/backup/place"
)

// This file enforces the log archive's retention period. A point-in-time restore loads a base (a
// snapshot of a shard) and replays the log files after it, so age alone does not make a file
// obsolete: the start of the period needs an older base. Each shard's primary deletes that shard's
// files with their labels (checksum files), and any outdated checkpoints (nodes' progress files).

const (
	expireEvery = time.Hour
	// retentionMargin extends the retention period, because restoring to the start of that period
	// needs the last restore point before it.
	retentionMargin = time.Hour
	// partialFileAge is how long the temporary file of an unfinished upload is kept beyond the
	// retention period.
	partialFileAge = 24 * time.Hour
)

// mayExpire reports whether there is a retention period, the archive is known to belong to this
// server, and the shard has a base.
func (b *bases) mayExpire() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.t.Keep > 0 && b.known && !b.needed
}

// expire deletes the files that no restore point in the retention period needs. The caller checks
// mayExpire first.
func (b *bases) expire(ctx context.Context) error {
	files, err := b.t.Place.List(ctx)
	if err != nil {
		return err
	}
	since := b.t.horizon()
	names := withLabels(append(expiredFiles(b.g.ID(), files, since), removedShardFiles(b.exists, files, since)...), files, since)
	for _, f := range files {
		if archive.IsCheckpoint(f.Name) && !f.Changed.IsZero() && f.Changed.Before(since) {
			names = append(names, f.Name) // its node has not led a shard since
		}
	}
	for _, name := range names {
		if err := b.t.Place.Remove(ctx, name); err != nil {
			return err
		}
	}
	if len(names) > 0 {
		b.log.Info("deleted expired files from the log archive", "group", b.g.ID(), "files", len(names))
	}
	return nil
}

// horizon returns the time before which restore points are not kept.
func (t *Target) horizon() time.Time { return time.Now().Add(-t.Keep - retentionMargin) }

// withLabels adds the labels of the named files, and old labels whose files are gone.
func withLabels(names []string, files []place.File, since time.Time) (all []string) {
	stays := make(map[string]bool, len(files))
	for _, f := range files {
		stays[f.Name] = true
	}
	for _, name := range names {
		stays[name] = false
	}
	for _, f := range files {
		name, isLabel := strings.CutPrefix(f.Name, archive.LabelPrefix)
		if _, ours := archive.ParseName(name); !isLabel || !ours {
			continue
		}
		if kept, listed := stays[name]; listed && !kept || !listed && !f.Changed.IsZero() && f.Changed.Before(since) {
			all = append(all, f.Name)
		}
	}
	return append(all, names...) // labels first: one without its file would look like a loss
}

// removedShardFiles returns the files of each removed shard whose files all predate since. Such a
// shard has no leader of its own to delete them.
func removedShardFiles(exists func(group uint32) bool, files []place.File, since time.Time) (names []string) {
	left := map[uint32][]string{}
	recent := map[uint32]bool{}
	for _, f := range files {
		if name, ok := archive.ParseName(f.Name); ok && !exists(name.Group) {
			left[name.Group] = append(left[name.Group], f.Name)
			recent[name.Group] = recent[name.Group] || f.Changed.IsZero() || !f.Changed.Before(since)
		}
	}
	for group, files := range left {
		if !recent[group] {
			names = append(names, files...)
		}
	}
	return names
}

// expiredFiles returns the files of a shard that are not needed to restore to since or later. The
// newest base completed before since is kept, and these files expire:
//
//   - older bases;
//   - log files last written before since, if a later log file starts early enough to continue the
//     kept base;
//   - abandoned temporary files, even if there is no such base.
func expiredFiles(group uint32, files []place.File, since time.Time) (names []string) {
	old := func(f place.File) bool { return !f.Changed.IsZero() && f.Changed.Before(since) }
	var first place.File // the oldest base to keep
	var at archive.File
	for _, f := range files {
		if name, ok := archive.ParseName(f.Name); ok && name.Group == group && name.Kind == archive.Base && old(f) && (at.Kind == "" || f.Changed.After(first.Changed)) {
			first, at = f, name
		}
	}
	var logs []archive.File // those that start early enough to continue that base
	for _, f := range files {
		if name, ok := archive.ParseName(f.Name); ok && name.Group == group && name.Kind == archive.Log && name.Index <= at.Index+1 {
			logs = append(logs, name)
		}
	}
	followed := func(name archive.File) bool {
		for _, l := range logs {
			if l.Index > name.Index && l.Term >= name.Term {
				return true
			}
		}
		return false
	}
	for _, f := range files {
		name, ok := archive.ParseName(f.Name)
		switch {
		case !ok:
			if inner, _, partial := strings.Cut(strings.TrimPrefix(f.Name, "."), ".partial-"); partial {
				of, ok := described(inner)
				if ok && of.Group == group && old(f) && since.Sub(f.Changed) > partialFileAge {
					names = append(names, f.Name)
				}
			}
		case name.Group != group || at.Kind == "" || !old(f):
		case name.Kind == archive.Base && f.Changed.Before(first.Changed), name.Kind == archive.Log && followed(name):
			names = append(names, f.Name)
		}
	}
	return names
}
