package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/retry"
)

// deliveries times one write at a time, from sending it until each reader has received it.
type deliveries struct {
	complete chan struct{} // signaled when the last reader has received the write

	mu      sync.Mutex
	sent    time.Time
	missing int // negative if there were more changes than writes
	times   histogram
}

func (d *deliveries) received(changes int) {
	now := time.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.times.record(now.Sub(d.sent))
	if d.missing > 0 && d.missing <= changes {
		d.complete <- struct{}{}
	}
	d.missing -= changes
}

func (d *deliveries) resetTimes() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.times = histogram{}
}

// write changes a random key, and waits for all readers. Each writer has the keys of one node.
func (d *deliveries) write(ctx context.Context, writers []client, readers int) error {
	key := rand.IntN(poolKeys)
	for ; key >= writers[0].Keys(); writers = writers[1:] {
		key -= writers[0].Keys()
	}
	d.mu.Lock()
	surplus := -d.missing
	d.sent, d.missing = time.Now(), readers
	d.mu.Unlock()
	if surplus > 0 {
		return fmt.Errorf("the readers received %d more changes than were written", surplus)
	}
	if failed, err := writers[0].Do([]op{{write: true, key: key}}); err != nil {
		return err
	} else if failed > 0 {
		return errors.New(writers[0].Failure())
	}
	select {
	case <-d.complete:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait until all readers have received a write: %w", ctx.Err())
	}
}

// measureDelivery returns the latency from a write to blocked readers, over all writes and readers.
func measureDelivery(ctx context.Context, o options, t changeTarget, readers int) ([]changeRow, error) {
	// The pause before each write lets all readers block again.
	pause := 2*time.Millisecond + 6*o.delay + time.Duration(readers)*50*time.Microsecond
	d := &deliveries{complete: make(chan struct{}, 1)}
	err := whileReading(ctx, o, t, writtenPrefix, readers, d.received, func(ctx context.Context) error {
		var writers []client
		for len(writers) < t.Shards() {
			c, err := t.Dial(ctx, len(writers))
			if err != nil {
				return err
			}
			context.AfterFunc(ctx, func() { c.Close() })
			writers = append(writers, c)
		}
		for _, phase := range []time.Duration{o.warmup, o.window} {
			d.resetTimes()
			for began, first := time.Now(), true; first || time.Since(began) < phase; first = false {
				retry.Sleep(ctx, pause)
				if err := d.write(ctx, writers, readers); err != nil {
					return err
				}
			}
		}
		return nil
	})
	name := fmt.Sprintf("write to %d reader(s), ", readers)
	return []changeRow{
		{name + "p50 ms", 3, micros(d.times.quantile(0.5)) / 1e3},
		{name + "p99 ms", 3, micros(d.times.quantile(0.99)) / 1e3},
	}, err
}
