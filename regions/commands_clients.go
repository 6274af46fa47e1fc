package regions

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/transport"
)

// This file implements the REGIONS subcommands for applications: TOKEN, AWAIT, CONFIRM and
// CONFLICTS. Regions replicate asynchronously, so a client that changes regions takes a token for
// the writes so far, and awaits it in the other region. CONFIRM waits in this region until others
// have those writes. CONFLICTS lists the values that have lost against concurrent writes in an
// active-active database.

// serving returns the membership for a client's command. If this region is not a member, it replies
// with an error and returns nil.
func (r *Regions) serving(s *transport.Session) *state {
	now := r.membership.now()
	if now.hasRegions() && !now.Out {
		return now
	}
	now, err := r.requireMember()
	if err != nil {
		fail(s, err)
	}
	return now
}

func numberArg(arg []byte, what string, least, most int64) (int64, error) {
	n, err := strconv.ParseInt(string(arg), 10, 64)
	if err != nil || n < least || n > most {
		return 0, fmt.Errorf("%s must be a number from %d to %d", what, least, most)
	}
	return n, nil
}

// giveToken implements REGIONS TOKEN.
func (r *Regions) giveToken(s *transport.Session, _ [][]byte) {
	if now := r.serving(s); now != nil {
		if t, err := r.token(s.Context(), now); err != nil {
			fail(s, err)
		} else {
			s.BulkString(t.text(now))
		}
	}
}

// awaitToken implements REGIONS AWAIT token milliseconds. Reply: 1 if this region has the token's
// writes, or 0 after the timeout.
func (r *Regions) awaitToken(s *transport.Session, args [][]byte) {
	now := r.serving(s)
	if now == nil {
		return
	}
	t, err := parseToken(now, args[2])
	ms, wrong := numberArg(args[3], "the timeout", 0, longestAwait.Milliseconds())
	has := false
	if err = errors.Join(err, wrong); err == nil {
		has, err = r.await(s.Context(), t, time.Duration(ms)*time.Millisecond)
	}
	switch {
	case err != nil:
		fail(s, err)
	case has:
		s.Int(1)
	default:
		s.Int(0)
	}
}

// awaitOthers implements REGIONS CONFIRM regions milliseconds, the equivalent of WAIT for regions.
// Reply: the number of other regions that have confirmed the writes.
func (r *Regions) awaitOthers(s *transport.Session, args [][]byte) {
	now := r.serving(s)
	if now == nil {
		return
	}
	wanted, err := numberArg(args[2], "the number of regions", 1, 64)
	ms, wrong := numberArg(args[3], "the timeout", 1, longestAwait.Milliseconds())
	have := 0
	if err = errors.Join(err, wrong); err == nil {
		have, err = r.confirm(s.Context(), now, int(wanted), time.Duration(ms)*time.Millisecond)
	}
	if err != nil {
		fail(s, err)
		return
	}
	s.Int(int64(have))
}

// conflicts counts the values that have lost a conflict, and returns the first ones, up to the
// limit most. It scans all keys, slotsAtOnce slots at a time.
func (r *Regions) conflicts(ctx context.Context, most int) (count uint64, first []pieces.Conflict, err error) {
	all := pieces.AllSlots()
	for some := range slices.Chunk(slices.Collect(all.All()), slotsAtOnce) {
		var slots pieces.Slots
		for _, slot := range some {
			slots.Add(slot)
		}
		err = askLocal(r.opt.Server).all(ctx, slots, asking(pieces.Conflicts, 0), func(a *pieces.Answer, _ pieces.Slots) error {
			count, first = count+a.Count, append(first, a.Conflicts[:min(len(a.Conflicts), most-len(first))]...)
			return ctx.Err()
		})
		if err != nil {
			break
		}
	}
	return count, first, err
}

// showConflicts implements REGIONS CONFLICTS [count].
func (r *Regions) showConflicts(s *transport.Session, args [][]byte) {
	now := r.serving(s)
	if now == nil {
		return
	}
	most, err := int64(10), error(nil)
	if len(args) > 3 {
		err = errors.New("syntax error")
	} else if len(args) == 3 {
		most, err = numberArg(args[2], "the count", 0, 1000)
	}
	var count uint64
	var first []pieces.Conflict
	if err == nil {
		count, first, err = r.conflicts(s.Context(), int(most))
	}
	if err != nil {
		fail(s, err)
		return
	}
	w := fields{s.Writer}
	w.Map(2)
	w.number("count", int64(count))
	w.list("lost", len(first))
	for _, c := range first {
		w.Map(7)
		w.number("db", int64(c.DB))
		w.text("key", string(c.Key))
		w.text("type", c.Type)
		w.text("field", string(c.Name))
		w.text("value", string(c.Value))
		w.text("region", nameOfLife(now, c.Stamp.Life()))
		w.number("time-ms", c.Stamp.Time())
	}
}
