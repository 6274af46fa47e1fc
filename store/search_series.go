package store

import (
	"cmp"
	"context"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/timeseries"
	"github.com/quorate/quorate/internal/headroom"
)

// This file runs one shard's part of a time series query that selects keys by label, such as
// TS.MRANGE. The selection is repeated after an obstacle: a cross-shard transaction has locked
// keys, or a series has expired by the clock but not yet by the time in the log. A long evaluation
// needs turns, which limit how many processors queries can take from other commands (see Search).

// Series runs a query by label on the primary. It returns the shard's part of the result, and the
// slots that it has covered. Nil means all of them.
func (s *Search) Series(ctx context.Context, db int, q *timeseries.Query, wait time.Duration) (part []byte, served *fsm.SlotSet, err error) {
	var matches []timeseries.Match
	failure := s.whenReadable(ctx, wait, func(m *fsm.Machine, at readAttempt) (obstacle error) {
		if s.state.unusable != nil || s.state.copying() != nil {
			err = cmp.Or(s.state.unusable, ErrLoading)
			return nil
		}
		if m.KeyLoans.HiddenUntil(at.arrival) {
			return ErrKeysLocked
		}
		served, _ = m.Owned()
		matches, err = q.Select(timeseries.Shard{
			DB:     m.Keyspace().DB(db),
			Serves: func(slot uint16) bool { return served == nil || served.Has(slot) },
			Expired: func(e *keyspace.Entry) bool {
				expiry := e.ExpireAt()
				if m.Now() < expiry && expiry <= at.now {
					obstacle = errTimeAhead
				}
				return expiry != 0 && expiry <= m.Now()
			},
		})
		return obstacle
	})
	if err = cmp.Or(failure, err); err == nil {
		part, err = evaluateSeries(ctx, q, matches)
	}
	return part, served, err
}

// queryMemory grants a query the memory that fits into the process.
type queryMemory struct{ held int64 }

// Hold returns ErrNoMemory if the bytes do not fit.
func (m *queryMemory) Hold(bytes int64) error {
	if m.held += bytes; m.held >= leastShare && !headroom.Fits(bytes) {
		return ErrNoMemory
	}
	return nil
}

// evaluateSeries needs no lock, but takes turns like other queries.
func evaluateSeries(ctx context.Context, q *timeseries.Query, matches []timeseries.Match) ([]byte, error) {
	q.LimitMemory(new(queryMemory))
	start, hasTurn := time.Now(), false
	release := func() {
		if hasTurn {
			giveTurn()
		}
	}
	defer release()
	return q.Part(matches, func() error {
		if time.Since(start) < timeSlice {
			return nil
		}
		release()
		if hasTurn, start = takeTurn(ctx.Done()), time.Now(); queriesLackMemory() {
			return ErrNoMemory
		}
		return ctx.Err()
	})
}
