package remote

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/retry"
)

// Long operations run in the cluster, and the client only polls their progress. Ctrl-C therefore
// stops the waiting, but not the operation.

// Notify receives a progress message whenever the progress changes.
type Notify func(text string)

// The bounds of the polling interval, and how long await tolerates an unreachable or busy manager,
// whose machine may be restarting.
const (
	firstPause         = 50 * time.Millisecond
	maxPause           = time.Second
	unreachableTimeout = 30 * time.Second
)

// await polls look with backoff until it reports done, and passes each new message to tell.
func await(ctx context.Context, tell Notify, look func() (done bool, now string, err error)) error {
	said, heard := "", time.Now()
	backoff := retry.Backoff{Min: firstPause, Max: maxPause}
	for {
		done, now, err := look()
		var u *Unreached
		var r *Refusal
		quiet := errors.As(err, &u) || errors.As(err, &r) && r.Busy()
		switch {
		case err == nil:
			heard = time.Now()
		case ctx.Err() != nil:
			return fmt.Errorf("stopped waiting, but the operation continues in the cluster: %w", ctx.Err())
		case !quiet || time.Since(heard) > unreachableTimeout:
			return err
		}
		if done {
			return nil
		}
		if now != "" && now != said {
			said = now
			tell(Clean(now))
		}
		if !backoff.Sleep(ctx) {
			return fmt.Errorf("stopped waiting, but the operation continues in the cluster: %w", ctx.Err())
		}
	}
}
