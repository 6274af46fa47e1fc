package moment

import (
	"context"
	"slices"

	"github.com/quorate/quorate/archive"
)

// A server that has lost its last writes reuses their indexes, so a log file may end with entries
// that are not in the log of a later leader. File names cannot show this, because files also
// overlap after an ordinary failover. The terms of the entries can: within one Raft log, they never
// decrease.

// termRun is a range of entries that have the same term.
type termRun struct{ term, first, last uint64 }

// termsOf returns the terms of a file's entries. Reading them does not count as progress.
func (a *Archive) termsOf(ctx context.Context, f *file) ([]termRun, error) {
	if f.Kind == archive.Base { // Only an upper bound is known: no entry is newer than the writer.
		return []termRun{{f.Term, endless, f.Index}}, nil
	}
	progress := a.o.Progress
	a.o.Progress = uncounted{progress}
	defer func() { a.o.Progress = progress }()
	_, err := a.pointsOf(ctx, f)
	return f.terms, err
}

// replacedFrom returns the index from which later leaders, up to term, have replaced the entries
// and restore points of f. It returns endless if they have replaced none.
func (a *Archive) replacedFrom(ctx context.Context, g *group, f *file, term uint64) (uint64, error) {
	from := uint64(endless)
	for _, files := range g.writers {
		if first := files[0]; first.Term <= f.Term || first.Term > term || f.next != nil && first.Index >= f.next.Index {
			continue
		}
		old, err := a.termsOf(ctx, f)
		if err != nil {
			return 0, err
		}
		if len(old) == 0 { // The file has only restore points, which name the preceding entry.
			old = []termRun{{f.Term, f.Index, f.Index - 1}}
		}
		for _, later := range slices.Backward(files) {
			if later.Index > old[len(old)-1].last || a.excluded[later.name] != nil {
				continue
			}
			terms, err := a.termsOf(ctx, later)
			if err != nil {
				return 0, err
			}
			// If even the first entry differs, the loss may begin in an earlier file.
			if from = min(from, firstConflict(old, terms)); later.Index <= f.Index && len(terms) > 0 && from > later.Index {
				break
			}
		}
	}
	return from, nil
}

// firstConflict returns the first index at which two logs are known to differ, or endless.
func firstConflict(a, b []termRun) uint64 {
	index := uint64(endless)
	for _, x := range a {
		for _, y := range b {
			if x.term < y.term && y.first <= x.last {
				index = min(index, y.first)
			} else if y.term < x.term && x.first <= y.last {
				index = min(index, x.first)
			}
		}
	}
	return index
}

// lastKept returns the last entry of a restore point that no leader up to term has replaced.
func (a *Archive) lastKept(ctx context.Context, g *group, s restorePoint, term uint64) (index uint64, err error) {
	f := g.fileOf(s)
	if f == nil {
		return s.index, nil
	}
	err = retry(func() error {
		index, err = a.replacedFrom(ctx, g, f, term)
		return err
	})
	return min(s.index, index-1), err
}

// fileOf returns the log file that contains a restore point, or nil for the zero value.
func (g *group) fileOf(s restorePoint) *file {
	for _, f := range g.logs {
		if f.Term == s.term && f.Index == s.first && f.read {
			return f
		}
	}
	return nil
}
