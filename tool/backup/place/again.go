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

// firstRetries is how long the first request is retried if the server replies with a temporary error.
// It is short because a proxy sends the same replies for a host that does not exist.
const firstRetries = 4 * time.Second

// again does something until it succeeds, fails for good, or has failed for too long. A place that has never answered isn't waited for: most
// likely its name is wrong. Errors are those of files, so that nobody takes them for those of another connection.
func (p *Place) again(ctx context.Context, op, name string, do func() error) error {
	var since, told time.Time
	backoff := retry.Backoff{Min: 100 * time.Millisecond, Max: 5 * time.Second}
	for {
		wait := backoff.Next()
		err := do()
		if err == nil || errors.Is(err, fs.ErrNotExist) {
			p.met.Store(true)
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
		reachable := p.met.Load() || errors.As(err, new(temporaryReply)) && time.Since(since)+wait < firstRetries
		if ctx.Err() != nil || p.local || !passing(err) || !reachable || time.Since(since)+wait > p.o.Patience {
			return p.fault(op, name, err)
		}
		if time.Since(told) > 30*time.Second {
			p.o.Say("%v: trying again", p.fault(op, name, err))
			told = time.Now()
		}
		retry.Sleep(ctx, wait)
	}
}

// fault returns an error about a file.
func (p *Place) fault(op, name string, err error) error {
	var file *fs.PathError
	if p.local && errors.As(err, &file) {
		return err // it has the path
	}
	return &fs.PathError{Op: op, Path: p.Path(name), Err: bare(err)}
}

// bare returns an error without the URL that the HTTP library puts in front of it.
func bare(err error) error {
	var u *url.Error
	if errors.As(err, &u) {
		return u.Err
	}
	return err
}

// busy is an error that may soon be over, though the connection is in order.
type busy struct{ error }

func (b busy) Unwrap() error { return b.error }

// temporaryReply is a reply in which a server asks the client to try again.
type temporaryReply struct{ error }

func (t temporaryReply) Unwrap() error { return t.error }

// retryLater marks the error for such a reply.
func retryLater(err error) error { return busy{temporaryReply{err}} }

// denied is an error of who isn't let in or may not do something: an fs.ErrPermission.
type denied struct{ error }

func (d denied) Unwrap() error { return d.error }

// Is is for errors.Is.
func (d denied) Is(target error) bool { return target == fs.ErrPermission }

// passing reports whether an error may soon be over.
func passing(err error) bool {
	if errors.As(err, new(*tls.CertificateVerificationError)) || errors.Is(err, syscall.ENOSPC) {
		return false
	}
	if errors.As(err, new(busy)) {
		return true
	}
	err = bare(err)
	var network net.Error
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) || errors.As(err, &network)
}
