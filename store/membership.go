package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/raftaccess"
)

// members returns the latest configuration, committed or not, which nobody may change.
func (r *Replica) members() []raft.Server { return raftaccess.LatestConfiguration(r.raft).Servers }

// Members returns the replicas of the group, newest configuration.
func (r *Replica) Members() []raft.Server { return r.members() }

// MayCountOn reports whether a replica is a member, or would be one again if this leader were lost
// before its removal is committed.
func (r *Replica) MayCountOn(id string) bool {
	is := func(s raft.Server) bool { return string(s.ID) == id }
	return slices.ContainsFunc(r.members(), is) || slices.ContainsFunc(r.commits.get().Servers, is)
}

// changeTimeout bounds the wait for one change of membership. It is short, as one goroutine looks after
// the members of all groups; a change that takes longer goes on without it.
const changeTimeout = time.Second

// ErrChanging: an earlier change of the group's members is still under way.
var ErrChanging = errors.New("the group's members are being changed")

// AddLearner adds a replica that receives the log and doesn't vote yet.
func (r *Replica) AddLearner(id, addr string) error {
	return r.change(func() raft.IndexFuture {
		return r.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(addr), 0, changeTimeout)
	})
}

// Promote makes a learner a voter, once it has caught up.
func (r *Replica) Promote(ctx context.Context, id, addr string) error {
	if err := r.caughtUp(ctx, id, addr); err != nil {
		return err
	}
	return r.change(func() raft.IndexFuture {
		return r.raft.AddVoter(raft.ServerID(id), raft.ServerAddress(addr), 0, changeTimeout)
	})
}

// Ready returns nil if a learner has caught up, so that Promote would make it a voter.
func (r *Replica) Ready(ctx context.Context, id, addr string) error { return r.caughtUp(ctx, id, addr) }

// Demote makes a voter a learner. A leader doesn't demote itself.
func (r *Replica) Demote(id string) error {
	return r.change(func() raft.IndexFuture { return r.raft.DemoteVoter(raft.ServerID(id), 0, changeTimeout) })
}

// Remove takes a replica out of the group. Its ID must never come back.
//
// A leader with only one other voter hands over its role instead of removing itself. If it crashed before
// that voter had the entry, it could neither be elected nor vote for the shorter log.
func (r *Replica) Remove(id string) error {
	if others, _ := r.voters(); id == string(r.id) && len(others) == 1 {
		ctx, cancel := context.WithTimeout(context.Background(), changeTimeout)
		defer cancel()
		return errors.Join(ErrNotLeader, r.TransferToAny(ctx))
	}
	return r.change(func() raft.IndexFuture { return r.raft.RemoveServer(raft.ServerID(id), 0, changeTimeout) })
}

// change asks for a change of membership and waits for its commit, up to changeTimeout. After ErrUncertain
// it may still come, and until that is known other changes are refused.
func (r *Replica) change(ask func() raft.IndexFuture) error {
	if !r.changing.CompareAndSwap(false, true) {
		return ErrChanging
	}
	if !r.asking.begin() {
		r.changing.Store(false)
		return ErrClosed
	}
	r.endLease()
	defer r.endLease() // one of the members before
	ctx, cancel := context.WithTimeout(context.Background(), changeTimeout)
	defer cancel()
	err := r.within(ctx, func() error {
		defer r.asking.end()
		defer r.changing.Store(false)
		return ask().Error()
	})
	if err != nil {
		return r.applyError(err)
	}
	return nil
}

// caughtUpEntries is how far behind a replica may be to count as caught up.
const caughtUpEntries = 16

// caughtUp returns nil if the replica on another node is in this term and has
// (nearly) all of the log.
func (r *Replica) caughtUp(ctx context.Context, id, addr string) error {
	last := r.raft.LastIndex() // First, because many entries may be proposed during the round trip.
	st, err := statusOf(ctx, r.trans, raft.ServerID(id), raft.ServerAddress(addr), 2*r.opt.Timeout)
	if err != nil {
		return fmt.Errorf("%w: ask node %s for its log: %w", ErrNobodyThere, id, err)
	}
	if st.Term != r.raft.CurrentTerm() || st.LastIndex+caughtUpEntries < last {
		return fmt.Errorf("node %s has entry %d of %d (term %d, ours is %d)", id, st.LastIndex, last, st.Term, r.raft.CurrentTerm())
	}
	return nil
}

// statusOf asks the replica on another node how it stands.
func statusOf(ctx context.Context, t Transport, id raft.ServerID, addr raft.ServerAddress, limit time.Duration) (Status, error) {
	type answer struct {
		Status
		err error
	}
	answers := make(chan answer, 1)
	t.AskStatus(id, addr, limit, func(st Status, err error) { answers <- answer{st, err} })
	select {
	case a := <-answers:
		return a.Status, a.err
	case <-ctx.Done():
		return Status{}, ctx.Err()
	}
}
