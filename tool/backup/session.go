package backup

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorate/quorate/internal/respclient"
)

// A Session is an authenticated connection for tools that send several commands, or blocking ones.
// It is not safe for concurrent use.
type Session struct{ conn *conn }

// Open connects to addr and selects a database. The session outlives ctx.
func (a Access) Open(ctx context.Context, addr string, db int) (*Session, error) {
	c, err := a.dial(ctx, addr)
	if err != nil {
		return nil, sessionError(ctx, addr, err)
	}
	if err := c.enter(db); err != nil {
		c.close()
		return nil, sessionError(ctx, addr, err)
	}
	c.stop()
	c.client.SetIdleTimeouts(0, 0)
	return &Session{c}, nil
}

// Do sends a command and waits for the reply until ctx ends. An error reply is a Refusal. After any
// other error, the session must be closed.
func (s *Session) Do(ctx context.Context, args ...string) (respclient.Reply, error) {
	stop := context.AfterFunc(ctx, s.Close)
	r, err := s.conn.do(args...)
	if !stop() {
		err = ctx.Err()
	}
	return r, sessionError(ctx, s.conn.addr, err)
}

// Close closes the connection.
func (s *Session) Close() { s.conn.close() }

// sessionError converts an error reply to a Refusal, and explains errors that ctx has caused.
func sessionError(ctx context.Context, addr string, err error) error {
	if refused, ok := errors.AsType[refusal](err); ok {
		return &Refusal{Addr: addr, Text: refused.text}
	}
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("no reply from %s: %w", addr, ctx.Err())
	}
	return err
}
