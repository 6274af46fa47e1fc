package remote

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/retry"
)

// What takes time goes on by itself in the cluster. Here somebody waits for it, and is told what it waits for. So Ctrl-C ends only the waiting.

// Notify is called with what is under way, whenever that changes.
type Notify func(text string)

// Pauses between two looks, and for how long a manager may be silent meanwhile: its machine may begin anew.
const (
	firstPause  = 50 * time.Millisecond
	longest     = time.Second
	silentUntil = 30 * time.Second
)

// await looks again and again until something is done.
func await(ctx context.Context, tell Notify, look func() (done bool, now string, err error)) error {
	said, heard := "", time.Now()
	backoff := retry.Backoff{Min: firstPause, Max: longest}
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
		case !quiet || time.Since(heard) > silentUntil:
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
