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

// turns has one change at a time made from here: others would only have to be repeated.
type turns chan struct{}

// longestWait is how long a change waits for others. Whoever has asked for it gets an answer before giving up.
const longestWait = 20 * time.Second

// wait returns when it is the caller's turn, which ends with end. If that would take too long, or nobody waits for the answer any more, nothing is
// to be changed.
func (t turns) wait(ctx context.Context) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	late := time.NewTimer(longestWait)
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

func (t turns) end() { <-t }

// storedIn is how long the system database may take until a change is stored.
const storedIn = 10 * time.Second

// Change edits the state, and returns the new one when it is stored. edit may be called again, with a newer state. If it returns no events
// there is nothing to change. who is whose request it is, "" if nobody's.
func (c *Cluster) Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error) {
	if err := c.changing.wait(ctx); err != nil {
		return nil, err
	}
	defer c.changing.end()
	ctx, cancel := context.WithTimeout(ctx, storedIn)
	defer cancel()
	for {
		from := c.Stored()
		if err := preconditionOf(ctx).check(from); err != nil {
			return from, err
		}
		to := from.Clone()
		happened, err := edit(to)
		if missing := new(state.Problem); errors.As(err, &missing) && missing.Missing && c.Refresh(ctx) == nil && c.Stored().Revision > from.Revision {
			continue // another machine has just made it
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
