package moment

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/fsm"
)

// This file decides whether to trust an entry's timestamp. Timestamps come from the leader's own
// clock, whereas restore points use the shared clock, the median of the nodes' clocks.
//
// A leader also archives the restore points that it noted as a follower. If such a point precedes
// entries with earlier timestamps, either the follower lagged or the old leader's clock was slow.
// Only the old leader's own restore points can tell which.

// maxPointDelay is how soon a leader's restore point normally follows a write: the interval
// between restore points, plus the time to commit.
const maxPointDelay = 150 * time.Millisecond

// slowClock reports whether the timestamps of a term's leader were behind the shared clock. It
// examines that leader's last file that has a write and a restore point after it.
func (a *Archive) slowClock(ctx context.Context, g *group, term uint64) (bool, error) {
	for _, f := range slices.Backward(g.logs) {
		if f.Term != term || a.excluded[f.name] != nil {
			continue
		}
		written, delay := int64(0), int64(endless)
		_, err := a.records(ctx, f, func(r archive.Record) (err error) {
			if r.At != 0 && written != 0 {
				delay = min(delay, r.At-written)
			} else if r.Term == term && len(r.Data) > 0 {
				written, err = timestamp(r)
			}
			return err
		})
		if err != nil || delay != endless {
			return delay > maxPointDelay.Milliseconds(), err
		}
	}
	return false, nil
}

// timestamp returns the time of an entry on its leader's clock, or 0 if it has no data.
func timestamp(r archive.Record) (int64, error) {
	if len(r.Data) == 0 {
		return 0, nil
	}
	h, _, err := fsm.ParseHeader(r.Data)
	return h.Time, err
}

// timeOf returns an entry's timestamp, clamped to the times of the restore points around it. It
// ignores a preceding point of a follower, which may have lagged, unless the timestamp is wrong.
func (a *Archive) timeOf(ctx context.Context, id uint32, index uint64) (at int64, err error) {
	g, err := a.groupOf(id)
	if err != nil {
		return 0, err
	}
	begin := uint64(0)
	for _, f := range g.logs {
		if a.excluded[f.name] == nil && f.Index <= index {
			begin = f.Index
		}
	}
	if begin == 0 {
		return 0, fmt.Errorf("the archive doesn't have entry %d of shard %d", index, id)
	}
	before, after, found := int64(0), int64(0), false
	var term, writer uint64    // of the entry, and of the file that supplied before
	for _, f := range g.logs { // The preceding restore point may be in the previous file.
		if f.next != nil && f.next.Index == begin && a.excluded[f.name] == nil {
			begin = f.Index
			break
		}
	}
	err = a.walk(ctx, g, begin, endless, func(r archive.Record) error {
		switch {
		case r.At != 0 && r.Index < index:
			before, writer = max(before, r.At), a.reading.Term
		case r.At != 0:
			after = r.At
			return errStopWalk
		case r.Index == index:
			found, term = true, r.Term
			at, err = timestamp(r)
			return err
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	if !found {
		return 0, fmt.Errorf("the archive doesn't have entry %d of shard %d", index, id)
	}
	if after != 0 {
		at = min(at, after)
	}
	if at != 0 && at < before && term < writer {
		if slow, err := a.slowClock(ctx, g, term); err != nil || !slow {
			return at, err
		}
	}
	return cmp.Or(max(at, before), after), nil // A no-op has no timestamp.
}
