package lock

import (
	"context"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/respclient"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/tool/internal/nodes"
)

// This file makes "quorate lock" wait in the server's queue for a lease, an expiring lock that
// another client holds. A lease that is granted to a dead waiter blocks everyone for a whole TTL.
// The waiter therefore sends short waits, and keeps its position with the option RESUME. If the
// server does not support that option, it sends one long wait.

// A waitResult is the outcome of one blocking LEASE ACQUIRE.
type waitResult struct {
	token string // Empty unless the lease was granted.
	err   error
}

// wait queues for the lease, and sets l.token if it is granted. A limit of zero means none.
// Meanwhile, another connection checks that the node still responds, and that no delayed earlier
// attempt has been granted the lease.
func (l *lease) wait(ctx context.Context, limit time.Duration) error {
	var probe sync.WaitGroup
	defer probe.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	probe.Go(func() {
		defer cancel()
		for retry.Sleep(ctx, l.requestTimeout()) {
			if holder, _, err := l.info(ctx); err != nil || holder == l.holder {
				return
			}
		}
	})
	var r waitResult
	if l.cannotResume {
		r = l.sendWait(ctx, limit)
	} else if r = l.keepWaiting(ctx, limit); lacksResume(r.err) {
		l.cannotResume = true
		return nil
	}
	l.token = r.token
	return r.err
}

// keepWaiting sends overlapping waits, each of which takes over the previous one's position in the
// queue. It returns when the lease is granted, or when all of them have ended.
//
// A wait lasts half a TTL, and a holder has at least two thirds of its TTL left. If both fail
// together, the waiter therefore leaves the queue before the lease expires.
func (l *lease) keepWaiting(ctx context.Context, limit time.Duration) waitResult {
	var requests sync.WaitGroup
	defer requests.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	began, results := time.Now(), make(chan waitResult)
	next, pending := time.After(0), 0
	for {
		select {
		case <-next:
			span := l.TTL / 2
			next = time.After(span / 3)
			if left := limit - time.Since(began); limit > 0 && left <= span {
				span, next = max(left, time.Millisecond), nil
			}
			pending++
			requests.Go(func() {
				select {
				case results <- l.sendWait(ctx, span, "RESUME"):
				case <-ctx.Done():
				}
			})
		case r := <-results:
			if pending--; r.token != "" || pending == 0 {
				return r
			}
		case <-ctx.Done():
			return waitResult{err: ctx.Err()}
		}
	}
}

// sendWait sends one blocking LEASE ACQUIRE. A limit of zero means none.
func (l *lease) sendWait(ctx context.Context, limit time.Duration, options ...string) waitResult {
	var timeout time.Duration
	if limit > 0 {
		timeout = limit + l.requestTimeout()
	}
	args := []string{"LEASE", "ACQUIRE", l.Key, l.holder, milliseconds(l.TTL)}
	args = append(append(args, "WAIT", milliseconds(limit)), options...)
	r, err := l.server.do(ctx, timeout, args...)
	if err == nil && r.Kind == respclient.Integer {
		return waitResult{token: string(r.Text)}
	}
	return waitResult{err: err}
}

// lacksResume reports whether err is the reply to RESUME below feature level 8. Its text depends on
// the release. If ERR has another cause, the wait without RESUME reports it.
func lacksResume(err error) bool { return nodes.HasCode(err, "ERR") && !retryable(err) }
