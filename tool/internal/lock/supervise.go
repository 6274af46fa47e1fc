package lock

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/tool/internal/nodes"

	"github.com/quorate/quorate/internal/retry"
)

// This file ensures that the program of "quorate lock" stops before its lease can expire and pass
// to another holder. Each successful renewal extends the deadline. If renewals fail, the program
// gets SIGTERM one grace period before the deadline, and SIGKILL at the deadline. A helper process,
// the watchdog, enforces the same deadline in case this process is suspended.

// killTimeout is how long processes may take to disappear after SIGKILL.
const killTimeout = 5 * time.Second

// A program is a process and its children.
type program interface {
	// start starts it with additional environment variables, unless ctx has ended.
	start(ctx context.Context, deadline time.Time, env ...string) error
	// extend postpones the time at which it is killed if this process cannot act.
	extend(deadline time.Time)
	// spareDaemons makes the other methods ignore processes that have left the caller's session,
	// unless a signal has asked the run to end.
	spareDaemons()
	// askToExit sends SIGTERM to all processes.
	askToExit()
	// kill sends SIGKILL to all processes, and reports whether they are gone within killTimeout.
	kill() bool
	// remaining describes the processes that still exist.
	remaining() []string
	// exited delivers the result of the main process.
	exited() <-chan error
	// gone is closed when the children have exited too.
	gone() <-chan struct{}
}

// A renewal is the result of one attempt to renew the lease.
type renewal struct {
	deadline time.Time
	err      error
}

// supervise renews the lease until the program must be stopped, or until it has exited and its
// children have had the grace period to follow. It returns the time by which all processes must
// have been killed, and the result of the run.
func supervise(ctx context.Context, l *lease, p program, deadline time.Time) (time.Time, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	renewals := make(chan renewal)
	// Ends with ctx. Waiting for it could delay the signals, so nothing does.
	go keepRenewing(ctx, l, deadline, renewals)
	cause := errNoReply
	var result error
	var gone <-chan struct{}
	var graceOver <-chan time.Time
	// The deadline is checked first: if this process was suspended, the watchdog may have acted.
	for finished := false; time.Until(deadline) > l.Grace; {
		if finished {
			return deadline, result
		}
		select {
		case <-time.After(time.Until(deadline) - l.Grace):
		case result = <-p.exited():
			if status, own := result.(programStatus); result == nil || own && !status.signaled() {
				p.spareDaemons()
			}
			gone, graceOver = p.gone(), time.After(l.Grace)
		case <-gone:
			finished = true
		case <-graceOver:
			finished = true
		case r := <-renewals:
			switch {
			case nodes.HasCode(r.err, "LEASELOST"): // The next holder may be running already.
				return time.Now(), failure{fmt.Errorf("the lease %q has ended, so the program was killed", l.Key), statusLost}
			case r.err != nil:
				cause = r.err
			case time.Until(deadline) > 0:
				deadline, cause = r.deadline, errNoReply
				p.extend(deadline)
			}
		}
	}
	return deadline, failure{fmt.Errorf("the lease %q was not renewed in time, so the program was stopped: %w", l.Key, cause), statusLost}
}

var errNoReply = errors.New("the server did not reply, or this process was suspended")

// keepRenewing renews the lease a third of its TTL after the last successful renewal was sent. It
// retries after every error, because nothing is gained by giving up before the deadline.
func keepRenewing(ctx context.Context, l *lease, deadline time.Time, results chan<- renewal) {
	for retry.Sleep(ctx, max(l.retryDelay(), time.Until(deadline)-l.validity()+l.TTL/3)) {
		next, err := l.renew(ctx)
		if err == nil {
			deadline = next
		}
		select {
		case results <- renewal{next, err}:
		case <-ctx.Done():
		}
	}
}

// terminate ends the program's remaining processes, and reports whether they are gone.
func terminate(p program, grace time.Duration) bool {
	select {
	case <-p.gone():
		return true
	default:
	}
	if grace > 0 {
		graceOver := time.After(grace)
		p.askToExit()
		select {
		case <-p.gone():
			return true
		case <-graceOver:
		}
	}
	return p.kill()
}
