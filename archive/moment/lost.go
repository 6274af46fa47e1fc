package moment

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/quorate/quorate/archive"
)

// A log file's label is written before the file, so a label without its file is either a loss or
// the result of a crash. Reporting all of them would fail intact archives, and reporting only gaps
// would miss the loss of the oldest file. So a loss needs evidence that the file was written.
// Expiry deletes labels first, and therefore leaves no label without its file.

// lostFiles returns an error for each label whose file was written and is gone.
func (a *Archive) lostFiles(ctx context.Context) (problems []error, err error) {
	var lost []archive.File
	for _, name := range slices.Backward(a.orphans) { // a lost file is evidence for earlier ones
		f, _ := archive.ParseName(name)
		gone, err := a.isLost(ctx, f, lost)
		if err != nil && !archive.IsLost(err) { // a damaged or expired label proves nothing
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		if gone && err == nil {
			lost = append(lost, f)
			problems = append(problems, fmt.Errorf("%s is missing: restore it, or delete %s to accept the loss", name, archive.LabelPrefix+name))
		}
	}
	slices.Reverse(problems)
	return problems, nil
}

// isLost reports whether a file that the listing lacks was written, and has not expired. lost are
// later files of which that is known.
func (a *Archive) isLost(ctx context.Context, f archive.File, lost []archive.File) (bool, error) {
	label, err := archive.ReadLabel(ctx, a.place, f.Name())
	if err != nil || len(label.Versions) == 0 {
		return false, err
	}
	if written, err := a.wasWritten(ctx, f, label, lost); !written || err != nil {
		return false, err
	}
	// A server may have written the file since the listing, or may be expiring it.
	if r, err := a.place.Open(ctx, f.Name()); err == nil {
		return false, r.Close()
	} else if !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	_, err = archive.ReadLabel(ctx, a.place, f.Name())
	return err == nil, err
}

// wasWritten reports whether there is evidence that the archive once had a file.
func (a *Archive) wasWritten(ctx context.Context, f archive.File, label archive.Label, lost []archive.File) (bool, error) {
	names := func(p archive.Position) bool { return p.Log == label.Name }
	follows := func(l archive.File) bool {
		return l.Kind == archive.Log && l.Group == f.Group && l.Node == f.Node && l.Term == f.Term && l.Index > f.Index
	}
	if f.Kind == archive.Base || label.Stored || slices.ContainsFunc(a.positions[f.Group], names) || slices.ContainsFunc(lost, follows) {
		return true, nil // a base gets its label afterwards
	}
	i := slices.IndexFunc(a.groups, func(g *group) bool { return g.id == f.Group })
	if i < 0 {
		return false, nil
	}
	g := a.groups[i]
	if slices.ContainsFunc(g.logs, func(l *file) bool { return follows(l.File) }) {
		return true, nil
	}
	for _, v := range label.Versions {
		if continued, err := a.continuesOnly(ctx, g, f, v.Last); continued || err != nil {
			return continued, err
		}
	}
	return false, nil
}

// continuesOnly reports whether a later primary must have read a file that ends with the entry
// last: its log starts right after that entry, and no base or other log file explains that.
func (a *Archive) continuesOnly(ctx context.Context, g *group, f archive.File, last uint64) (bool, error) {
	if last < f.Index || slices.ContainsFunc(g.bases, func(b *file) bool { return b.Index == last }) ||
		!slices.ContainsFunc(g.logs, func(l *file) bool { return l.Term > f.Term && l.Index == last+1 }) {
		return false, nil
	}
	for _, l := range slices.Backward(g.logs) {
		if l.Index > last || l.next != nil && l.next.Index <= last {
			continue
		}
		label, err := archive.ReadLabel(ctx, a.place, l.name)
		if err != nil || slices.ContainsFunc(label.Versions, func(v archive.Version) bool { return v.Last >= last }) {
			return false, err
		}
	}
	return true, nil
}
