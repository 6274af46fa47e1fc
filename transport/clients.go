package transport

import (
	"cmp"
	"slices"
	"sync"
)

// registry holds the open sessions. Safe for concurrent use.
type registry struct {
	mu        sync.Mutex
	byID      map[int64]*Session
	operators int // sessions of the operator among them
}

// add enters a session unless there are max already, or there is no room for a client. The first few of the operator
// are entered in any case, and take no client's place.
func (r *registry) add(s *Session, max int64, room bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	free := s.auth.operator && r.operators < operatorsFree
	if !free && (!room || int64(r.clientsLocked()) >= max) {
		return false
	}
	if s.auth.operator {
		r.operators++
	}
	if r.byID == nil {
		r.byID = map[int64]*Session{}
	}
	r.byID[s.id] = s
	return true
}

func (r *registry) remove(s *Session) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.auth.operator && r.byID[s.id] == s {
		r.operators--
	}
	delete(r.byID, s.id)
}

func (r *registry) find(id int64) *Session {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byID[id]
}

// users returns how many sessions are neither the operator's nor links of other regions.
func (r *registry) users() (n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.byID {
		if !s.auth.operator && !s.regionLink.Load() {
			n++
		}
	}
	return n
}

func (r *registry) clientsLocked() int { return len(r.byID) - min(r.operators, operatorsFree) }

// len returns the number of sessions.
func (r *registry) len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.byID)
}

// all returns the sessions in the order of their arrival.
func (r *registry) all() []*Session {
	r.mu.Lock()
	list := make([]*Session, 0, len(r.byID))
	for _, s := range r.byID {
		list = append(list, s)
	}
	r.mu.Unlock()
	slices.SortFunc(list, func(a, b *Session) int { return cmp.Compare(a.id, b.id) })
	return list
}
