package peer

import "sync"

// workers runs handlers on reused goroutines. A new goroutine would have to grow its stack for every
// forwarded command, which took 4% of their CPU time. It is safe for concurrent use.
type workers struct {
	mu     sync.Mutex
	idle   []chan func() // Each has a worker waiting on it. The last one has the warmest stack.
	closed bool
}

// run gives a job to an idle worker, or to a new one that spawn starts. It returns false if spawn does.
func (w *workers) run(job func(), spawn func(func()) bool) bool {
	w.mu.Lock()
	if last := len(w.idle) - 1; last >= 0 {
		next := w.idle[last]
		w.idle = w.idle[:last]
		w.mu.Unlock()
		next <- job
		return true
	}
	w.mu.Unlock()
	next := make(chan func(), 1)
	next <- job
	return spawn(func() {
		for job := range next {
			if job(); !w.park(next) {
				return
			}
		}
	})
}

// park makes a worker available, and reports whether it should wait for another job.
func (w *workers) park(next chan func()) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.closed {
		w.idle = append(w.idle, next)
	}
	return !w.closed
}

// dismiss ends the idle workers. If final is set, the others end after their jobs.
func (w *workers) dismiss(final bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, next := range w.idle {
		close(next)
	}
	w.idle, w.closed = nil, final
}
