package moment

import (
	"context"
	"slices"
	"time"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/fsm"
)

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
