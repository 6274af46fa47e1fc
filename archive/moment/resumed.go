package moment

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/fsm"
)

// After a crash that lost writes, the old leader's last restore point still names the lost entries.
// This file decides from when a restore follows the new leader's log instead. That leader's first
// restore point comes too late, because it acknowledges writes before it records one.

// loss describes the entries that were lost at the end of a term.
type loss struct {
	at   int64  // time of the last restore point of that term
	from uint64 // the first reused index; 0 if nothing was lost
	term uint64 // the term of the leader that reused it
}

// lossAfter returns the entries that a shard lost at the end of a term.
func (a *Archive) lossAfter(ctx context.Context, g *group, term uint64) (loss, error) {
	i := g.writerOf(term)
	if i <= 0 {
		return loss{}, nil
	}
	last, found, err := a.atWriter(ctx, g.writers[i], endless)
	if err != nil || !found {
		return loss{}, err
	}
	f := g.fileOf(last)
	if from, err := a.replacedFrom(ctx, g, f, endless); err != nil || from == endless {
		return loss{}, err
	}
	for _, files := range slices.Backward(g.writers[:i]) {
		if from, err := a.replacedFrom(ctx, g, f, files[0].Term); err != nil || from != endless {
			return loss{last.at, from, files[0].Term}, err
		}
		// If this leader continued the log, the entries were lost only in a later crash.
		if s, _, err := a.atWriter(ctx, files, endless); err != nil || s.index > last.index {
			return loss{}, err
		}
	}
	return loss{}, nil
}

// kept returns the part of a restore point that is in the new leader's log.
func (l loss) kept(s restorePoint) restorePoint {
	return restorePoint{at: s.at, index: min(s.index, l.from-1), term: l.term}
}

// firstWrite returns the timestamp of the first write with a term above old, or 0 if there is none.
// It searches the log of the leader in term, starting at the entry from.
func (a *Archive) firstWrite(ctx context.Context, g *group, from, term, old uint64) (at int64, err error) {
	err = a.walk(ctx, g, from, term, func(r archive.Record) error {
		if len(r.Data) == 0 || r.Term <= old {
			return nil
		}
		h, _, err := fsm.ParseHeader(r.Data)
		if err != nil {
			return err
		}
		at = h.Time
		return errStopWalk
	})
	if errors.As(err, new(*Gap)) {
		return 0, nil
	}
	return at, err
}

// pointsAt returns the restore point from which each shard continues to the time when. It omits
// the shards that have none that early.
func (a *Archive) pointsAt(ctx context.Context, when int64) (map[uint32]restorePoint, error) {
	points := map[uint32]restorePoint{}
	down := map[uint32]loss{} // shards that have lost entries and not resumed yet
	for _, g := range a.groups {
		s, found, err := a.at(ctx, g, when)
		if err != nil {
			return nil, err
		} else if !found {
			continue
		}
		points[g.id] = s
		l, err := a.lossAfter(ctx, g, s.term)
		if err != nil {
			return nil, err
		} else if l.from == 0 || l.at > when {
			continue
		}
		first, err := a.firstWrite(ctx, g, l.from, l.term, 0)
		if err != nil {
			return nil, err
		}
		if l.at < first && first < when { // A timestamp before the crash is from a wrong clock.
			points[g.id] = l.kept(s)
		} else {
			down[g.id] = l
		}
	}
	// Shards resume at different times. If only some of them dropped their lost entries, a restore
	// would split the transactions among these entries.
	result := maps.Clone(points)
	for id, l := range down {
		if resumed, err := a.anyResumed(ctx, l.at, when, points); err != nil {
			return nil, err
		} else if resumed {
			result[id] = l.kept(points[id])
		}
	}
	return result, nil
}

// anyResumed reports whether any shard has continued under a new leader between the times since and
// when. points holds the restore points for when.
func (a *Archive) anyResumed(ctx context.Context, since, when int64, points map[uint32]restorePoint) (bool, error) {
	for _, g := range a.groups {
		s, _, err := a.at(ctx, g, since)
		if err != nil {
			return false, err
		}
		l, err := a.lossAfter(ctx, g, s.term)
		if err != nil || l.from != 0 && l.term <= points[g.id].term {
			return err == nil, err
		}
		if l.from != 0 {
			continue
		}
		// A shard that has lost nothing can be the first to write again.
		if first, err := a.firstWriteOfSuccessor(ctx, g, s.term); err != nil || since < first && first < when {
			return err == nil, err
		}
	}
	return false, nil
}

// firstWriteOfSuccessor returns the timestamp of a shard's first write after a term, or 0 if there
// is none.
func (a *Archive) firstWriteOfSuccessor(ctx context.Context, g *group, term uint64) (int64, error) {
	i := g.writerOf(term)
	if i <= 0 {
		return 0, nil
	}
	next := g.writers[i-1][0]
	return a.firstWrite(ctx, g, next.Index, next.Term, term)
}

// warnOfUnknownStart warns if the time when is between the restore points of two leaders, and the
// archive lacks the no-op with which the second began. It may already have replaced entries.
func (a *Archive) warnOfUnknownStart(ctx context.Context, g *group, when int64) error {
	s, _, err := a.at(ctx, g, when)
	i := g.writerOf(s.term)
	if err != nil || i <= 0 {
		return err
	}
	last, found, err := a.atWriter(ctx, g.writers[i], endless)
	if err != nil || !found || last.at >= when {
		return err
	}
	term := s.term
	for _, run := range g.fileOf(last).terms { // A deposed leader may have archived the no-op.
		term = max(term, run.term)
	}
	var next *file // the first usable file of a later leader
	for _, files := range g.writers[:i] {
		if n := slices.IndexFunc(files, func(f *file) bool { return a.excluded[f.name] == nil }); n >= 0 {
			next = files[n]
		}
	}
	if next == nil {
		return nil
	}
	if _, bypassed := a.bypassed(term, next); bypassed {
		a.warnUnconfirmed(g, last.index)
		return nil
	}
	_, err = a.records(ctx, next, func(r archive.Record) error {
		if r.At != 0 {
			return nil
		}
		if r.Term > term && len(r.Data) > 0 {
			a.warnUnconfirmed(g, last.index)
		}
		return errStopWalk
	})
	return err
}

// warnUnconfirmed warns that a shard may have lost some of its entries up to index.
func (a *Archive) warnUnconfirmed(g *group, index uint64) {
	a.o.Progress.Say("shard %d: cannot confirm that the next primary kept the entries up to %d: "+
		"the restored data may include writes that the server lost in a crash", g.id, index)
}

// writerOf returns the position of a term's leader in g.writers, or -1.
func (g *group) writerOf(term uint64) int {
	return slices.IndexFunc(g.writers, func(files []*file) bool { return files[0].Term == term })
}
