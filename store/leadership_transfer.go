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

// ErrApplying means that a replica has stored the log, but has not confirmed that it has applied it.
var ErrApplying = errors.New("the replica is still applying the log")

// applyAsker is a transport that can call Replica.AwaitCaughtUp at a peer.
type applyAsker interface {
	// StaysBehind returns false if the peer has caught up, or is of a release that cannot tell.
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

// staysBehind reports whether another replica may need more than catchUpTime to serve.
func (r *Replica) staysBehind(ctx context.Context, id raft.ServerID, addr raft.ServerAddress) bool {
	t, ok := r.trans.(applyAsker)
	return ok && t.StaysBehind(ctx, id, addr, r.raft.AppliedIndex())
}

// CanLead returns nil if another replica has stored and applied the log.
func (r *Replica) CanLead(ctx context.Context, id, addr string) error {
	if err := r.caughtUp(ctx, id, addr); err != nil {
		return err
	}
	if r.staysBehind(ctx, raft.ServerID(id), raft.ServerAddress(addr)) {
		return fmt.Errorf("node %s: %w", id, ErrApplying)
	}
	return nil
}

// Transfer hands leadership to another replica, if that one can lead. Commands that arrive meanwhile are
// refused with ErrNotLeader.
func (r *Replica) Transfer(ctx context.Context, id, addr string) error {
	if err := r.CanLead(ctx, id, addr); err != nil {
		return err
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
// A node calls it just before it stops. It returns nil if this replica does not lead or no other one
// could, and ErrNobodyThere if none of them answered.
func (r *Replica) HandOver(ctx context.Context) error {
	if !r.Leading() {
		return nil
	}
	others := r.candidates()
	return r.transferToFirst(ctx, r.byReadiness(ctx, others, len(others) > 1))
}

// TransferToAny is like HandOver for a leader that can stay. It keeps its role, and returns
// ErrNobodyThere, unless another voter can serve at once.
func (r *Replica) TransferToAny(ctx context.Context) error {
	if !r.Leading() {
		return nil
	}
	ready := slices.DeleteFunc(r.byReadiness(ctx, r.candidates(), true), func(c candidate) bool { return c.behind })
	if len(ready) == 0 {
		return fmt.Errorf("%w: no other voter has applied the log", ErrNobodyThere)
	}
	return r.transferToFirst(ctx, ready)
}

// candidate is another voter that may become the leader.
type candidate struct {
	raft.Server
	applied uint64 // One more than Status.Applied, or 0 without an answer.
	behind  bool   // See staysBehind.
	claim   int    // See Replica.claim. It is 0 unless the voter can serve at once.
}

func (r *Replica) candidates() (all []candidate) {
	others, _ := r.voters()
	for _, s := range others {
		if r.serves(s) {
			all = append(all, candidate{Server: s})
		}
	}
	return all
}

// transferToFirst tries the candidates that have stored the log, in order.
func (r *Replica) transferToFirst(ctx context.Context, all []candidate) error {
	var errs []error
	var absent error
	for _, c := range all {
		err := r.caughtUp(ctx, string(c.ID), string(c.Address))
		if err == nil {
			err = r.transfer(ctx, string(c.ID), string(c.Address))
		}
		switch {
		case err == nil:
			return nil
		case errors.Is(err, ErrNobodyThere):
			absent = err
		default:
			errs = append(errs, err)
		}
	}
	return cmp.Or(errors.Join(errs...), absent)
}

// byReadiness sorts candidates by how soon they could serve. Among those that could at once, the one that
// should lead next comes first, because another would have to transfer its leadership again. Those
// that do not answer come last. ask makes it find out which ones are behind.
func (r *Replica) byReadiness(ctx context.Context, all []candidate, ask bool) []candidate {
	var wg sync.WaitGroup
	for i := range all {
		c := &all[i]
		wg.Go(func() { // It ends with the answers or their time limits, and is awaited below.
			if st, err := statusOf(ctx, r.trans, c.ID, c.Address, r.opt.Timeout); err == nil {
				c.applied, c.behind = st.Applied+1, ask && r.staysBehind(ctx, c.ID, c.Address)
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
	return all
}
