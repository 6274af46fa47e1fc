package lending

import (
	"context"
	"sync"
	"time"

	"github.com/quorate/quorate/store"
)

// A cross-shard transaction must not run twice, so the shard that runs it (the coordinating shard)
// remembers its ID until a deadline, and rejects it by its age afterwards.
//
// The deadline is measured in ticks of the coordinating shard's logical clock, which are about a
// second apart, so that a wrong wall clock cannot affect it (fsm/lending_coordinator.go). A
// transaction reads that clock before it locks its first key, and its deadline is a fixed number of
// ticks later. An older reading only brings the deadline forward, so this file caches one per
// shard.
//
// Only a primary with a majority answers. This avoids locking keys for a coordinating shard that
// could not run the transaction.

// tickAge is how long a reading is cached.
const tickAge = time.Second

// ticks caches the clock readings of coordinating shards.
type ticks struct {
	mu sync.Mutex
	of map[uint32]*tick
}

// tick is one reading, or a request for it that is in flight.
type tick struct {
	asked time.Time
	done  chan struct{} // closed when value and err are set
	value uint64
	err   error
}

// forget drops the reading of a shard that may have lost its majority.
func (t *ticks) forget(group uint32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.of, group)
}

// tick returns a recent reading of a shard's clock. Concurrent callers share one request.
func (l *Coordinator) tick(group uint32) (uint64, error) {
	s := &l.ticks
	s.mu.Lock()
	t := s.of[group]
	mine := t == nil || time.Since(t.asked) >= tickAge
	if mine {
		t = &tick{asked: time.Now(), done: make(chan struct{})}
		if s.of == nil {
			s.of = map[uint32]*tick{}
		}
		s.of[group] = t
	}
	s.mu.Unlock()
	if !mine {
		<-t.done
		return t.value, t.err
	}
	t.value, t.err = l.askTicks(group)
	close(t.done)
	if t.err != nil {
		s.mu.Lock()
		if s.of[group] == t {
			delete(s.of, group)
		}
		s.mu.Unlock()
	}
	return t.value, t.err
}

func (l *Coordinator) askTicks(group uint32) (uint64, error) {
	if g := l.n.Led(group); g != nil {
		n, err := g.Ticks()
		return n, readError(err)
	}
	to := l.n.Leader(group)
	if to == nil {
		return 0, store.ErrNotLeader
	}
	r, err := l.call(to, svcTicks, appendGroup(nil, group))
	if err != nil {
		return 0, readError(err)
	}
	return r.Number(), r.end()
}

// readError converts the error of a request that is safe to repeat. An uncertain outcome, or an
// error without a wire code such as a closed replica, becomes the retryable store.ErrNotLeader.
func readError(err error) error {
	if err != nil && codeOf(err) == codeOf(store.ErrUncertain) {
		return store.ErrNotLeader
	}
	return err
}

func (l *Coordinator) serveTicks(_ context.Context, _ string, r *reader) ([]byte, error) {
	group := r.group()
	if err := r.end(); err != nil {
		return nil, err
	}
	g := l.n.Led(group)
	if g == nil {
		return nil, store.ErrNotLeader
	}
	n, err := g.Ticks()
	return appendNumber(nil, n), err
}
