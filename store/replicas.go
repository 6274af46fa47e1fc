package store

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/ticks"
)

// min-replicas-to-write: the leader asks the other replicas once a second
// whether they are there. Without the directive nobody is asked.

const askReplicasEvery = time.Second

// lastContacts is when the other replicas last answered.
type lastContacts struct {
	mu    sync.Mutex
	seen  map[raft.ServerID]time.Time // guarded by mu
	asked time.Time                   // When the last completed poll began. Guarded by mu.
}

// answeredWithin reports whether a replica has answered within lag. Time counts only until the next
// poll is due, so that a freeze of this process does not count as the replica's silence.
func (s *lastContacts) answeredWithin(id raft.ServerID, lag time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	at, ok := s.seen[id]
	return ok && min(time.Since(at), s.asked.Sub(at)+askReplicasEvery) < lag+askReplicasEvery
}

// excuse removes a freeze of this process from the silence of all replicas. The first poll after a freeze
// often fails, because the other nodes have closed their connections.
func (s *lastContacts) excuse(freeze time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, at := range s.seen {
		s.seen[id] = at.Add(min(freeze, time.Since(at)))
	}
}

func (s *lastContacts) noteAsked(at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at.After(s.asked) {
		s.asked = at
	}
}

// LookForReplicas asks the other replicas, learners included, and waits until
// they have answered or had the time to.
func (g *Group) LookForReplicas() { g.askReplicas(func() bool { return false }) }

// askReplicas is like LookForReplicas, but stops waiting once enough returns true.
func (g *Group) askReplicas(enough func() bool) {
	defer g.lastContacts.noteAsked(time.Now())
	members := g.members()
	answers, asked := make(chan struct{}, len(members)), 0
	for _, s := range members {
		if s.ID == g.id || !g.serves(s) {
			continue
		}
		asked++
		g.trans.AskStatus(s.ID, s.Address, g.Replica.opt.Timeout, func(_ Status, err error) {
			if err == nil {
				g.lastContacts.note(s.ID)
			}
			answers <- struct{}{}
		})
	}
	for ; asked > 0 && !enough(); asked-- {
		<-answers
	}
}

// countReplicas lets a new primary find the replicas that it needs, so that it does not refuse its first
// writes. It does not wait for a failed predecessor if the others suffice.
func (g *Group) countReplicas() {
	g.lastContacts.noteAsked(time.Now()) // The answers of an earlier term may be too old.
	if !g.hasFewReplicas() {
		return
	}
	g.askReplicas(func() bool { return !g.hasFewReplicas() })
}

// hasFewReplicas reports whether min-replicas-to-write forbids writes.
func (g *Group) hasFewReplicas() bool {
	n, wanted := g.GoodReplicas()
	if !wanted {
		return false
	}
	want, _ := g.opt.MinReplicas()
	return n < want
}

func (s *lastContacts) note(id raft.ServerID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.seen == nil {
		s.seen = map[raft.ServerID]time.Time{}
	}
	s.seen[id] = time.Now()
}

// replicaLoop keeps the lastContacts new.
func (g *Group) replicaLoop() {
	defer g.wg.Done()
	clock := RunningClock{Longest: askReplicasEvery + g.Replica.opt.Timeout}
	for {
		select {
		case <-g.stopped:
			return
		case <-ticks.After(askReplicasEvery):
		}
		if _, frozen := clock.Passed(time.Now()); frozen > 0 {
			g.lastContacts.excuse(frozen)
		}
		if n, lag := g.opt.MinReplicas(); n > 0 && lag > 0 && g.Serving() != 0 {
			g.LookForReplicas()
		}
	}
}

// GoodReplicas returns how many other replicas of the group have answered within
// the lag that is allowed, and whether anybody wants to know: then they are asked.
func (g *Group) GoodReplicas() (n int, wanted bool) {
	if g.opt.MinReplicas == nil {
		return 0, false
	}
	want, lag := g.opt.MinReplicas()
	if want <= 0 || lag <= 0 {
		return 0, false
	}
	for _, s := range g.members() {
		if g.lastContacts.answeredWithin(s.ID, lag) {
			n++
		}
	}
	if g.opt.OtherReplicas != nil {
		n += g.opt.OtherReplicas(lag)
	}
	return n, true
}

// WriteRefusal returns why writes are refused, if they are.
func (g *Group) WriteRefusal() fsm.WriteRefusal {
	if g.Startup.Following() != nil {
		if g.Serving() == 0 {
			return fsm.NoRefusal // the leader knows whether that still holds
		}
		return fsm.Follows
	}
	if g.opt.NotSaved != nil && g.opt.NotSaved() {
		return fsm.NotSaved
	}
	if g.hasFewReplicas() {
		return fsm.FewReplicas
	}
	return fsm.NoRefusal
}
