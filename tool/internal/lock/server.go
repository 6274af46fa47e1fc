package lock

import (
	"context"
	"time"

	"github.com/quorate/quorate/internal/respclient"
	"github.com/quorate/quorate/tool/internal/nodes"
)

// This file carries the LEASE commands with which "quorate lock" holds its lock, and classifies
// their errors. A failover or a temporary refusal of writes is worth a retry. So is LEASELOST
// before the user's program has started, because the lease can then be acquired again.

// A server executes commands, and is safe for concurrent use. An error reply is a *backup.Refusal.
type server interface {
	// do sends a command once. A timeout of zero means no limit.
	do(ctx context.Context, timeout time.Duration, args ...string) (respclient.Reply, error)
}

// remote is the real server.
type remote struct{ *nodes.Client }

func connect(ctx context.Context, o Options) (remote, error) {
	client, err := nodes.Connect(ctx, o.Access, o.Fallbacks, o.DB)
	return remote{client}, err
}

func (r remote) do(ctx context.Context, timeout time.Duration, args ...string) (respclient.Reply, error) {
	// An unrelated server would grant a lease that excludes nobody. Commands with a token need no
	// check, because they fail there.
	if args[1] == "ACQUIRE" {
		return r.Do(ctx, timeout, args...)
	}
	return r.DoUnchecked(ctx, timeout, args...)
}

// retryable reports whether another attempt may succeed.
func retryable(err error) bool {
	return nodes.Retryable(err) || refusesWrites(err) || nodes.HasCode(err, "LEASELOST")
}

// refusesWrites reports whether the server is reachable, but temporarily accepts no new lease.
func refusesWrites(err error) bool {
	return nodes.HasCode(err, "OOM", "NOREPLICAS", "MISCONF", "BUSY")
}
