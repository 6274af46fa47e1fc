package conversation

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

// replyTimeout bounds every wait for something that must happen. It exceeds the five seconds after
// which Quorate replies -TRYAGAIN. It must stay below the ten seconds after which a blocked command
// checks its keys again on a timer, or a lost wake-up would go unnoticed.
const replyTimeout = 8 * time.Second

// conn is a connection that separates pushes from replies. Not safe for concurrent use.
type conn struct {
	*wire.Conn
	id         string // the reply of CLIENT ID
	subscriber bool   // whether an array can be a push, as in RESP2
	pushes     []push // received, and not yet compared
}

// dial connects to addr and negotiates the protocol.
func dial(ctx context.Context, addr string, resp3 bool) (*conn, error) {
	w, err := wire.Dial(ctx, addr, replyTimeout)
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: w}
	setup := []command{{"CLIENT", "ID"}}
	if resp3 {
		setup = append(setup, command{"HELLO", "3"})
	}
	replies, err := c.must(setup...)
	if err != nil {
		c.Close()
		return nil, err
	}
	c.id = string(replies[0].Str)
	return c, nil
}

// send writes the commands as one pipeline.
func (c *conn) send(commands ...command) error {
	for _, cmd := range commands {
		c.Send(cmd...)
	}
	return c.Flush()
}

// reply reads the next reply, and collects the pushes that precede it.
func (c *conn) reply() (wire.Reply, error) {
	for {
		r, err := c.Receive()
		if err != nil {
			return r, err
		}
		pushes, ok := parsePush(r, c.subscriber)
		if !ok {
			return r, nil
		}
		c.pushes = append(c.pushes, pushes...)
	}
}

// exchange sends a pipeline and reads its replies. It also returns the length that c.pushes had
// when the first reply arrived. The sleep pseudo-command has an empty reply.
func (c *conn) exchange(commands ...command) (replies []wire.Reply, pushed int, err error) {
	for len(commands) > 0 {
		if commands[0][0] == sleep {
			d, err := time.ParseDuration(commands[0][1])
			if err != nil {
				return nil, 0, err
			}
			time.Sleep(d)
			replies, commands = append(replies, wire.Reply{}), commands[1:]
			continue
		}
		n := slices.IndexFunc(commands, func(c command) bool { return c[0] == sleep })
		if n < 0 {
			n = len(commands)
		}
		if err := c.send(commands[:n]...); err != nil {
			return nil, 0, err
		}
		for _, cmd := range commands[:n] {
			r, err := c.reply()
			if err != nil {
				return nil, 0, fmt.Errorf("no reply to %s: %w", cmd[0], err)
			}
			if replies = append(replies, r); len(replies) == 1 {
				pushed = len(c.pushes)
			}
		}
		commands = commands[n:]
	}
	return replies, pushed, nil
}

// must is like exchange, but treats an error reply as an error.
func (c *conn) must(commands ...command) ([]wire.Reply, error) {
	replies, _, err := c.exchange(commands...)
	for i, r := range replies {
		for _, part := range append([]wire.Reply{r}, r.Elems...) {
			if part.IsError() {
				return nil, fmt.Errorf("%s replied -%s", commands[i][0], part.Str)
			}
		}
	}
	return replies, err
}

// do runs one command that must succeed.
func (c *conn) do(args ...string) (wire.Reply, error) {
	replies, err := c.must(args)
	if err != nil {
		return wire.Reply{}, err
	}
	return replies[0], nil
}

// barrier sends PING on all connections before it reads any reply, to give a late push as little
// time as possible.
func barrier(conns ...*conn) error {
	for _, c := range conns {
		if err := c.send(command{"PING"}); err != nil {
			return err
		}
	}
	for _, c := range conns {
		if _, err := c.reply(); err != nil {
			return fmt.Errorf("no reply to PING: %w", err)
		}
	}
	return nil
}

// waitFor calls done until it returns true or an error, or until the timeout has passed.
func waitFor(timeout time.Duration, done func() (bool, error)) (ok bool, err error) {
	poll.Holds(context.Background(), timeout, func() bool {
		ok, err = done()
		return ok || err != nil
	})
	return ok, err
}

// render returns a reply as text that keeps its RESP types. Errors are reduced to their codes
// unless fullErrors is set, because Quorate is documented to use the error texts of Redis 7.0.
func render(r wire.Reply, fullErrors bool) string {
	switch {
	case r.Kind == 0:
		return ""
	case r.Null:
		return string(r.Kind) + "null"
	case r.IsError() && !fullErrors:
		code, _, _ := strings.Cut(string(r.Str), " ")
		return "-" + code
	case r.IsAggregate():
		parts := make([]string, len(r.Elems))
		for i, e := range r.Elems {
			parts[i] = render(e, fullErrors)
		}
		return string(r.Kind) + "[" + strings.Join(parts, " ") + "]"
	}
	return string(r.Kind) + string(r.Str)
}
