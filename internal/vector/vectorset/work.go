package vectorset

// This file schedules the background workers that link new vectors into the HNSW search graphs of
// vector sets, which is too slow to do during a write. A graph's backlog is the number of vectors
// that are not linked yet.
//
// All graphs of the process share one queue, because a set that is being decoded belongs to no
// shard yet. A program that runs no worker, such as a tool that replays a log, builds no graphs.

import (
	"sync"
	"sync/atomic"
	"weak"
)

// maxBacklog is the growth of a backlog from which writers should wait. Every search scans it.
const maxBacklog = 10_000

type scheduler struct {
	ready        chan struct{}
	anyCongested atomic.Bool

	mu        sync.Mutex
	queue     []weak.Pointer[graph]
	congested map[*graph]Key
}

var workers = scheduler{ready: make(chan struct{}, 1), congested: map[*graph]Key{}}

// Work serves the graphs in rotation until stop is closed. For each, it calls turn, which should
// call step for a short time or until it returns false. Any number of workers may run.
//
// It calls load once for each graph, when its index holds the vectors but no links.
func Work(stop <-chan struct{}, load func(Graph), turn func(step func() bool)) {
	for {
		select {
		case <-stop:
			return
		case <-workers.ready:
		}
		if g := workers.dequeue(); g != nil {
			g.serve(load, turn)
		}
	}
}

func (g *graph) serve(load func(Graph), turn func(step func() bool)) {
	g.workMu.Lock()
	defer g.workMu.Unlock()
	if g.abandoned.Load() {
		g.index.Close()
		workers.setCongested(g, Key{}, false)
		return
	}
	more := true
	turn(func() bool {
		more = g.step()
		return more
	})
	if !g.linking && g.published.Load().root != nil {
		load(g.describe())
		g.linking, more = true, true
	}
	backlog := g.backlog()
	g.lowestBacklog = min(g.lowestBacklog, backlog) // The backlog of a rebuild does not delay writes.

	g.mu.Lock()
	defer g.mu.Unlock()
	workers.setCongested(g, g.key, backlog > g.lowestBacklog+maxBacklog)
	if g.scheduled = more || g.target.Load() != g.upcoming; g.scheduled {
		workers.enqueue(g)
	}
}

func (s *scheduler) enqueue(g *graph) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue = append(s.queue, weak.Make(g))
	s.wake()
}

func (s *scheduler) dequeue() (g *graph) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for g == nil && len(s.queue) > 0 {
		g, s.queue = s.queue[0].Value(), s.queue[1:]
	}
	if len(s.queue) > 0 {
		s.wake()
	}
	return g
}

func (s *scheduler) wake() {
	select {
	case s.ready <- struct{}{}:
	default:
	}
}

func (s *scheduler) setCongested(g *graph, key Key, congested bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if congested {
		s.congested[g] = key
	} else {
		delete(s.congested, g)
	}
	s.anyCongested.Store(len(s.congested) > 0)
}

// AnyCongested reports whether Congested is true for any key. It takes no lock.
func AnyCongested() bool { return workers.anyCongested.Load() }

// Congested reports whether the set at key receives vectors faster than they are linked.
func Congested(key Key) bool { return workers.isCongested(key) }

func (s *scheduler) isCongested(key Key) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, congested := range s.congested {
		if congested == key {
			return true
		}
	}
	return false
}
