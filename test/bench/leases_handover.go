package main

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/retry"
)

const lockWaiters = 8

// handovers times a lock from sending its release until the next client learns that it holds it.
// Nothing is measured while the queue fills or drains.
type handovers struct {
	target leaseTarget
	hold   time.Duration // long enough for the previous holder to join the queue again
	until  time.Time

	mu       sync.Mutex // held by the client that holds the lock
	released time.Time
	grants   int
	millis   []float64
	indexes  []uint64 // of the log, before the first timed handover and after the last
}

// measureHandover returns the median time of a handover, and the log entries per handover, which
// include any for joining the queue.
func measureHandover(ctx context.Context, o options, t leaseTarget, clients []*renewer, cancel func()) (millis, entries float64, err error) {
	h := &handovers{target: t, hold: 3*time.Millisecond + 6*o.delay, until: time.Now().Add(o.window)}
	err = inParallel(1+lockWaiters, cancel, func(i int) error {
		for more := true; more; {
			unlock, err := clients[i].lock(clients[i].leases[0], o.roundTTL())
			if err != nil {
				return err
			}
			more, err = h.holdLock(ctx)
			if err = errors.Join(err, unlock()); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return 0, 0, err
	}
	return median(h.millis), float64(h.indexes[1]-h.indexes[0]) / float64(len(h.millis)), nil
}

// holdLock runs between a grant and its release, and reports whether to queue again.
func (h *handovers) holdLock(ctx context.Context) (more bool, err error) {
	granted := time.Now()
	if !h.mu.TryLock() {
		return false, errors.New("two clients hold the lock")
	}
	defer h.mu.Unlock()
	if len(h.indexes) == 2 {
		return false, nil
	}
	if h.grants++; h.grants > lockWaiters {
		h.millis = append(h.millis, micros(granted.Sub(h.released))/1e3)
	}
	retry.Sleep(ctx, h.hold)
	more = granted.Before(h.until) || len(h.millis) < lockWaiters
	if h.grants == lockWaiters || !more {
		leader, err := h.target.leader(ctx)
		if err != nil {
			return false, err
		}
		h.indexes = append(h.indexes, leader.logIndex)
	}
	h.released = time.Now()
	return more, nil
}
