package cluster

import (
	"context"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// The event log cannot be read without a majority, which is when operators need it most. So each
// manager keeps the newest events in memory.

const recentEvents = 300

// CacheEvents keeps LastKnownEvents up to date until ctx is canceled.
func (c *Cluster) CacheEvents(ctx context.Context) {
	var cached *state.State
	for ; ctx.Err() == nil; retry.Sleep(ctx, time.Second) {
		s := c.Stored()
		if s == cached || c.newest.unknown.Load() {
			continue
		}
		// Other machines' clocks may be ahead. Follow logs why the database does not respond.
		if all, err := c.Events(ctx, recentEvents, time.Time{}, time.Now().Add(time.Hour)); err == nil {
			c.recent.Store(&all)
			cached = s
		}
	}
}

// LastKnownEvents returns the cached events, newest first. The caller must not modify them.
func (c *Cluster) LastKnownEvents() []system.Event {
	if all := c.recent.Load(); all != nil {
		return *all
	}
	return nil
}
