package store

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
)

// queue holds the batches that wait for their entry.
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
	requests sync.Pool // of *request; per queue, because a channel belongs to one simulation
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
	r.unit, r.bytes, r.from, r.number, r.position = u, size, 0, 0, at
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

// push adds a request, or refuses it. A queue that is empty takes any request.
func (q *queue) push(r *request) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return ErrClosed
	}
	if q.bytes > 0 && q.bytes+r.bytes > q.maxBytes && !r.always() {
		return ErrOverloaded
	}
	q.waiting = append(q.waiting, r)
	q.bytes += r.bytes
	if n := len(q.waiting); n == 1 || n == q.want || q.bytes >= wakeBytes {
		q.signal()
	}
	return nil
}

func (q *queue) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// take waits for requests and returns up to maxBytes of them, oldest first. The result is empty
// only if an entry is urgent, and nil if the queue is closed. take calls want once with the current
// number of requests, which it also returns, to learn how many to wait for. After the first
// request, it waits for at most patience.
func (q *queue) take(maxBytes int, want func(waiting int) int, patience time.Duration) (got []*request, waiting int) {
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
				r.done <- ErrClosed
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
		if n >= q.want || n > 0 && (patience <= 0 || q.bytes >= int64(maxBytes)) {
			got := q.cut(maxBytes)
			q.mu.Unlock()
			return got, waiting
		}
		q.mu.Unlock()
		if n > 0 && deadline == nil {
			if q.timer == nil {
				q.timer = time.NewTimer(patience)
			} else {
				q.timer.Reset(patience)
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
	q.mu.Unlock()
	q.signal()
}
