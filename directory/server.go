package directory

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"sync"
	"time"
)

// This file implements failover between LDAP servers, which are tried in the configured order. A
// server that answers no request of a login is skipped with exponential backoff, so that later
// logins do not each wait for the timeout. After the backoff, one login probes the server while the
// others still skip it.
//
// A server that has answered part of a login is not skipped. Otherwise one user with a slow query
// could make all other logins fail. If the user's own bind is the first request and is slow, an
// anonymous bind shows whether the server answers (attempt.checkServer).

const (
	minBackoff = time.Second
	maxBackoff = 30 * time.Second
)

// server tracks the availability of one LDAP server.
type server struct {
	url *url.URL

	mu      sync.Mutex
	failed  error         // The last failure, or nil if the server responds.
	backoff time.Duration // How long the server is skipped after that failure.
	since   time.Time
	until   time.Time
}

// admit returns nil if a login may try the server now, and otherwise the server's last failure.
func (s *server) admit(now time.Time, timeout time.Duration) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed == nil {
		return nil
	}
	if now.Before(s.until) {
		return s.failed
	}
	s.until = now.Add(timeout) // This login is the probe. Others skip the server meanwhile.
	return nil
}

// recordResult updates the backoff after an attempt. A nil err means that the server has responded.
func (s *server) recordResult(began time.Time, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	switch {
	case err == nil:
		s.failed = nil
		return
	case s.failed == nil:
		s.backoff = minBackoff
	case began.Before(s.since): // Concurrent attempts count as one failure.
		return
	default:
		s.backoff = min(2*s.backoff, maxBackoff)
	}
	s.failed, s.since, s.until = err, now, now.Add(s.backoff)
}

// queryServers tries the servers in order until one gives a final result. why is the reason for
// ErrWrong. With test, it ignores the backoff, and an empty password skips the password check.
func (d *Directory) queryServers(ctx context.Context, name, password string, test bool, onStep func(Step, string)) (groups []string, why string, err error) {
	var failed []error
	for _, s := range d.servers {
		began := time.Now()
		if err := s.admit(began, d.conf.Timeout); err != nil && !test {
			failed = append(failed, err)
			continue
		}
		limited, cancel := context.WithTimeout(ctx, d.conf.Timeout)
		a := attempt{conf: &d.conf, server: s, name: name, password: password, skipPassword: test && password == "", onStep: onStep}
		if len(failed) > 0 {
			a.earlierFailures = "; before it: " + errors.Join(failed...).Error()
		}
		groups, err = a.run(limited)
		cancel()
		var f *Failure
		if !errors.As(err, &f) || !f.tryNext {
			s.recordResult(began, nil)
			return groups, a.rejection, err
		}
		if ctx.Err() != nil { // A canceled login does not count against the server.
			s.release()
			return nil, "", ctx.Err()
		}
		if !f.silent {
			s.recordResult(began, nil)
		} else {
			s.recordResult(began, err)
		}
		failed = append(failed, err)
	}
	if len(failed) == 1 {
		return nil, "", failed[0]
	}
	return nil, "", &unreachable{failed}
}

// release lets another login probe the server after an attempt was canceled.
func (s *server) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed != nil {
		s.until = time.Now()
	}
}

// unreachable holds each server's error after all of them have failed.
type unreachable struct{ all []error }

// Error implements error.
func (u *unreachable) Error() string {
	text := fmt.Sprintf("none of %d servers answers", len(u.all))
	for _, err := range u.all {
		text += "; " + err.Error()
	}
	return text
}

// Unwrap returns the reasons.
func (u *unreachable) Unwrap() []error { return u.all }
