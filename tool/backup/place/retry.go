package place

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"io/fs"
	"net"
	"net/url"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/retry"
)

// This file is the retry policy of all remote backup locations, which lets a long backup or restore
// survive a broken connection, throttling or a short outage of the storage service. Each backend
// marks its protocol's errors with the types below.

// firstRetries is how long the first request is retried if the server replies with a temporary error.
// It is short because a proxy sends the same replies for a host that does not exist.
const firstRetries = 4 * time.Second

// withRetries calls do until it succeeds, fails permanently, or has failed for Options.Patience.
// Local operations are not retried. Neither is a location that has never replied, because its
// address is probably wrong. The error wraps an *fs.PathError, so that callers can tell it from a
// failure of their connection to the database.
func (p *Place) withRetries(ctx context.Context, op, name string, do func() error) error {
	var since, told time.Time
	backoff := retry.Backoff{Min: 100 * time.Millisecond, Max: 5 * time.Second}
	for {
		wait := backoff.Next()
		err := do()
		if err == nil || errors.Is(err, fs.ErrNotExist) {
			p.reached.Store(true)
		}
		if err == nil {
			return nil
		}
		if ctx.Err() != nil && !errors.Is(err, ctx.Err()) {
			err = errors.Join(ctx.Err(), err)
		}
		if since.IsZero() {
			since = time.Now()
		}
		reachable := p.reached.Load() || errors.As(err, new(temporaryReply)) && time.Since(since)+wait < firstRetries
		if ctx.Err() != nil || p.local || !isTemporary(err) || !reachable || time.Since(since)+wait > p.o.Patience {
			return p.pathError(op, name, err)
		}
		if time.Since(told) > 30*time.Second {
			p.o.Say("%v: trying again", p.pathError(op, name, err))
			told = time.Now()
		}
		retry.Sleep(ctx, wait)
	}
}

// pathError adds the operation and the file's path to err.
func (p *Place) pathError(op, name string, err error) error {
	var file *fs.PathError
	if p.local && errors.As(err, &file) {
		return err // It already includes the path.
	}
	return &fs.PathError{Op: op, Path: p.Path(name), Err: withoutURL(err)}
}

// withoutURL removes the URL, which may contain secrets, from an error of net/http.
func withoutURL(err error) error {
	if u, ok := errors.AsType[*url.Error](err); ok {
		return u.Err
	}
	return err
}

// temporaryError marks an error as worth retrying.
type temporaryError struct{ error }

func (b temporaryError) Unwrap() error { return b.error }

// temporaryReply is a reply in which a server asks the client to try again.
type temporaryReply struct{ error }

func (t temporaryReply) Unwrap() error { return t.error }

// retryLater marks the error for such a reply.
func retryLater(err error) error { return temporaryError{temporaryReply{err}} }

// permissionError is a failed login or a denied request. It matches fs.ErrPermission.
type permissionError struct{ error }

func (d permissionError) Unwrap() error { return d.error }

// Is is for errors.Is.
func (d permissionError) Is(target error) bool { return target == fs.ErrPermission }

// isTemporary reports whether a retry may succeed.
func isTemporary(err error) bool {
	if errors.As(err, new(*tls.CertificateVerificationError)) || errors.Is(err, syscall.ENOSPC) {
		return false
	}
	if errors.As(err, new(temporaryError)) {
		return true
	}
	err = withoutURL(err)
	var network net.Error
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) || errors.As(err, &network)
}
