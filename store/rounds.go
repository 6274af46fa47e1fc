package store

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/ticks"
)

// rounds lets concurrent reads share a request to other replicas. A read only ever gets the result
// of a request that started after the read arrived. On a local network, one request is in flight at
// a time. Otherwise requests overlap, paced like entries (see flight.go).
//
// The first read of a round sends the request on its own goroutine. The zero value is ready for
// concurrent use.
type rounds[T any] struct {
	count atomic.Int64 // The number of reads so far.
	took  movingAverage

	mu      sync.Mutex
	next    *round[T] // The round that new reads join, or nil.
	running int
	last    time.Time // When the last round started.
}

// round is one request and its result.
type round[T any] struct {
	reads  int64
	ended  chan struct{} // Signaled when an earlier round ends. Nil unless this one waits for that.
	done   chan struct{} // Closed when result and err are set.
	result T
	err    error
}

// share returns the result of a call of ask that starts after this call. distance is
// Replica.distance.
func (s *rounds[T]) share(distance func() time.Duration, ask func() (T, error)) (T, error) {
	s.mu.Lock()
	if r := s.next; r != nil {
		r.reads++
		s.mu.Unlock()
		<-r.done
		return r.result, r.err
	}
	r := &round[T]{reads: 1, done: make(chan struct{})}
	s.next = r
	if s.running > 0 {
		r.ended = wakeChannel()
	}
	s.mu.Unlock()
	if r.ended != nil {
		s.awaitTurn(r, distance())
	}
	runtime.Gosched() // Let the sessions that are ready to run join this round.

	start := time.Now()
	s.mu.Lock()
	s.running, s.last = s.running+1, start
	s.next = nil
	s.count.Add(r.reads)
	s.mu.Unlock()
	if r.result, r.err = ask(); r.err == nil {
		s.took.add(time.Since(start))
	}
	s.mu.Lock()
	s.running--
	if s.next == r {
		s.next = nil
	} else if s.next != nil {
		wakeUp(s.next.ended)
	}
	s.mu.Unlock()
	close(r.done)
	return r.result, r.err
}

// awaitTurn waits until the next round may start.
func (s *rounds[T]) awaitTurn(r *round[T], roundTrip time.Duration) {
	for {
		s.mu.Lock()
		running, last := s.running, s.last
		s.mu.Unlock()
		if running == 0 {
			return
		}
		if roundTrip == 0 || running >= maxInFlight {
			<-r.ended
			continue
		}
		// Rounds use no disk, so they follow each other more closely than entries do.
		wait := max((s.took.get()-roundTrip)/2, roundTrip/maxInFlight) - time.Since(last)
		if wait <= 0 {
			return
		}
		timer := ticks.PreciseTimer(wait)
		select {
		case <-r.ended:
			timer.Stop()
		case <-timer.C:
			return
		}
	}
}
