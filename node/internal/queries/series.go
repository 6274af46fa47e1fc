package queries

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/timeseries"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
)

// Commands such as TS.MRANGE select time series by label, so their keys may be in any shard. As for
// search (round.go), the client's node asks all primaries, and repeats that round if a slot
// migration or a failover interferes. Unlike search, these queries need no index definition.

const seriesTimeout = 10 * time.Second

// Series returns the time series that a query selects, sorted by key.
func (q *Queries) Series(ctx context.Context, db int, kind timeseries.Kind, args [][]byte) ([]timeseries.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, seriesTimeout)
	defer cancel()
	ask := func(kind timeseries.Kind, args [][]byte) ([][]byte, error) { return q.seriesParts(ctx, db, kind, args) }
	// From this level on, LATEST may need data of a source series in another shard. Gather asks
	// further rounds for it.
	if q.n.Level().Has(rules.StandaloneSeries) {
		return timeseries.Gather(kind, args, ask)
	}
	parts, err := ask(kind, args)
	if err != nil {
		return nil, err
	}
	return timeseries.Merge(parts)
}

// OneShard reports whether a single shard serves all slots.
func (q *Queries) OneShard() bool {
	shards, err := q.shards()
	return err == nil && len(shards) == 1
}

// seriesParts repeats a round until the answers cover each slot exactly once.
func (q *Queries) seriesParts(ctx context.Context, db int, kind timeseries.Kind, args [][]byte) ([][]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, outOfTime(err, seriesTimeout)
	}
	request := append(wire.AppendNumbers(nil, uint64(db)), byte(kind))
	for _, arg := range args {
		request = wire.AppendBytes(request, arg)
	}
	var cause error // The last one before the time ran out.
	for b := backoff(); ; {
		shards, err := q.shards()
		if err != nil {
			return nil, err
		}
		parts, err := q.askAll(ctx, shards, core.SvcSeries, func(b []byte) []byte { return append(b, request...) })
		if cause == nil || ctx.Err() == nil {
			cause = err
		}
		switch _, again := errors.AsType[transient](err); {
		case err == nil && !partsFit(parts):
			return nil, errNoMemory
		case err == nil:
			return parts, nil
		case !again:
			return nil, err
		case q.n.Stopping() || !b.Sleep(ctx):
			return nil, outOfTime(cause, seriesTimeout)
		}
	}
}

// partsFit reports whether the process has the memory to decode the parts. A number takes eight
// bytes then, and at least two on average in a part. A reduction copies them once more.
func partsFit(parts [][]byte) bool {
	var bytes int64
	for _, part := range parts {
		bytes += 2 * 4 * int64(len(part))
	}
	return bytes < headroom.Asking/4 || headroom.Fits(bytes)
}

// ServeSeries implements core.SvcSeries. It returns an error if another attempt may succeed.
func (q *Queries) ServeSeries(ctx context.Context, _ string, body []byte) ([]byte, error) {
	r := wire.Reader{Rest: body}
	shard, db, kind := uint32(r.Number()), r.Number(), timeseries.Kind(r.Byte())
	var args [][]byte
	for len(r.Rest) > 0 {
		args = append(args, r.Bytes())
	}
	query, err := timeseries.ParseQuery(kind, args)
	if r.Bad || err != nil || db >= fsm.MostDatabases {
		return nil, errMalformed
	}
	g, err := q.leaders.LedGroup(shard)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, seriesTimeout)
	defer cancel()
	part, served, err := g.Search.Series(ctx, int(db), query, seriesTimeout*9/10)
	switch _, final := errors.AsType[timeseries.Error](err); {
	case final:
		return refuse(err.Error())
	case errors.Is(err, store.ErrNoMemory):
		return refuse(errNoMemory.Error())
	case err != nil:
		return nil, err
	}
	return append(appendServed(served), part...), nil
}
