package moment

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/archive"
)

// This file determines how far each shard's log reaches, and whether it should reach further.

// DamageError says that an archive has lost its newest restore points.
type DamageError struct {
	Cause  error
	Newest int64 // Unix ms of the newest restore point that is left
}

// Error implements error.
func (e *DamageError) Error() string {
	return fmt.Sprintf("the newest state cannot be restored: %v; to restore the newest that is left, add --at '%s'", e.Cause, Text(e.Newest))
}

// Unwrap returns the cause.
func (e *DamageError) Unwrap() error { return e.Cause }

// readCheckpoints reads the checkpoints among the files. It reports whether one of them names a log
// file that is not among them, which may have been written since the listing.
func (a *Archive) readCheckpoints(ctx context.Context, files map[string]int64) (outdated bool, err error) {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if !archive.IsCheckpoint(name) {
			continue
		}
		c, err := archive.ReadCheckpoint(ctx, a.place, name)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			continue // it has expired since the listing
		case errors.Is(err, archive.ErrDamaged):
			a.excluded[name], a.checkpointErr = err, fmt.Errorf("%s: %w", name, err)
			continue
		case err != nil:
			return false, fmt.Errorf("%s: %w", name, err)
		}
		for _, p := range c.Shards {
			a.positions[p.Shard] = append(a.positions[p.Shard], p)
			_, listed := files[p.Log]
			outdated = outdated || p.Log != "" && !listed
		}
	}
	return outdated, nil
}

// until returns the last time at which a shard still had the state of its last restore point.
func (a *Archive) until(g *group, last restorePoint) int64 {
	until := last.at
	for _, p := range a.positions[g.id] {
		if p.Index <= last.index {
			until = max(until, p.Until)
		}
	}
	return until
}

// lostTail returns an error if a shard's log continued after its last usable restore point.
func (a *Archive) lostTail(g *group, last restorePoint) error {
	for _, f := range slices.Backward(g.logs) {
		if why := a.excluded[f.name]; why != nil && (f.Term > last.term || f.Term == last.term && f.Index > last.first) {
			return fmt.Errorf("shard %d: %s: %w", g.id, f.name, why)
		}
	}
	for _, p := range a.positions[g.id] {
		if p.Term >= last.term && p.Index > last.index {
			return fmt.Errorf("shard %d was archived up to entry %d, in %s, but its files end at entry %d", g.id, p.Index, p.Log, last.index)
		}
	}
	return nil
}

// lostCheckpoint returns an error if the end of the archive cannot be established.
func (a *Archive) lostCheckpoint(newest restorePoint) error {
	if a.checkpointErr == nil && len(a.positions) == 0 && newest.header != nil {
		return errors.New("the archive has no checkpoint file, so later writes may be missing")
	}
	return a.checkpointErr
}

// shardsAt returns the shards that owned slots at a time, according to the file with the latest
// restore point up to then. If a follower noted that point, the set may have too many shards. It is
// empty for files of earlier releases.
func (a *Archive) shardsAt(ctx context.Context, at int64) (archive.ShardSet, error) {
	var latest restorePoint
	for _, g := range a.groups {
		s, found, err := a.at(ctx, g, at)
		if err != nil {
			return archive.ShardSet{}, err
		}
		if found && s.at > latest.at {
			latest = s
		}
	}
	if latest.header == nil {
		return archive.ShardSet{}, nil
	}
	set := archive.ShardsAt(latest.header.Shards, at)
	if set.Since <= at {
		return set, nil
	}
	// The writer was a follower then, and its first set lacks the shards that were removed since.
	earlier, err := a.lastSetUpTo(ctx, at)
	set.Since = cmp.Or(earlier.Since, set.Since)
	set.IDs = slices.Compact(slices.Sorted(slices.Values(slices.Concat(set.IDs, earlier.IDs))))
	return set, err
}

// lastSetUpTo returns the newest shard set that a leader had recorded by a time, if any.
func (a *Archive) lastSetUpTo(ctx context.Context, at int64) (last archive.ShardSet, err error) {
	for _, g := range a.groups {
		for _, files := range g.writers {
			s, found, err := a.atWriter(ctx, files, at)
			if err != nil {
				return last, err
			}
			if !found {
				continue
			}
			if s.header == nil {
				break
			}
			if set := archive.ShardsAt(s.header.Shards, at); set.Since <= at {
				if set.Since > last.Since {
					last = set
				}
				break
			}
		}
	}
	return last, nil
}

// retired reports whether a set is known and lacks a shard.
func retired(set archive.ShardSet, shard uint32) bool {
	return len(set.IDs) > 0 && !slices.Contains(set.IDs, shard)
}

var errNoFiles = errors.New("the archive has no files")

// missingShards returns an error that names the shards of a set of which there are no files.
func (a *Archive) missingShards(set archive.ShardSet) error {
	var missing []string
	for _, id := range set.IDs {
		if !slices.ContainsFunc(a.groups, func(g *group) bool { return g.id == id }) {
			missing = append(missing, fmt.Sprint("shard ", id))
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf("%w of %s, which owned slots from %s on", errNoFiles, strings.Join(missing, ", "), Text(set.Since))
}
