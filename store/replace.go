package store

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"
)

// A node that has lost its disk comes back under a new ID, as a learner, and takes over the vote of its old ID
// when it has caught up. The two have one address, which the library refuses, so the old one is given another.

// Readdress gives a member another address.
func (r *Replica) Readdress(id, addr string) error {
	return r.change(func() raft.IndexFuture {
		return r.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(addr), 0, changeTimeout) // of one that votes it changes only the address
	})
}

// Replace gives a learner the vote of one of these members, once it has caught up.
//
// One that doesn't answer leaves first. With an odd number of voters a majority of the others is
// as large as one of all, so nothing is lost by it; while if the new one came first, a majority of four
// would be needed of which one is gone, and a new one that fails at that moment would end the group. Where
// all answer, their votes may be needed for the new one, and it is the caller who removes one later.
func (r *Replica) Replace(ctx context.Context, old []raft.Server, id, addr string) error {
	if err := r.caughtUp(ctx, id, addr); err != nil {
		return err
	}
	for _, s := range old {
		if _, err := statusOf(ctx, r.trans, s.ID, s.Address, r.opt.Timeout); err == nil {
			continue
		}
		if ctx.Err() != nil {
			return ctx.Err() // that may be why
		}
		if err := r.Remove(string(s.ID)); err != nil {
			return err
		}
		break
	}
	return r.Promote(ctx, id, addr)
}

// Statuses asks all members how they stand, at the same time, and returns what those say that answer
// within about two heartbeat timeouts.
func (r *Replica) Statuses() map[string]Status { return r.statusesOf(r.members()) }

// statusesOf is Statuses for this replica and some members.
func (r *Replica) statusesOf(members []raft.Server) map[string]Status {
	all := map[string]Status{string(r.id): r.Status()}
	var mu sync.Mutex // guards all
	var wg sync.WaitGroup
	for _, s := range members {
		if s.ID == r.id {
			continue
		}
		wg.Add(1)
		r.trans.AskStatus(s.ID, s.Address, 2*r.opt.Timeout, func(st Status, err error) {
			defer wg.Done()
			if err == nil {
				mu.Lock()
				all[string(s.ID)] = st
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return all
}
