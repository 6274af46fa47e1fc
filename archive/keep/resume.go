package keep

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sort"
	"time"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/tool/backup/place"
)

// This file decides where a shard's new primary continues the log archive. A point-in-time restore
// needs a base (a snapshot of the shard) and an unbroken sequence of entries after it. If the local
// Raft log no longer reaches back to the archived entries, or their histories have diverged,
// archiving must start again from a new base.

// inventory summarizes one shard's files in a listing of the archive. A new leader uses it to
// decide where to resume archiving.
type inventory struct {
	log, base archive.File // the newest of each; Kind is "" if there is none
	baseSize  int64
	baseMade  time.Time
	logSize   int64 // size of the log files that start after base
	mark      bool  // a marker file shows that a base is missing or unverified: see markName
}

// newer reports whether a is newer than b, or b is unset. Terms are compared first, because an
// earlier leader's file may have a higher index.
func newer(a, b archive.File) bool {
	return b.Kind == "" || a.Term > b.Term || a.Term == b.Term && a.Index > b.Index
}

func inventoryOf(group uint32, files []place.File) (h inventory) {
	for _, f := range files {
		name, ok := archive.ParseName(f.Name)
		h.mark = h.mark || f.Name == markName(group)
		switch {
		case !ok || name.Group != group:
		case name.Kind == archive.Log && newer(name, h.log):
			h.log = name
		case name.Kind == archive.Base && newer(name, h.base):
			h.base, h.baseSize, h.baseMade = name, f.Size, f.Changed
		}
	}
	for _, f := range files {
		if name, ok := archive.ParseName(f.Name); ok && name.Group == group && name.Kind == archive.Log && name.Index > h.base.Index {
			h.logSize += f.Size
		}
	}
	return h
}

// begin checks that the archive belongs to this server, and chooses the first entry to upload. It
// continues the archived log if possible, and otherwise starts from a new base.
func (l *leader) begin(ctx context.Context) error {
	s, known := l.o.Server()
	if !known {
		return errors.New("this node does not know yet which server it belongs to")
	}
	files, err := l.t.Place.List(ctx)
	if err != nil {
		return err
	}
	if err := claim(ctx, l.t.Place, files, s); err != nil {
		return err
	}
	h := inventoryOf(l.g.ID(), files)
	if h.mark {
		dropped, err := l.bases.dropMarked(ctx)
		if err != nil {
			return err
		}
		if h.base.Kind != "" && h.base.Name() == dropped {
			h.base = archive.File{}
		}
	}
	next, err := l.resumeIndex(h.log)
	if err != nil {
		return err
	}
	if next == h.log.Index && next != 0 && !h.log.Encrypted {
		if next, err = l.firstUnarchived(ctx, h.log); err != nil {
			return err
		}
	}
	l.bases.initFrom(h, next)
	if next != 0 {
		l.start(next)
		return nil
	}
	return l.startFromSnapshot(ctx)
}

// start makes the next log file begin at the entry next.
func (l *leader) start(next uint64) {
	l.next, l.file = next, nil
	if next > 1 {
		// Discard older restore points. Their entries either precede a gap, or are in files that
		// have their own restore points.
		l.moments.take(next - 2)
	}
}

// resumeIndex returns the entry from which the local log can continue the archive, or 0 if it
// cannot. That is normally the first entry of the newest log file, because all earlier ones are
// archived.
//
// If the preceding local entry has a higher term than that file, the histories have diverged.
// Indexes are reused when a server loses its last writes, or a shard is recreated from a stale
// replica.
func (l *leader) resumeIndex(newest archive.File) (uint64, error) {
	first, last, err := l.g.Entries()
	if err != nil || newest.Kind == "" {
		return 0, err
	}
	next := newest.Index
	if newest.Term == l.term && l.previous.log == newest && l.previous.next >= next {
		// This node wrote the file in this term. Overwriting it would lose its restore points.
		next = l.previous.next
	}
	at := next - 1
	if at < first {
		at = next // The preceding entry has been compacted.
	}
	if next == 0 || next < first || at > last {
		return 0, nil
	}
	term, _, err := l.g.Entry(at)
	if err != nil || term > newest.Term {
		return 0, err
	}
	return next, nil
}

// firstUnarchived returns the first entry that f lacks, or in which it differs from the local log.
// Raft's log matching property allows a binary search on the terms.
func (l *leader) firstUnarchived(ctx context.Context, f archive.File) (next uint64, err error) {
	text, err := l.t.Place.Open(ctx, f.Name())
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, text.Close()) }()
	r, err := archive.NewReader(text)
	if err != nil {
		return f.Index, nil // The file is unreadable, so upload its entries again.
	}
	defer r.Close()
	var terms []uint64
	for {
		one, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil || one.At == 0 && one.Index != f.Index+uint64(len(terms)) {
			return f.Index, ctx.Err()
		}
		if one.At == 0 {
			terms = append(terms, one.Term)
		}
	}
	_, last, err := l.g.Entries()
	if err != nil {
		return 0, err
	}
	terms = terms[:min(uint64(len(terms)), last+1-min(f.Index, last+1))]
	same := sort.Search(len(terms), func(i int) bool {
		term, _, bad := l.g.Entry(f.Index + uint64(i))
		err = errors.Join(err, bad)
		return bad != nil || term != terms[i]
	})
	return f.Index + uint64(same), err
}

// startFromSnapshot resumes archiving after the newest local snapshot, and requests a base. Unless
// the archive is new, this leaves a gap before that base.
func (l *leader) startFromSnapshot(ctx context.Context) error {
	first, last, err := l.g.Entries()
	if err != nil {
		return err
	}
	newest, err := l.g.Newest()
	if err != nil {
		return err
	}
	next := first
	if newest != nil {
		next = newest.Index + 1
	}
	if next < first || next > last+1 {
		return fmt.Errorf("the log begins with entry %d, and there is no snapshot of the earlier entries", first)
	}
	if err := l.bases.markAndRequire(ctx, next-1); err != nil {
		return err
	}
	l.start(next)
	return nil
}
