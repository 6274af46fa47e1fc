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

// holdings are what an archive has of one group, by the names of its files.
type holdings struct {
	log, base archive.File // the newest ones; no Kind: there is none
	baseSize  int64
	baseMade  time.Time
	logSize   int64 // of the files of entries behind that base
	mark      bool
}

// newer reports whether a file is of a later leader than another one, or a later one of the same. An old leader's may have higher entries.
func newer(a, b archive.File) bool {
	return b.Kind == "" || a.Term > b.Term || a.Term == b.Term && a.Index > b.Index
}

func holdingsOf(group uint32, files []place.File) (h holdings) {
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

// begin finds out with which entry this leader goes on.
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
	h := holdingsOf(l.g.ID(), files)
	if h.mark {
		dropped, err := l.bases.dropMarked(ctx)
		if err != nil {
			return err
		}
		if h.base.Kind != "" && h.base.Name() == dropped {
			h.base = archive.File{}
		}
	}
	next, err := l.follow(h.log)
	if err != nil {
		return err
	}
	if next == h.log.Index && next != 0 && !h.log.Encrypted {
		if next, err = l.behind(ctx, h.log); err != nil {
			return err
		}
	}
	l.bases.found(h, next)
	if next != 0 {
		l.start(next)
		return nil
	}
	return l.beginAnew(ctx)
}

// start has the next file begin with an entry.
func (l *leader) start(next uint64) {
	l.next, l.file = next, nil
	if next > 1 {
		l.moments.take(next - 2) // what they name is behind a gap, or in other files with moments of their own
	}
}

// follow returns with which entry the log goes on behind the newest file of the archive, 0 if it doesn't. Everything before that file's first entry is in the
// archive. If the entry in front of it, here, is of a later term than the file, it is another one than there: a server that has lost its last writes, or
// a group that was founded again from an old replica, gives their indexes to others.
func (l *leader) follow(newest archive.File) (uint64, error) {
	first, last, err := l.g.Entries()
	if err != nil || newest.Kind == "" {
		return 0, err
	}
	next := newest.Index
	if newest.Term == l.term && l.before.log == newest && l.before.next >= next {
		next = l.before.next // the file is this leader's, with moments that nobody else has
	}
	at := next - 1
	if at < first {
		at = next // the snapshot has it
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

// behind returns the first entry that a file doesn't have, or has otherwise than the log here. Two logs that have the same term at an entry are the same up to
// there.
func (l *leader) behind(ctx context.Context, f archive.File) (next uint64, err error) {
	text, err := l.t.Place.Open(ctx, f.Name())
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, text.Close()) }()
	r, err := archive.NewReader(text)
	if err != nil {
		return f.Index, nil // it is damaged: all that it has is sent again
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

// beginAnew goes on behind the newest snapshot, which becomes a base. The archive has a gap before it, unless it is new.
func (l *leader) beginAnew(ctx context.Context) error {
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
	if err := l.bases.need(ctx, next-1); err != nil {
		return err
	}
	l.start(next)
	return nil
}
