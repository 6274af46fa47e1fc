package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/raftaccess"
	"github.com/quorate/quorate/internal/retry"
)

// This file has the planned changes of leader. A new leader serves only after it has applied its whole
// log, and a replica that has just joined or restarted can store the log long before that. The leader
// therefore asks it to confirm that its state machine has caught up too.
//
// The alternative was to compare Status.Applied. But that counts the entries that are merely queued for
// the state machine, and no number of entries tells how long they will take.

// catchUpTime is how long a replica may need to apply what its leader has applied, and still count as
// ready to lead. Clients would pause for about that long.
const catchUpTime = time.Second

// applyAsker is a transport that can call Replica.AwaitCaughtUp at a peer.
type applyAsker interface {
	// StaysBehind returns true only if the peer has answered so. Earlier releases cannot answer.
	StaysBehind(ctx context.Context, id raft.ServerID, addr raft.ServerAddress, index uint64) bool
}

// AwaitCaughtUp reports whether the state machine passes an entry within catchUpTime.
func (r *Replica) AwaitCaughtUp(ctx context.Context, index uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, catchUpTime)
	defer cancel()
	for !r.hasApplied(index) {
		if !retry.SleepOrStop(ctx, r.stop, applyPoll) {
			return false
		}
	}
	return true
}

// staysBehind reports whether another replica is known to need more than catchUpTime to serve.
func (r *Replica) staysBehind(ctx context.Context, id raft.ServerID, addr raft.ServerAddress) bool {
	t, ok := r.trans.(applyAsker)
	return ok && t.StaysBehind(ctx, id, addr, r.raft.AppliedIndex())
}

// Transfer hands leadership to another replica, if that one has stored and applied the log. Commands
// that arrive meanwhile are refused with ErrNotLeader.
func (r *Replica) Transfer(ctx context.Context, id, addr string) error {
	if err := r.caughtUp(ctx, id, addr); err != nil {
		return err
	}
	if r.staysBehind(ctx, raft.ServerID(id), raft.ServerAddress(addr)) {
		return fmt.Errorf("node %s is still applying the log", id)
	}
	return r.transfer(ctx, id, addr)
}

// transfer is Transfer without its checks.
func (r *Replica) transfer(ctx context.Context, id, addr string) error {
	if r.opt.PrepareTransfer != nil && r.Leading() {
		done := r.opt.PrepareTransfer(ctx)
		defer func() { done(!r.Leading()) }()
	}
	defer r.giveUpLease()()
	r.timers.allowTransfer(r.distanceTo(raft.ServerID(id), raft.ServerAddress(addr)))
	err := r.within(ctx, func() error {
		return r.raft.LeadershipTransferToServer(raft.ServerID(id), raft.ServerAddress(addr)).Error()
	})
	if err != nil && !errors.Is(err, raft.ErrLeadershipTransferInProgress) && !errors.Is(err, raft.ErrEnqueueTimeout) {
		raftaccess.SetTransferInProgress(r.raft, false) // those two are about another transfer
		for r.awaitsSuccessor() && retry.SleepOrStop(ctx, r.stop, askAgain) {
			if !r.Leading() {
				return nil
			}
		}
	}
	return err
}

// HandOver gives leadership to the voter that can serve soonest, even if that is still applying the log.
// It is the last act before a node leaves. It returns nil if this replica does not lead or no other one
// could, and ErrNobodyThere if none of them answered.
func (r *Replica) HandOver(ctx context.Context) error {
	if !r.Leading() {
		return nil
	}
	others, _ := r.voters()
	others = slices.DeleteFunc(others, func(s raft.Server) bool { return !r.serves(s) })
	var errs []error
	var absent error
	for _, s := range r.byReadiness(ctx, others) {
		err := r.caughtUp(ctx, string(s.ID), string(s.Address))
		if err == nil {
			err = r.transfer(ctx, string(s.ID), string(s.Address))
		}
		if err == nil {
			return nil
		}
		if !errors.Is(err, ErrNobodyThere) {
			errs = append(errs, err)
		} else {
			absent = err
		}
	}
	if len(errs) == 0 {
		return absent
	}
	return errors.Join(errs...)
}

// byReadiness sorts members by how soon they could serve. Among those that could at once, the one that
// ought to lead next comes first, because another would have to transfer its leadership again. Those
// that do not answer come last.
func (r *Replica) byReadiness(ctx context.Context, members []raft.Server) []raft.Server {
	type candidate struct {
		raft.Server
		applied uint64 // One more than Status.Applied, or 0 without an answer.
		behind  bool
		claim   int
	}
	all := make([]candidate, len(members))
	var wg sync.WaitGroup
	for i, s := range members {
		c := &all[i]
		c.Server = s
		wg.Go(func() { // It ends with the answers or their time limits, and is awaited below.
			if st, err := statusOf(ctx, r.trans, s.ID, s.Address, r.opt.Timeout); err == nil {
				c.applied, c.behind = st.Applied+1, len(members) > 1 && r.staysBehind(ctx, s.ID, s.Address)
			}
		})
	}
	wg.Wait()
	var most uint64
	for _, c := range all {
		if !c.behind {
			most = max(most, c.applied)
		}
	}
	for i, c := range all {
		if c.applied > 0 && c.applied+caughtUpEntries >= most && !c.behind {
			all[i].claim = r.claim(c.ID)
		}
	}
	slices.SortStableFunc(all, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(b.claim, a.claim), cmp.Compare(b.applied, a.applied))
	})
	sorted := make([]raft.Server, len(all))
	for i, c := range all {
		sorted[i] = c.Server
	}
	return sorted
}
