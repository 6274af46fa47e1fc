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

// This file keeps a machine in step with the cluster's state, which is stored in the system
// database, a Raft-replicated Quorate server. Each new revision is saved to a local file and passed
// to the Host, which starts and stops the local servers. The file also lets a machine refill that
// database if it has lost its data, or after a recovery, in which an operator continues without a
// permanently lost majority. Each recovery starts a new "generation" of the state.

const (
	retryAfter  = 300 * time.Millisecond // after a failed request to the system database
	loadTimeout = 5 * time.Second
)

// Follow keeps the local state up to date until ctx is canceled or this machine is removed.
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
		if !failed { // log once per outage
			failed = true
			c.Log.Warn("the system database is not responding; running databases are not affected", "reason", err)
		}
		c.Unanswered()
		retry.Sleep(ctx, retryAfter)
	}
}

// Refresh loads the state from the system database and applies it to this machine. If the database
// is empty or predates a recovery, Refresh writes the local state to it instead.
func (c *Cluster) Refresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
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
	c.read.Store(new(time.Now()))
	c.accept(s)
	c.newest.unknown.Store(false)
	return nil
}

// restore refills the system database after all its members have lost their data. Only a machine
// with the newest state file does so.
func (c *Cluster) restore(ctx context.Context) error {
	s := c.Stored()
	if err := c.Newer(ctx, s); err != nil {
		return fmt.Errorf("the system database is empty, and %w", err)
	}
	c.Log.Warn("the system database is empty; restoring it from the state saved on the machines", "revision", s.Revision)
	return c.Database.Restore(ctx, s)
}

// renew completes a recovery by writing the first state of the new generation to the system
// database. was is the database's current state, or nil if it is empty.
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

// accept saves and applies a state from the system database, if it is newer than the local one.
func (c *Cluster) accept(s *state.State) {
	c.accepting.Lock()
	defer c.accepting.Unlock()
	if c.replaced || !s.After(c.Stored()) {
		return
	}
	if s.Machines[c.Machine()] == nil { // this machine has been removed
		c.removed.Store(true)
		c.Host.Removed()
		return
	}
	if err := s.Save(c.File); err != nil {
		// The disk may be full. Apply the state anyway.
		c.Log.Error("cannot save the state file; after a restart this machine will start from an older state", "reason", err)
	}
	c.apply(s)
	if err := c.Host.Sweep(s); err != nil {
		c.Log.Error("cannot remove all unused servers and files", "reason", err)
	}
}

// apply publishes s and passes it to the host. The caller holds accepting.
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

// Replace writes s to the state file for the manager's next start. This Cluster keeps its current
// state, and accepts no further ones.
func (c *Cluster) Replace(s *state.State) error {
	c.accepting.Lock()
	defer c.accepting.Unlock()
	if err := s.Save(c.File); err != nil {
		return err
	}
	c.replaced = true
	return nil
}

// Learn merges and applies the addresses reported by another machine, and reports whether any has
// changed.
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
