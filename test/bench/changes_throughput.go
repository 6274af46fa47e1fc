package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"
)

var changeCell = cell{kind: "set", clients: 50, pipeline: 1, size: valueBytes}

// measureCaptureCost compares SET without a capture, with a capture of its keys, and with one of
// other keys. Rounds rotate the order, so that a drift in the machine's speed favors none.
func measureCaptureCost(ctx context.Context, o options, t changeTarget, round int) ([]changeRow, error) {
	var plain, captured, other, read float64 // per second
	var changes atomic.Int64
	count := func(n int) { changes.Add(int64(n)) }
	rate := func(result *float64) func(context.Context) error {
		return func(ctx context.Context) error {
			began, before := time.Now(), changes.Load()
			s, err := runCell(ctx, t, changeCell, o.warmup, o.window)
			if *result = s.OpsPerSecond; err == nil && s.Failed > 0 {
				err = fmt.Errorf("%d commands failed: %s", s.Failed, s.Failure)
			}
			read += float64(changes.Load()-before) / time.Since(began).Seconds()
			return err
		}
	}
	steps := []func() error{
		func() error { return rate(&plain)(ctx) },
		func() error { return whileReading(ctx, o, t, writtenPrefix, 1, count, rate(&captured)) },
		func() error { return whileReading(ctx, o, t, unwrittenPrefix, 1, count, rate(&other)) },
	}
	for i := range steps {
		if err := steps[(i+round)%len(steps)](); err != nil {
			return nil, err
		}
	}
	return []changeRow{
		{"SET/s captured", 0, captured},
		{"changes read/s, with warm-up", 0, read},
		{"SET/s of other keys", 0, other},
		{"SET/s without a capture", 0, plain},
		{"captured / without", 2, captured / plain},
		{"other keys / without", 2, other / plain},
	}, nil
}
