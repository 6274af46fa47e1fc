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

// This file looks up a shard's restore points by time. File names contain no times, and an archive
// may span years. Each leader's files are in time order, however, so a binary search opens only a
// few.

// Text formats a time in Unix ms for display.
func Text(at int64) string { return time.UnixMilli(at).UTC().Format("2006-01-02 15:04:05.000 UTC") }

// pointsOf returns the restore points in a log file, and caches them with its entries' terms.
func (a *Archive) pointsOf(ctx context.Context, f *file) ([]restorePoint, error) {
	if f.read {
		return f.points, nil
	}
	f.points, f.terms = nil, nil
	_, err := a.records(ctx, f, func(r archive.Record) error {
		if r.At != 0 {
			f.points = append(f.points, restorePoint{r.At, r.Index, f.Term, f.Index, f.header})
		} else {
			f.terms = appendEntry(f.terms, r)
		}
		return nil
	})
	f.read = err == nil
	return f.points, err
}

// appendEntry adds the next entry to runs.
func appendEntry(runs []termRun, r archive.Record) []termRun {
	if n := len(runs); n > 0 && runs[n-1].term == r.Term {
		runs[n-1].last = r.Index
		return runs
	}
	return append(runs, termRun{r.Term, r.Index, r.Index})
}

// firstPointTime returns the time of a log file's first restore point, or -1 if it has none. It
// reads the file only that far.
func (a *Archive) firstPointTime(ctx context.Context, f *file) (at int64, err error) {
	if f.first != 0 {
		return f.first, nil
	}
	c, err := a.open(ctx, f)
	if err != nil {
		return 0, err
	}
	r, err := archive.NewReader(c)
	if err != nil {
		return 0, a.finishRead(ctx, f, c, err)
	}
	defer r.Close()
	for at == 0 {
		rec, err := r.Next()
		if err != nil && !errors.Is(err, io.EOF) {
			return 0, a.finishRead(ctx, f, c, err)
		}
		if at = rec.At; err != nil {
			at = -1
		}
	}
	f.first = at
	return at, c.body.Close()
}

// at returns the restore point of a shard that applies at the time when, or false if there is none
// that early.
func (a *Archive) at(ctx context.Context, g *group, when int64) (best restorePoint, found bool, err error) {
	err = retry(func() error {
		best, found = restorePoint{}, false
		// A new leader's commit index may briefly lag behind its predecessor's, so take the higher
		// index of the last two leaders, unless the new leader has begun to reuse lost indexes.
		looked := 0
		for _, files := range g.writers {
			s, ok, err := a.atWriter(ctx, files, when)
			if err != nil {
				return err
			}
			if !ok {
				continue
			}
			if !found {
				best, found = s, true
			} else if s.index > best.index || s.index == best.index && s.at > best.at {
				if kept, err := a.lastKept(ctx, g, s, best.term); err != nil {
					return err
				} else if best.index <= kept {
					best = s
				}
			}
			if looked++; looked == 2 {
				break
			}
		}
		return nil
	})
	return best, found, err
}

// atWriter returns the last restore point up to when in the files of one leader.
func (a *Archive) atWriter(ctx context.Context, files []*file, when int64) (last restorePoint, found bool, err error) {
	later := sort.Search(len(files), func(i int) bool {
		for ; i < len(files) && err == nil; i++ {
			if a.excluded[files[i].name] != nil {
				continue
			}
			var first int64
			if first, err = a.firstPointTime(ctx, files[i]); first > 0 {
				return first > when
			}
		}
		return true
	})
	for i := later - 1; i >= 0 && err == nil && !found; i-- {
		if a.excluded[files[i].name] != nil {
			continue
		}
		var all []restorePoint
		all, err = a.pointsOf(ctx, files[i])
		for _, s := range all {
			if s.at <= when {
				last, found = s, true
			}
		}
	}
	return last, found, err
}

// endless is greater than every time and term.
const endless = 1<<63 - 1

// beginning returns the time of a shard's first restore point that has a usable base or needs none,
// or 0 if there is no such point. whole reports that the archived log starts at entry 1.
func (a *Archive) beginning(ctx context.Context, g *group) (first int64, whole bool, err error) {
	err = retry(func() error {
		first, whole = 0, false
		base, found := uint64(0), false
		for _, f := range slices.Concat(g.logs, g.bases) {
			if found || a.excluded[f.name] != nil || f.Kind == archive.Log && f.Index > 1 {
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
			if !found || a.excluded[f.name] != nil || f.next != nil && f.next.Index <= base {
				continue
			}
			all, err := a.pointsOf(ctx, f)
			if err != nil {
				return err
			}
			if i := slices.IndexFunc(all, func(s restorePoint) bool { return s.index >= base }); i >= 0 && (first == 0 || all[i].at < first) {
				first, covered = all[i].at, all[i].index
			}
		}
		return nil
	})
	return first, whole, err
}
