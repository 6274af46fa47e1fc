package lock

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/respclient"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/tool/internal/nodes"
)

// This file acquires, renews and releases the lease of "quorate lock". A lease is a key with one
// holder, and expires unless it is renewed within its TTL. Each grant has a fencing token, which
// renewals and the release must present. The deadline is the time by which the user's program must
// have stopped. Requests are retried because a failover can reject them or lose their replies.

// cleanupTimeout is how long the exit may be delayed to release the lease.
const cleanupTimeout = 5 * time.Second

// A lease is this process's claim to a key.
type lease struct {
	Options
	server server
	holder string // Unique, so that a grant can be recognized after its reply was lost.
	token  string // Empty until the lease is granted.

	cannotResume bool // The server has refused the option RESUME.
}

func newLease(s server, o Options) *lease {
	host, _ := os.Hostname() // The random part alone makes the name unique.
	return &lease{Options: o, server: s, holder: fmt.Sprintf("%s:%d:%s", host, os.Getpid(), rand.Text())}
}

// validity is how long the program may run after a successful renewal was sent.
func (l *lease) validity() time.Duration { return l.TTL - l.TTL/10 }

// requestTimeout is short enough to try several nodes before the deadline.
func (l *lease) requestTimeout() time.Duration {
	return min(max(l.TTL/10, 500*time.Millisecond), 5*time.Second, l.Access.Timeout)
}

func (l *lease) retryDelay() time.Duration { return min(l.TTL/50, 200*time.Millisecond) }

// send sends a subcommand of LEASE that does not block.
func (l *lease) send(ctx context.Context, verb string, args ...string) (respclient.Reply, error) {
	return l.server.do(ctx, l.requestTimeout(), append([]string{"LEASE", verb, l.Key}, args...)...)
}

// acquire obtains the lease and returns the program's first deadline.
func (l *lease) acquire(ctx context.Context) (time.Time, error) {
	began := time.Now()
	for lastReply := began; ; {
		holder, err := l.tryAcquire(ctx)
		left := l.Wait - time.Since(began)
		timedOut := l.Wait > 0 && left <= 0
		if err == nil && l.token == "" {
			if l.NoWait || timedOut {
				return time.Time{}, l.takenError(holder)
			}
			err = l.wait(ctx, max(left, 0))
			lastReply = time.Now()
		}
		if l.token != "" {
			// The time of the grant is unknown, so only a renewal yields a deadline.
			var deadline time.Time
			switch deadline, err = l.renew(ctx); {
			case nodes.HasCode(err, "LEASELOST"):
				l.token = ""
			case err == nil && time.Until(deadline) > l.Grace:
				return deadline, nil
			case err == nil:
				err = errors.New("the server replies too slowly: raise --ttl")
			}
		}
		if refusesWrites(err) && !l.NoWait {
			lastReply = time.Now()
		}
		if err != nil && ctx.Err() == nil && (!retryable(err) || timedOut || time.Since(lastReply) > l.Access.Timeout) {
			return time.Time{}, fmt.Errorf("cannot acquire the lease %q: %w", l.Key, err)
		}
		if !retry.Sleep(ctx, l.retryDelay()) {
			return time.Time{}, context.Cause(ctx)
		}
	}
}

func (l *lease) takenError(holder string) error {
	if holder == "" {
		return failure{fmt.Errorf("the key %q is taken: it is not a lease, or was released only just now", l.Key), statusTaken}
	}
	return failure{fmt.Errorf("the lease %q is held by %q", l.Key, holder), statusTaken}
}

// tryAcquire sets l.token if the key is free, or if an earlier attempt with an unknown outcome has
// succeeded. It returns the current holder, if there is one.
func (l *lease) tryAcquire(ctx context.Context) (holder string, err error) {
	if l.token != "" {
		return l.holder, nil
	}
	r, err := l.send(ctx, "ACQUIRE", l.holder, milliseconds(l.TTL))
	if err != nil {
		return "", err
	}
	if r.Kind == respclient.Integer {
		l.token = string(r.Text)
		return l.holder, nil
	}
	holder, token, err := l.info(ctx)
	if holder == l.holder {
		l.token = token
	}
	return holder, err
}

// info returns the key's holder and token, which are empty if it is not a lease.
func (l *lease) info(ctx context.Context) (holder, token string, err error) {
	r, err := l.send(ctx, "INFO")
	if err != nil {
		return "", "", err
	}
	return string(r.Field("holder").Text), string(r.Field("token").Text), nil
}

// renew sends one renewal, and returns the deadline that applies if it succeeded.
func (l *lease) renew(ctx context.Context) (time.Time, error) {
	sent := time.Now()
	_, err := l.send(ctx, "RENEW", l.token)
	return sent.Add(l.validity()), err
}

// release ends the lease, and reports whether it is known to have ended earlier. Retries are safe,
// because an old token releases nothing.
func (l *lease) release(ctx context.Context) (ended bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, min(cleanupTimeout, l.TTL))
	defer cancel()
	for uncertain := false; ; {
		r, err := l.send(ctx, "RELEASE", l.token)
		if err == nil || !retryable(err) || !retry.Sleep(ctx, l.retryDelay()) {
			return err == nil && !uncertain && string(r.Text) == "0", err
		}
		uncertain = uncertain || !refusesWrites(err) && !nodes.HasCode(err, "MOVED", "ASK")
	}
}

// abandon releases a lease that may have been granted although the program will not run.
func (l *lease) abandon(ctx context.Context) {
	if holder, token, _ := l.info(ctx); holder == l.holder {
		l.token = token
	}
	if l.token != "" {
		_, _ = l.release(ctx) // Otherwise it expires.
	}
}

// milliseconds formats d for a command, rounding up.
func milliseconds(d time.Duration) string {
	return strconv.FormatInt((d + time.Millisecond - 1).Milliseconds(), 10)
}
