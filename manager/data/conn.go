package data

import (
	"context"
	"errors"
	"net"

	"github.com/quorate/quorate/internal/respclient"
)

// This file is the Redis client through which the web console browses a database's keys and runs a
// user's commands.
//
// go-redis, which the manager uses elsewhere, reads every reply whole. Here, a user can ask for
// gigabytes, so a connection keeps only what fits into the budget of the request.

// Limits on the replies of one request.
const (
	maxString   = 64 << 10
	maxDepth    = 32
	replyBudget = 12 << 20  // bytes
	maxLength   = 1<<47 - 1 // bytes or items that a header may announce
)

var errProtocol = errors.New("the server sent an invalid reply")

// conn is a connection to a server. It cannot be used after an error. Not safe for concurrent use.
type conn struct{ *respclient.Conn }

// newConn wraps a connection, and closes it when ctx ends.
func newConn(ctx context.Context, c net.Conn, budget *int) *conn {
	context.AfterFunc(ctx, func() { _ = c.Close() }) // nothing is waiting to be written
	return &conn{respclient.New(c, replyLimits(budget))}
}

// replyLimits returns the limits of a connection. The connections of a request share one budget.
func replyLimits(budget *int) respclient.Limits {
	return respclient.Limits{Buffer: maxString, Length: maxLength, Depth: maxDepth, Budget: budget}
}

// do sends one command and reads its reply.
func (c *conn) do(args ...string) (reply, error) { return received(c.Do(args...)) }

func (c *conn) send(commands ...[]string) error {
	var out []byte
	for _, args := range commands {
		out = respclient.AppendCommand(out, args...)
	}
	_, err := c.Write(out)
	return err
}

// received converts the result of a read to the form of the API. With respclient.ErrTooLarge, it
// returns the beginning of the reply.
func received(r respclient.Reply, err error) (reply, error) {
	if _, invalid := errors.AsType[*respclient.ProtocolError](err); invalid {
		err = errProtocol // The line may contain a value, and errors go to the audit log.
	}
	return newReply(r), err
}
