package changes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/quorate/quorate/internal/respclient"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/tool/internal/nodes"
)

// This file keeps "quorate changes", which prints a stream of changes to keys, running through
// failovers, restarts and slot migrations. These cause lost connections, redirects and temporary
// errors. The tool only reads, so it can safely repeat any command.

const (
	requestTimeout = 8 * time.Second // CHANGES waits about five seconds for an unavailable shard.
	retryDelay     = 100 * time.Millisecond
	warnAfter      = 2 * time.Second // Redirects and most elections take less.
)

var errUnavailable = errors.New("no node served it within --timeout")

// A server repeats commands until they get a definite reply.
type server struct {
	send     func(ctx context.Context, timeout time.Duration, args ...string) (respclient.Reply, error)
	limit    time.Duration // How long to keep retrying one command.
	warnings io.Writer
}

func (s *server) do(ctx context.Context, args ...string) (respclient.Reply, error) {
	began, timeout, warned := time.Now(), requestTimeout, false
	for {
		reply, err := s.send(ctx, timeout, args...)
		if err == nil || !nodes.Retryable(err) || !retry.Sleep(ctx, retryDelay) {
			return reply, err
		}
		waited := time.Since(began)
		if waited > s.limit {
			return reply, fmt.Errorf("%w: %w", errUnavailable, err)
		}
		if waited > warnAfter && !warned {
			fmt.Fprintf(s.warnings, "quorate changes: retrying: %v\n", err)
			warned = true
		}
		if errors.Is(err, context.DeadlineExceeded) { // The reply may be large and the link slow.
			timeout = max(requestTimeout, min(2*timeout, s.limit-waited))
		}
	}
}
