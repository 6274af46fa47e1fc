package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/manager/audit"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// This file commits changes to the state that all managers share: machines, databases, users and
// settings. The state is stored in the system database, a Raft-replicated Quorate server. Any
// manager may write it, so a commit is a compare-and-swap on the state's revision, and is retried
// if another manager has committed first.

// changeLock serializes this manager's changes. Concurrent ones would only conflict and be retried.
type changeLock chan struct{}

// lockTimeout limits the wait for other changes, so that the client gets a response before it times
// out.
const lockTimeout = 20 * time.Second

// lock acquires the lock. It fails after lockTimeout or when ctx is canceled.
func (t changeLock) lock(ctx context.Context) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	late := time.NewTimer(lockTimeout)
	defer late.Stop()
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-late.C:
		return &state.Problem{Code: "busy", Text: "too many concurrent changes; this one was not applied: try again shortly", Busy: true}
	}
}

func (t changeLock) unlock() { <-t }

// commitTimeout limits a change, including its retries, once it holds the lock.
const commitTimeout = 10 * time.Second

// Change applies edit to a copy of the state, commits it and returns the new state. After a
// conflict, edit is called again with a newer state. If edit returns nil events, nothing is stored;
// an empty slice stores the edit without an event. who names the requesting user, or is "" for
// automatic changes.
func (c *Cluster) Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error) {
	if err := c.changing.lock(ctx); err != nil {
		return nil, err
	}
	defer c.changing.unlock()
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	for {
		from := c.Stored()
		if err := preconditionOf(ctx).check(from); err != nil {
			return from, err
		}
		to := from.Clone()
		happened, err := edit(to)
		if missing := new(state.Problem); errors.As(err, &missing) && missing.Missing && c.Refresh(ctx) == nil && c.Stored().Revision > from.Revision {
			continue // another machine may have just created the missing object
		}
		if err != nil || happened == nil {
			return from, err
		}
		to.Settle(from)
		complete(happened, who, audit.Of(ctx).From)
		for i := range happened {
			happened[i].Recorder = c.Machine()
		}
		to.NoteActions(from, who, time.Now())
		err = c.Database.Commit(ctx, rand.Text(), from, to, happened)
		if err == nil {
			preconditionOf(ctx).advance(to)
			c.note(ctx, happened)
			c.accept(to)
			return to, nil
		}
		if errors.Is(err, system.ErrUncertain) {
			return nil, noQuorum("a majority of the machines is unreachable, so the outcome of this change is unknown: check the status when they are back")
		}
		if !errors.Is(err, system.ErrChanged) {
			return nil, noQuorum("cannot apply changes because a majority of the machines is unreachable: %v", err)
		}
		if err := c.Refresh(ctx); err != nil {
			return nil, noQuorum("cannot apply changes at the moment: %v", err)
		}
	}
}

func noQuorum(format string, args ...any) *state.Problem {
	return &state.Problem{Code: "no_quorum", Text: fmt.Sprintf(format, args...), Busy: true}
}
