package store

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/ticks"
)

// This file implements the queue for a shard's group commit. Each session submits a batch of its
// client's commands (fsm.Unit), and blocks. One goroutine, the proposer, takes many batches at a
// time and makes them one Raft entry, so that they share a disk sync and a round of replication.

// drainTimeout is how long writers wait for a full queue or backlog that makes no progress.
const drainTimeout = 5 * time.Second

// queue holds the batches that wait for their entry. Those beyond maxBytes wait in the overflow,
// where small requests can overtake them, as can those that must never wait (request.always), such
// as the release of a key lock. The overflow needs no limit of its own: each request blocks its
// caller, and refers to memory that the client's node has already admitted.
type queue struct {
	mu       sync.Mutex
	waiting  []*request
	bytes    int64
	maxBytes int64
	want     int // number of requests at which to wake the proposer
	closed   bool
	urgent   func() bool // reports whether an entry is needed now, even without requests
	wake     chan struct{}
	timer    *time.Timer
	requests sync.Pool // of *request; not global, as channels cannot leave a synctest bubble

	overflow  []*request  // in order of arrival
	overtaken int64       // bytes that have overtaken the first of them
	stall     *time.Timer // runs while there is an overflow
	stalled   bool        // it has expired, and nothing has been taken since

	returning int       // clients that were just answered and have not sent a request since
	returnBy  time.Time // when they are no longer expected
}

func (q *queue) init(maxBytes int64, urgent func() bool) {
	q.maxBytes, q.urgent = maxBytes, urgent
	q.wake = make(chan struct{}, 1)
	q.want = 1
	q.requests.New = func() any { return &request{done: make(chan error, 1)} }
}

// submit queues a batch of the given size in bytes and waits for its answer.
func (q *queue) submit(u *fsm.Unit, size int64, at *queuePosition) error {
	mark := len(u.Reply.Buf)
	r := q.requests.Get().(*request)
	*r = request{unit: u, bytes: size, position: at, done: r.done}
	if err := q.push(r); err != nil {
		r.unit, r.position = nil, nil
		q.requests.Put(r)
		return err
	}
	err := <-r.done
	if err != nil {
		u.Reply.Buf = u.Reply.Buf[:mark]
	}
	r.unit, r.position = nil, nil
	q.requests.Put(r)
	return err
}

// wakeBytes is the queue size from which the proposer checks whether it can fill an entry.
const wakeBytes = 256 << 10

// overtakeDivisor gives the part of maxBytes that may overtake each request in the overflow.
const overtakeDivisor = 64

// push adds a request without blocking. It refuses it if the queue is full and stalled.
func (q *queue) push(r *request) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return ErrClosed
	}
	switch fits := q.fitsLocked(r); {
	case fits && len(q.overflow) == 0 || r.always():
	case fits && q.overtaken+r.bytes <= q.maxBytes/overtakeDivisor:
		q.overtaken += r.bytes
	case q.stalled:
		return ErrOverloaded
	default:
		if q.overflow = append(q.overflow, r); len(q.overflow) == 1 {
			q.resetStallLocked()
		}
		return nil
	}
	q.waiting = append(q.waiting, r)
	q.bytes += r.bytes
	if n := len(q.waiting); n == 1 || n == q.want || q.returning == 1 || q.bytes >= knob.WakeBytes.Of64(wakeBytes) {
		q.signal()
	}
	q.returning = max(q.returning-1, 0)
	return nil
}

// fitsLocked reports whether a request is within the limit. An empty queue takes any request.
func (q *queue) fitsLocked(r *request) bool { return q.bytes <= 0 || q.bytes+r.bytes <= q.maxBytes }

// refillLocked admits requests from the overflow, after others have been taken.
func (q *queue) refillLocked() {
	for len(q.overflow) > 0 && q.fitsLocked(q.overflow[0]) {
		r := q.overflow[0]
		q.overflow[0], q.overflow, q.overtaken = nil, q.overflow[1:], 0
		q.waiting, q.bytes = append(q.waiting, r), q.bytes+r.bytes
	}
	q.resetStallLocked()
}

// resetStallLocked restarts the timeout of the overflow, or stops it if there is none.
func (q *queue) resetStallLocked() {
	if q.stall != nil {
		q.stall.Stop()
	}
	if q.stall, q.stalled = nil, false; len(q.overflow) == 0 {
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(drainTimeout, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		if q.stall == timer {
			q.refuseOverflowLocked(ErrOverloaded)
			q.stalled = true
		}
	})
	q.stall = timer
}

func (q *queue) refuseOverflowLocked(err error) {
	for _, r := range q.overflow {
		r.answer(err)
	}
	q.overflow, q.overtaken = nil, 0
	q.resetStallLocked()
}

// expect announces that clients are being answered, and may send their next requests soon.
func (q *queue) expect(clients int, within time.Duration) {
	now := time.Now()
	q.mu.Lock()
	defer q.mu.Unlock()
	if now.After(q.returnBy) {
		q.returning = 0
	}
	q.returning, q.returnBy = q.returning+clients, now.Add(within)
}

// awaitReturning waits for a request, and then briefly for those that expect has announced.
// Otherwise the first of them would get an entry to itself, and delay all the others.
func (q *queue) awaitReturning() {
	var deadline <-chan time.Time
	for {
		q.mu.Lock()
		some, left := len(q.waiting) > 0, time.Until(q.returnBy)
		ready := q.closed || q.urgent() || some && (q.returning == 0 || left <= 0 || q.bytes >= knob.WakeBytes.Of64(wakeBytes))
		q.mu.Unlock()
		if ready {
			return
		}
		if some && deadline == nil {
			deadline = ticks.PreciseTimer(left).C
		}
		select {
		case <-q.wake:
		case <-deadline:
			return
		}
	}
}

// putBack returns requests that were not executed to the front of the queue.
func (q *queue) putBack(reqs []*request) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		for _, r := range reqs {
			r.answer(ErrClosed)
		}
		return
	}
	q.waiting = slices.Concat(reqs, q.waiting)
	q.bytes += requestBytes(reqs)
	q.signal()
}

func (q *queue) signal() { wakeUp(q.wake) }

// take waits for requests and returns the oldest ones, up to maxBytes but at least one. The result
// is empty only if an entry is urgent, and nil if the queue is closed. take calls want once with the
// current number of requests, which it also returns, to learn how many to wait for. After the first
// request, it waits for at most maxWait.
func (q *queue) take(maxBytes int, want func(waiting int) int, maxWait time.Duration) (got []*request, waiting int) {
	q.mu.Lock()
	waiting = len(q.waiting)
	q.want = want(waiting)
	q.mu.Unlock()
	var deadline <-chan time.Time
	for {
		q.mu.Lock()
		n := len(q.waiting)
		if q.closed {
			for _, r := range q.waiting {
				r.answer(ErrClosed)
			}
			q.waiting = nil
			q.mu.Unlock()
			return nil, 0
		}
		if q.urgent() {
			got := q.cut(maxBytes)
			q.mu.Unlock()
			return got, waiting
		}
		if n >= q.want || n > 0 && (maxWait <= 0 || q.bytes >= int64(maxBytes)) {
			got := q.cut(maxBytes)
			q.mu.Unlock()
			return got, waiting
		}
		q.mu.Unlock()
		if n > 0 && deadline == nil {
			if q.timer == nil {
				q.timer = time.NewTimer(maxWait)
			} else {
				q.timer.Reset(maxWait)
			}
			deadline = q.timer.C
		}
		select {
		case <-q.wake:
		case <-deadline:
			q.mu.Lock()
			got := q.cut(maxBytes)
			q.mu.Unlock()
			return got, waiting
		}
	}
}

// cut takes the oldest requests off the queue.
func (q *queue) cut(maxBytes int) []*request {
	var size int64
	n := 0
	for n < len(q.waiting) && (n == 0 || size+q.waiting[n].bytes <= int64(maxBytes)) {
		size += q.waiting[n].bytes
		n++
	}
	got := q.waiting[:n:n]
	if n == 0 {
		return []*request{}
	}
	q.waiting = q.waiting[n:]
	if len(q.waiting) == 0 {
		q.waiting = nil
	}
	q.bytes -= size
	q.refillLocked()
	firstComeFirst(got)
	return got
}

// firstComeFirst sorts the blocking commands by client ID and leaves the other requests in place.
// Sessions that were delayed together wake up in any order, but waiters that arrive together must
// be served in this one (fsm.Waiter.Client).
func firstComeFirst(reqs []*request) {
	var places []int
	for i, r := range reqs {
		if r.unit.Waiter != nil {
			places = append(places, i)
		}
	}
	if len(places) < 2 {
		return
	}
	blocking := make([]*request, len(places))
	for i, at := range places {
		blocking[i] = reqs[at]
	}
	slices.SortStableFunc(blocking, func(a, b *request) int { return cmp.Compare(a.unit.Waiter.Client, b.unit.Waiter.Client) })
	for i, at := range places {
		reqs[at] = blocking[i]
	}
}

func (q *queue) close() {
	q.mu.Lock()
	q.closed = true
	q.refuseOverflowLocked(ErrClosed)
	q.mu.Unlock()
	q.signal()
}
