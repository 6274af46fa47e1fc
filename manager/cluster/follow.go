package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

const (
	retryAfter = 300 * time.Millisecond // when the system database hasn't answered
	answersIn  = 5 * time.Second
)

// Follow keeps the state as new as the system database has it, until ctx ends or the machine isn't in the cluster any more.
func (c *Cluster) Follow(ctx context.Context) {
	failed := false
	for ctx.Err() == nil {
		err := c.Refresh(ctx)
		if c.removed.Load() {
			return
		}
		if err == nil {
			failed = false
			err = c.Database.Await(ctx, c.Stored().Revision)
		}
		if err == nil || ctx.Err() != nil {
			continue
		}
		c.newest.unknown.Store(true)
		if !failed { // once, and not three times a second
			failed = true
			c.Log.Warn("the system database is not responding; running databases are not affected", "reason", err)
		}
		c.Unanswered()
		retry.Sleep(ctx, retryAfter)
	}
}

// Refresh reads the state, and has this machine be as it says.
func (c *Cluster) Refresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, answersIn)
	defer cancel()
	s, err := c.Database.Load(ctx)
	empty := errors.Is(err, system.ErrEmpty)
	if own := c.Stored(); own.Recovery != nil && (empty || err == nil && s.Cluster.Generation < own.Cluster.Generation) {
		return c.renew(ctx, s)
	}
	if empty {
		return c.restore(ctx)
	}
	if err != nil {
		return err
	}
	c.read.Store(time.Now().UnixMilli())
	c.accept(s)
	c.newest.unknown.Store(false)
	return nil
}

// restore fills the system database if all its members have lost their data: the machine with the newest file does it.
func (c *Cluster) restore(ctx context.Context) error {
	s := c.Stored()
	if err := c.Newer(ctx, s); err != nil {
		return fmt.Errorf("the system database is empty, and %w", err)
	}
	c.Log.Warn("the system database is empty; restoring it from the state saved on the machines", "revision", s.Revision)
	return c.Database.Restore(ctx, s)
}

// renew writes the first state of a new generation into the system database, in place of what that has: nil is nothing.
func (c *Cluster) renew(ctx context.Context, was *state.State) error {
	s := c.Stored().Clone()
	s.Databases[state.System].MemberOn(c.Machine()).Recover = 0
	if err := c.Database.Renew(ctx, was, s); err != nil {
		return err
	}
	c.Log.Info("the system database now holds the state of the new generation", "revision", s.Revision)
	c.accept(s)
	return nil
}

// accept takes a state from the system database, if it is new, and keeps it as a file.
func (c *Cluster) accept(s *state.State) {
	c.accepting.Lock()
	defer c.accepting.Unlock()
	if c.replaced || !s.After(c.Stored()) {
		return
	}
	if s.Machines[c.Machine()] == nil { // its own last look at the system database
		c.removed.Store(true)
		c.Host.Removed()
		return
	}
	if err := s.Save(c.File); err != nil {
		c.Log.Error("cannot save the state file; after a restart this machine will start from an older state", "reason", err) // a full disk
	}
	c.apply(s)
	if err := c.Host.Sweep(s); err != nil {
		c.Log.Error("cannot remove all unused servers and files", "reason", err)
	}
}

// apply makes a state the one that this machine works by. The caller has accepting.
func (c *Cluster) apply(s *state.State) {
	c.stored.Store(s)
	s = c.Addresses.Locate(s)
	c.view.Store(s)
	c.Host.Apply(s)
	select {
	case c.news <- struct{}{}:
	default:
	}
}

// Replace keeps a state as the file that another manager here begins with. This one goes on by what it has, and writes nothing there any more.
func (c *Cluster) Replace(s *state.State) error {
	c.accepting.Lock()
	defer c.accepting.Unlock()
	if err := s.Save(c.File); err != nil {
		return err
	}
	c.replaced = true
	return nil
}

// Learn takes in where machines are, as others say, and has this machine work by that. It reports whether it was news.
func (c *Cluster) Learn(all map[int]MachineAddress) bool {
	delete(all, c.Machine())
	news, err := c.Addresses.Note(all)
	if err != nil {
		c.Log.Error("cannot save the current machine addresses", "reason", err)
	}
	if !news {
		return false
	}
	c.accepting.Lock()
	defer c.accepting.Unlock()
	c.Log.Info("the addresses of other machines changed", "now", text(all))
	c.apply(c.Stored())
	return true
}
