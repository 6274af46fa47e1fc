package keep

import (
	"context"
	"strings"
	"time"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/tool/backup/place"
)

const (
	expireEvery = time.Hour
	// spare is for how much longer than asked for files are kept: so the last moment before the first one that counts is there, too.
	spare = time.Hour
	// leftOver is after what time a file that was begun and never finished belongs to nobody any more.
	leftOver = 24 * time.Hour
)

// expire deletes what no moment within the time to keep needs.
func (b *bases) expire(ctx context.Context) error {
	b.mu.Lock()
	needed := b.needed
	b.mu.Unlock()
	if b.t.Keep <= 0 || needed {
		return nil
	}
	files, err := b.t.Place.List(ctx)
	if err != nil {
		return err
	}
	since := b.t.horizon()
	names := withLabels(append(needless(b.g.ID(), files, since), deserted(b.exists, files, since)...), files, since)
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
func (t *Target) horizon() time.Time { return time.Now().Add(-t.Keep - spare) }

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

// deserted names the files of groups that the server doesn't have any more, once all that a group has left is old: no leader does it for them.
func deserted(exists func(group uint32) bool, files []place.File, since time.Time) (names []string) {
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

// needless names the files of a group that no moment since a time needs. There must be a base that was complete before that. Of the entries those
// files go that were last written before, if a later file begins at that base or before it: then this has all that the base needs.
func needless(group uint32, files []place.File, since time.Time) (names []string) {
	old := func(f place.File) bool { return !f.Changed.IsZero() && f.Changed.Before(since) }
	var first place.File // the newest base of those
	var at archive.File
	for _, f := range files {
		if name, ok := archive.ParseName(f.Name); ok && name.Group == group && name.Kind == archive.Base && old(f) && (at.Kind == "" || f.Changed.After(first.Changed)) {
			first, at = f, name
		}
	}
	var logs []archive.File // that begin at it or before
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
				if ok && of.Group == group && old(place.File{Changed: f.Changed.Add(leftOver)}) {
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
