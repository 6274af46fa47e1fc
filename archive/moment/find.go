package moment

import (
	"context"
	"errors"
	"io"
	"slices"
	"sort"
	"time"

	"github.com/quorate/quorate/archive"
)

// Which entries were committed at a time is in the files and not in their names. Each leader's files are in order, also by time, so that few of
// them have to be looked at: an archive can have those of years.

// Text returns a moment for people.
func Text(at int64) string { return time.UnixMilli(at).UTC().Format("2006-01-02 15:04:05.000 UTC") }

// sightsOf returns the moments that a file has.
func (a *Archive) sightsOf(ctx context.Context, f *file) ([]sight, error) {
	if f.read {
		return f.sights, nil
	}
	f.sights = nil
	_, err := a.records(ctx, f, func(r archive.Record) error {
		if r.At != 0 {
			f.sights = append(f.sights, sight{r.At, r.Index, f.Term, f.Index, f.header})
		}
		return nil
	})
	f.read = err == nil
	return f.sights, err
}

// firstOf returns the first moment that a file has, -1 if it has none, and reads no more than it must.
func (a *Archive) firstOf(ctx context.Context, f *file) (at int64, err error) {
	if f.first != 0 {
		return f.first, nil
	}
	c, err := a.open(ctx, f)
	if err != nil {
		return 0, err
	}
	r, err := archive.NewReader(c)
	if err != nil {
		return 0, a.ended(ctx, f, c, err)
	}
	defer r.Close()
	for at == 0 {
		rec, err := r.Next()
		if err != nil && !errors.Is(err, io.EOF) {
			return 0, a.ended(ctx, f, c, err)
		}
		if at = rec.At; err != nil {
			at = -1
		}
	}
	f.first = at
	return at, c.body.Close()
}

// at returns the last moment of a group up to a time. False: there is none.
func (a *Archive) at(ctx context.Context, g *group, when int64) (best sight, found bool, err error) {
	err = retry(func() error {
		best, found = sight{}, false
		// A new leader may not know at once what the one before has committed.
		looked := 0
		for _, files := range g.writers {
			s, ok, err := a.atOne(ctx, files, when)
			if err != nil {
				return err
			}
			if !ok {
				continue
			}
			if !found || s.index > best.index || s.index == best.index && s.at > best.at {
				best, found = s, true
			}
			if looked++; looked == 2 {
				break
			}
		}
		return nil
	})
	return best, found, err
}

// atOne is at for the files of one leader.
func (a *Archive) atOne(ctx context.Context, files []*file, when int64) (last sight, found bool, err error) {
	later := sort.Search(len(files), func(i int) bool {
		for ; i < len(files) && err == nil; i++ {
			if a.unsound[files[i].name] != nil {
				continue
			}
			var first int64
			if first, err = a.firstOf(ctx, files[i]); first > 0 {
				return first > when
			}
		}
		return true
	})
	for i := later - 1; i >= 0 && err == nil && !found; i-- {
		if a.unsound[files[i].name] != nil {
			continue
		}
		var all []sight
		all, err = a.sightsOf(ctx, files[i])
		for _, s := range all {
			if s.at <= when {
				last, found = s, true
			}
		}
	}
	return last, found, err
}

// endless is later than every moment.
const endless = 1<<63 - 1

// beginning returns the first moment to which a group can be brought back, as far as moments say,
// or 0 if there is none. whole reports that its log is there from the first entry on.
func (a *Archive) beginning(ctx context.Context, g *group) (first int64, whole bool, err error) {
	err = retry(func() error {
		first, whole = 0, false
		base, found := uint64(0), false
		for _, f := range slices.Concat(g.logs, g.bases) {
			if found || a.unsound[f.name] != nil || f.Kind == archive.Log && f.Index > 1 {
				continue
			}
			if err := a.readable(ctx, f); err != nil {
				return err
			}
			if found, whole = true, f.Kind == archive.Log; !whole {
				base = f.Index
			}
		}
		// A later primary may repeat these entries, with restore points that it noted earlier.
		covered := uint64(0)
		for _, f := range g.logs {
			if first != 0 && f.Index > covered+1 {
				break
			}
			if !found || a.unsound[f.name] != nil || f.next != nil && f.next.Index <= base {
				continue
			}
			all, err := a.sightsOf(ctx, f)
			if err != nil {
				return err
			}
			if i := slices.IndexFunc(all, func(s sight) bool { return s.index >= base }); i >= 0 && (first == 0 || all[i].at < first) {
				first, covered = all[i].at, all[i].index
			}
		}
		return nil
	})
	return first, whole, err
}
