package moment

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sort"
	"strings"

	"github.com/quorate/quorate/archive"
)

// errStopWalk is returned by a visit function to end a walk without an error.
var errStopWalk = errors.New("enough was read")

// Gap is the error for a range of entries that the archive lacks.
type Gap struct {
	Group  uint32
	From   uint64 // the first missing entry
	To     uint64 // the last missing entry; 0 if the log does not resume
	Before int64  // Unix ms of the last restore point before the gap; 0: unknown
	Causes string // the unusable files, in parentheses
}

// Error implements error.
func (g *Gap) Error() string {
	text := fmt.Sprintf("the archive lacks the entries %d to %d of shard %d", g.From, g.To, g.Group)
	if g.To == 0 {
		text = fmt.Sprintf("the archive has the entries of shard %d only up to %d", g.Group, g.From-1)
	}
	text += g.Causes
	if g.Before != 0 {
		text += ": the nearest restore point is " + Text(g.Before)
	}
	return text
}

// gap returns the error for missing entries.
func (a *Archive) gap(g *group, from, to uint64, before int64) *Gap {
	return &Gap{Group: g.id, From: from, To: to, Before: before, Causes: a.causes(g)}
}

// causes lists a shard's unusable files in parentheses, for an error message. It returns "" if
// there are none.
func (a *Archive) causes(g *group) string {
	var all []string
	var locked error
	for _, f := range slices.Concat(g.bases, g.logs) {
		if why := a.excluded[f.name]; needsKey(why) {
			locked = why
		} else if why != nil {
			all = append(all, fmt.Sprintf("%s: %v", f.name, why))
		}
	}
	if locked != nil {
		all = append(all, fmt.Sprintf("some files: %v", locked))
	}
	if len(all) == 0 {
		return ""
	}
	return " (" + strings.Join(all, "; ") + ")"
}

// walk calls visit with a shard's entries, starting at from, and with the restore points in their
// files, until visit returns an error. Each entry is visited once, but restore points may repeat,
// because the files of different leaders can overlap. It returns a *Gap if entries are missing
// before a later file. A record's data is valid until visit returns.
//
// Whenever walk needs another file, it prefers that of the newest leader up to term, because a
// server that has lost its last writes reuses their indexes. It omits the records that a leader up
// to term has replaced, and ends where only a leader that lost the visited entries continues.
func (a *Archive) walk(ctx context.Context, g *group, from, term uint64, visit func(r archive.Record) error) error {
	next, before := from, int64(0)
	read := map[*file]bool{}
	var own *file // the last file read of the leader in term
	for {
		f := a.pick(g, next, term, read)
		if f == nil {
			return a.gapAt(ctx, g, next, term, before)
		}
		if f.Term == term {
			own = f
		} else if f.Term > term && own != nil {
			if replaced, err := a.replacedFrom(ctx, g, own, f.Term); err != nil || replaced < next {
				return err
			}
		}
		replaced, err := a.replacedFrom(ctx, g, f, term)
		if err != nil {
			return err
		}
		read[f] = true
		enough, err := a.records(ctx, f, func(r archive.Record) error {
			switch {
			case r.Index >= replaced:
				return nil
			case r.At != 0:
				if r.Index < next {
					before = max(before, r.At)
				}
			case r.Index < next:
				return nil
			case r.Index > next:
				return fmt.Errorf("%w: entry %d is missing", archive.ErrDamaged, next)
			default:
				next++
			}
			return visit(r)
		})
		if enough || err != nil {
			return err
		}
	}
}

// gapAt returns a *Gap if the log resumes after the missing entry next, or nil if it ends there.
func (a *Archive) gapAt(ctx context.Context, g *group, next, term uint64, before int64) error {
	for _, f := range g.logs {
		if f.Index <= next || a.excluded[f.name] != nil {
			continue
		}
		if replaced, err := a.replacedFrom(ctx, g, f, term); err != nil {
			return err
		} else if replaced > f.Index {
			return a.gap(g, next, f.Index-1, before)
		}
	}
	return nil
}

// pick returns an unread file that may contain the entry index, or nil. It prefers the newest
// leader up to term, and falls back to the oldest leader after it.
func (a *Archive) pick(g *group, index, term uint64, read map[*file]bool) (best *file) {
	for _, files := range g.writers {
		i := sort.Search(len(files), func(i int) bool { return files[i].Index > index }) - 1
		if i < 0 || read[files[i]] || a.excluded[files[i].name] != nil {
			continue
		}
		if best = files[i]; best.Term <= term {
			break
		}
	}
	return best
}

// records calls visit with each record of a file. After errStopWalk, it still reads the rest to
// verify the checksum, and then returns true. It also does that after an error of visit, which may be the
// result of damage that only the checksum shows.
func (a *Archive) records(ctx context.Context, f *file, visit func(r archive.Record) error) (enough bool, err error) {
	c, err := a.open(ctx, f)
	if err != nil {
		return false, err
	}
	r, err := archive.NewReader(c)
	if err != nil {
		return false, a.finishRead(ctx, f, c, err)
	}
	defer r.Close()
	a.reading = f
	var failed error
	for {
		rec, err := r.Next()
		if errors.Is(err, io.EOF) {
			f.whole = true
			return enough, errors.Join(failed, a.finishRead(ctx, f, c, nil))
		}
		if err != nil || ctx.Err() != nil {
			return false, a.finishRead(ctx, f, c, err)
		}
		if enough || failed != nil {
			continue
		}
		switch err := visit(rec); {
		case errors.Is(err, errStopWalk):
			enough = true
		case errors.Is(err, archive.ErrDamaged):
			return false, a.finishRead(ctx, f, c, err)
		case err != nil:
			failed = err
		}
	}
}
