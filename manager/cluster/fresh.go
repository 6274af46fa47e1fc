package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// freshenTimeout is how long authentication waits for the system database.
const freshenTimeout = 500 * time.Millisecond

// Freshen reloads the state if this machine may have missed changes, such as revoked permissions,
// because it has just started or was partitioned. If the system database does not respond within
// freshenTimeout, the last known state stays in use.
func (c *Cluster) Freshen(ctx context.Context) {
	fresh := func() bool { return c.read.Load() != nil && !c.newest.unknown.Load() }
	if fresh() {
		return
	}
	c.newest.ask(fresh, func() error {
		ctx, cancel := context.WithTimeout(ctx, freshenTimeout)
		defer cancel()
		return c.Refresh(ctx)
	})
}

// freshness tracks whether the local state may be stale.
type freshness struct {
	unknown atomic.Bool // Follow's last request to the system database failed

	asking sync.Mutex
	failed time.Time // when a refresh last failed; guarded by asking
}

// ask lets concurrent callers share one refresh. After a failure, callers skip it for retryAfter.
func (f *freshness) ask(fresh func() bool, refresh func() error) {
	f.asking.Lock()
	defer f.asking.Unlock()
	if fresh() || time.Since(f.failed) < retryAfter {
		return
	}
	if refresh() != nil {
		f.failed = time.Now()
	}
}
