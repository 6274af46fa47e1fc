package store

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/retry"
)

// A replica's lag is how long an entry has been due without being applied. On a leader, an entry is
// due once it is proposed. On a follower, it is due once the follower knows that it is committed. Lag
// therefore covers the disk, the network and the state machine, whichever is slow. It decides whether
// a leader looks for a successor, whether a follower answers reads, and whether a node has caught up.
//
// A number of entries would be easier to compute, but a thousand small entries can be healthy, and one
// large entry can be stuck. A time for every entry would be exact, but sampling costs writes nothing.
// Measuring takes no lock that a script or a disk can hold.

// progress tracks a replica's lag. It is safe for concurrent use.
type progress struct {
	committed atomic.Uint64 // The highest commit index that the current leader has reported.
	applying  atomic.Bool   // The state machine is running an entry.

	mu       sync.Mutex
	sample   uint64        // The entry that is being timed.
	since    time.Time     // When it was first seen to be due. Zero once it is applied.
	age      time.Duration // Its age when it was last seen unapplied.
	previous time.Duration // The final age of the sample before it.
}

// expect records that an entry is committed.
func (p *progress) expect(index uint64) {
	for known := p.committed.Load(); index > known && !p.committed.CompareAndSwap(known, index); {
		known = p.committed.Load()
	}
}

// measure returns the lag, given the last entry that is due. While the replica stays behind, the
// previous sample counts too, so that the result does not drop to zero with each new one.
func (p *progress) measure(due uint64, applied func(index uint64) bool) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch timing := !p.since.IsZero(); {
	case !timing && due == p.sample:
	case applied(due):
		p.sample, p.since, p.age, p.previous = due, time.Time{}, 0, 0
	case !timing || applied(p.sample):
		p.sample, p.since, p.age, p.previous = due, time.Now(), 0, p.age
	default:
		p.sample, p.age = min(p.sample, due), time.Since(p.since)
	}
	return max(p.age, p.previous)
}

// Lag returns how long this replica takes to apply the entries that are due, or 0 if there are none.
func (r *Replica) Lag() time.Duration {
	due := r.progress.committed.Load()
	if r.Leading() {
		due = r.logs.newest.Load()
	}
	return r.progress.measure(due, r.hasApplied)
}

// hasApplied reports whether the state machine has passed an entry, which need not be a command. It
// can be early by one batch of entries, so reads use Group.lacks instead.
func (r *Replica) hasApplied(index uint64) bool {
	return r.begin.applied.Load() >= index ||
		r.raft.AppliedIndex() >= index && !r.progress.applying.Load() && !r.pendingEntries()
}

// maxHealthyLag is the lag above which a replica has not caught up.
const maxHealthyLag = 2 * time.Second

var (
	errLeaderUnknown = errors.New("no primary is known")
	errDiskBlocked   = errors.New("the disk does not respond")
	errLagging       = errors.New("the replica has not caught up")
)

// Behind returns why this replica has not caught up as far as it knows, or nil.
func (r *Replica) Behind() error {
	switch _, leader := r.leader(); {
	case leader == "":
		return errLeaderUnknown
	case r.opt.Disk != nil && r.opt.Disk.blockedFor() > maxHealthyLag: // The next entry would lag.
		return errDiskBlocked
	case r.recovering.Load() || r.Lag() > maxHealthyLag:
		return errLagging
	}
	return nil
}

// CheckCaughtUp is like Behind, but does not rely on what the replica has heard. A leader confirms its
// majority. A follower asks its leader's position, and must reach it before ctx ends.
func (r *Replica) CheckCaughtUp(ctx context.Context) error {
	if err := r.Behind(); err != nil {
		return err
	}
	if r.Leading() {
		return r.within(ctx, r.Confirm)
	}
	addr, leader := r.leader()
	st, err := statusOf(ctx, r.trans, leader, addr, longestAnswer)
	if err != nil {
		return fmt.Errorf("the primary does not respond: %w", err)
	}
	// A new leader has not yet applied all that is committed, so the end of its log counts.
	for !r.hasApplied(st.LastIndex) || st.Term != r.raft.CurrentTerm() {
		if !retry.SleepOrStop(ctx, r.stop, applyPoll) {
			return errLagging
		}
	}
	return nil
}
