package store

import (
	"encoding/binary"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"
)

// A follower can answer a linearizable read once it has applied the log up to the leader's
// position, which is called a mark (readindex.go). The read needs that mark, and proof that a
// majority was still in the leader's term after the read arrived (confirm.go). If the leader
// collected that proof, the read would take two round trips. The follower therefore collects it
// while it waits for the mark. The leader and the follower itself count, so with three voters
// nobody else is asked.
//
// The proof is valid only for the leader's own term and voters. The follower sends a View of these,
// and a leader that has a different one confirms the mark itself.

// A View is a fingerprint of a term, its leader and its voters. Zero matches no leader's view.
type View uint64

func viewOf(term uint64, leader raft.ServerID, members []raft.Server) View {
	b := append(binary.BigEndian.AppendUint64(make([]byte, 0, 320), term), leader...)
	for _, s := range members {
		if s.Suffrage == raft.Voter {
			b = append(append(b, 0), s.ID...)
		}
	}
	return View(xxhash.Sum64(b) | 1)
}

// confirmFor is like Confirm, but leaves the proof to a follower that has this leader's view.
func (r *Replica) confirmFor(view View) error {
	term := r.Serving()
	if view == viewOf(term, r.id, r.members()) {
		return r.stillLeads(term)
	}
	return r.Confirm()
}

// FetchMark returns a mark that includes all writes acknowledged before the call. ask must call
// MarkFor, or Mark, on the leader. Concurrent calls share their requests.
func (g *Group) FetchMark(ask func(View) (Mark, error)) (Mark, error) {
	return g.marks.share(g.distance, func() (Mark, error) { return g.fetchMark(ask) })
}

func (r *Replica) fetchMark(ask func(View) (Mark, error)) (Mark, error) {
	term, members := r.raft.CurrentTerm(), r.members()
	_, leader := r.leader()
	if leader == "" || r.recovering.Load() { // A recovering replica may have forgotten a later term.
		return ask(0)
	}
	var others []raft.Server
	counted := 0
	for _, s := range members {
		switch {
		case s.Suffrage != raft.Voter:
		case s.ID == leader || s.ID == r.id:
			counted++
		default:
			others = append(others, s)
		}
	}
	view, need := viewOf(term, leader, members), (counted+len(others))/2+1-counted
	if need <= 0 {
		return ask(view)
	}

	start, agreed := time.Now(), make(chan struct{}, len(others))
	for _, s := range others {
		r.trans.AskStatus(s.ID, s.Address, 2*r.opt.Timeout, func(st Status, err error) {
			if err == nil && st.Term == term {
				agreed <- struct{}{}
			}
		})
	}
	mark, err := ask(view)
	if err != nil {
		return mark, err
	}
	late := time.NewTimer(max(hedge, time.Since(start)))
	defer late.Stop()
	for range need {
		select {
		case <-agreed:
		case <-late.C:
			return ask(0) // The leader may reach voters that this replica cannot.
		}
	}
	return mark, nil
}
