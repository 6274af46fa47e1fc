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

// errEnough ends a walk from within.
var errEnough = errors.New("enough was read")

// Gap says that an archive lacks entries.
type Gap struct {
	Group  uint32
	From   uint64 // the first that is missing
	To     uint64 // the last; 0: all that follow are
	Before int64  // the last moment in front of the gap, Unix ms; 0: not known
	Causes string // files that can't be used, in brackets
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

// causes names the files of a group that can't be used, in brackets; "": all can.
func (a *Archive) causes(g *group) string {
	var all []string
	var locked error
	for _, f := range slices.Concat(g.bases, g.logs) {
		if why := a.unsound[f.name]; needsKey(why) {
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

// walk passes the entries of a group from one on to visit, and the moments between them, until that returns an error; errEnough is none. Files of
// several leaders may overlap, so that a moment can be one that was passed before. It returns a *Gap if entries are missing while there are later ones.
// What a record has is valid until visit returns.
//
// Where several files have an entry, that of the latest leader up to term counts: a server that has lost its last writes gives their indexes to others.
func (a *Archive) walk(ctx context.Context, g *group, from, term uint64, visit func(r archive.Record) error) error {
	next, before := from, int64(0)
	read := map[*file]bool{}
	for {
		f := a.pick(g, next, term, read)
		if f == nil {
			for _, f := range g.logs {
				if f.Index > next && a.unsound[f.name] == nil {
					return a.gap(g, next, f.Index-1, before)
				}
			}
			return nil
		}
		read[f] = true
		enough, err := a.records(ctx, f, func(r archive.Record) error {
			switch {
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

// pick returns the file that may have an entry and wasn't read yet, nil if there is none.
func (a *Archive) pick(g *group, index, term uint64, read map[*file]bool) (best *file) {
	for _, files := range g.writers {
		i := sort.Search(len(files), func(i int) bool { return files[i].Index > index }) - 1
		if i < 0 || read[files[i]] || a.unsound[files[i].name] != nil {
			continue
		}
		if best = files[i]; best.Term <= term {
			break
		}
	}
	return best
}

// records passes all records of a file to visit. It goes on to the end of the file when visit has enough: the checksum stands there.
func (a *Archive) records(ctx context.Context, f *file, visit func(r archive.Record) error) (enough bool, err error) {
	c, err := a.open(ctx, f)
	if err != nil {
		return false, err
	}
	r, err := archive.NewReader(c)
	if err != nil {
		return false, a.ended(ctx, f, c, err)
	}
	defer r.Close()
	a.reading = f
	for {
		rec, err := r.Next()
		if errors.Is(err, io.EOF) {
			f.whole = true
			return enough, a.ended(ctx, f, c, nil)
		}
		if err != nil || ctx.Err() != nil {
			return false, a.ended(ctx, f, c, err)
		}
		if enough {
			continue
		}
		switch err := visit(rec); {
		case errors.Is(err, errEnough):
			enough = true
		case errors.Is(err, archive.ErrDamaged):
			return false, a.ended(ctx, f, c, err)
		case err != nil:
			return false, errors.Join(err, c.body.Close())
		}
	}
}
