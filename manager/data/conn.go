package data

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"strconv"

	"github.com/tidwall/redcon"
)

// go-redis, which the manager uses elsewhere, reads every reply whole. Here, a user can ask for
// gigabytes, so this reader keeps only what fits into the budget of the request.

// Limits on the replies of one request.
const (
	maxString   = 64 << 10
	maxDepth    = 32
	replyBudget = 12 << 20 // bytes
	itemCost    = 96       // bytes charged for each reply besides its text
)

var (
	errTooLarge = errors.New("the reply is too large")
	errProtocol = errors.New("the server sent an invalid reply")
)

// conn is a connection to a server. It cannot be used after an error. Not safe for concurrent use.
type conn struct {
	net.Conn
	in     *bufio.Reader
	budget *int // the bytes that replies may still take, shared by the connections of a request
}

// newConn wraps a connection, and closes it when ctx ends.
func newConn(ctx context.Context, c net.Conn, budget *int) *conn {
	context.AfterFunc(ctx, func() { _ = c.Close() }) // nothing is waiting to be written
	return &conn{Conn: c, in: bufio.NewReaderSize(c, maxString), budget: budget}
}

// do sends one command and reads its reply.
func (c *conn) do(args ...string) (reply, error) {
	if err := c.send(args); err != nil {
		return reply{}, err
	}
	return c.read(0)
}

func (c *conn) send(commands ...[]string) error {
	var out []byte
	for _, args := range commands {
		out = redcon.AppendArray(out, len(args))
		for _, arg := range args {
			out = redcon.AppendBulkString(out, arg)
		}
	}
	_, err := c.Write(out)
	return err
}

// read reads a reply that is nested in depth arrays. With errTooLarge, it returns the beginning.
func (c *conn) read(depth int) (reply, error) {
	line, err := c.in.ReadSlice('\n')
	if err != nil {
		return reply{}, err
	}
	if len(line) < 3 {
		return reply{}, errProtocol
	}
	*c.budget -= itemCost + len(line)
	mark, text := line[0], string(line[1:len(line)-2])
	switch mark {
	case '+':
		return reply{kind: typeStatus, text: text}, nil
	case '-':
		return reply{kind: typeError, text: text}, nil
	case ':':
		return reply{kind: typeInteger, text: text}, nil
	}
	switch n, err := strconv.ParseInt(text, 10, 48); {
	case err != nil || mark != '$' && mark != '*':
		return reply{}, errProtocol
	case n < 0:
		return reply{kind: typeNil}, nil
	case mark == '$':
		return c.readString(n, depth)
	default:
		return c.readArray(n, depth)
	}
}

func (c *conn) readString(n int64, depth int) (reply, error) {
	limit := int64(maxString)
	if depth == 0 { // such as CLIENT LIST, which is long
		limit = max(limit, int64(*c.budget/3))
	}
	kept := make([]byte, min(n, limit))
	*c.budget -= len(kept)
	if _, err := io.ReadFull(c.in, kept); err != nil {
		return reply{}, err
	}
	r := reply{kind: typeString, text: string(kept), omitted: n - int64(len(kept))}
	_, err := io.CopyN(io.Discard, c.in, r.omitted+2)
	return r, err
}

func (c *conn) readArray(n int64, depth int) (reply, error) {
	r := reply{kind: typeArray, omitted: n}
	for r.omitted > 0 {
		if *c.budget <= 0 || depth >= maxDepth {
			return r, errTooLarge
		}
		item, err := c.read(depth + 1)
		r.items, r.omitted = append(r.items, item), r.omitted-1
		if err != nil {
			return r, err
		}
	}
	return r, nil
}
