package data

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/respclient"
	"github.com/quorate/quorate/manager/state"
)

// This file is the Redis client behind the web console's Data tab. It connects to a database's
// members (its server processes) with the caller's credentials, so that the database enforces the
// caller's ACL. In cluster mode, it follows MOVED and ASK to the member that serves a key.

const (
	dialTimeout  = 2 * time.Second
	loginTimeout = 5 * time.Second
	maxRedirects = 8
)

// client holds the connections of one request to one database. They close when ctx ends. Not safe
// for concurrent use.
type client struct {
	ctx      context.Context
	state    *state.State
	database *state.Database
	login    credentials
	tls      *tls.Config
	number   int // the argument of SELECT
	budget   int // how many more bytes of replies the request may keep
	readable func() keyFilter

	conns   map[int]*conn // by machine
	current *conn         // where the next command goes first
}

// connect makes the first member that responds the current one. A rejected login ends the search.
func (c *client) connect(members []*state.Member) error {
	err := errors.New("none of its machines is responding")
	for _, member := range members {
		if c.current, err = c.connTo(member); err == nil {
			return nil
		}
		if _, rejected := errors.AsType[*state.Problem](err); rejected {
			break
		}
	}
	return err
}

// connTo returns a connection to a member on which the caller is logged in.
func (c *client) connTo(member *state.Member) (*conn, error) {
	if open := c.conns[member.Machine]; open != nil {
		return open, nil
	}
	socket, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(c.ctx, "tcp", c.state.HostOf(c.database, member))
	if err != nil {
		return nil, err
	}
	if c.tls != nil {
		socket = tls.Client(socket, c.tls)
	}
	open := newConn(c.ctx, socket, &c.budget)
	if err := errors.Join(socket.SetDeadline(time.Now().Add(loginTimeout)), c.logIn(open), socket.SetDeadline(time.Time{})); err != nil {
		return nil, err
	}
	c.conns[member.Machine] = open
	return open, nil
}

// logIn authenticates before anything else is sent: after a failed AUTH, a pipelined command would
// run as the default user. HELLO names the connection without needing any permission.
func (c *client) logIn(open *conn) error {
	switch r, err := open.do("HELLO", "2", "AUTH", c.login.User, c.login.Password, "SETNAME", "quorate-console"); {
	case err != nil && c.login.Certificate != "" && strings.Contains(err.Error(), "remote error: tls"):
		return state.Invalid("db_login_failed", "the database %s rejected the client certificate (%v)", c.database.Wanted.Name, err)
	case err != nil:
		return err
	case r.fails("WRONGPASS"):
		return state.Invalid("db_login_failed", "the database %s rejected the user name or password, or the user is disabled", c.database.Wanted.Name)
	case r.kind != typeArray:
		return errors.New(r.text)
	case c.number == 0:
		return nil
	}
	r, err := open.do("SELECT", strconv.Itoa(c.number))
	if r.kind == typeError {
		return refusal("SELECT", r)
	}
	return err
}

// refusal turns an error reply into the error of the request. Such errors are written to the audit
// log, so it is only for commands that contain no values.
func refusal(command string, r reply) error {
	if r.fails("TRYAGAIN The leader") || r.fails("LOADING The node") || r.fails("CLUSTERDOWN") {
		return &state.Problem{Code: "db_unavailable", Text: "the database is unavailable because a shard has no primary: restart any machines that are down, and try again", Busy: true}
	}
	return state.Invalid("db_command_failed", "%s failed: %s", command, escape(r.text))
}

// redirect returns the member to which a MOVED or ASK error points, or nil.
func (c *client) redirect(r reply) *state.Member {
	if !c.database.Wanted.Cluster || !r.fails("MOVED ") && !r.fails("ASK ") {
		return nil
	}
	unbracketed := strings.NewReplacer("[", "", "]", "")
	address := unbracketed.Replace(r.text[strings.LastIndexByte(r.text, ' ')+1:])
	// A script can return any error, so the credentials go only to the database's own members.
	for _, member := range c.database.Members {
		if unbracketed.Replace(c.state.HostOf(c.database, member)) == address {
			return member
		}
	}
	return nil
}

// routed runs an exchange on the current connection, and repeats it wherever it is redirected.
func (c *client) routed(exchange func(*conn) (reply, error)) (reply, error) {
	for redirects := 0; ; redirects++ {
		r, err := exchange(c.current)
		member := c.redirect(r)
		if err != nil || member == nil || redirects == maxRedirects {
			return r, err
		}
		next, err := c.connTo(member)
		if err == nil && r.fails("ASK ") {
			_, err = next.do("ASKING")
		}
		if err != nil {
			return reply{}, fmt.Errorf("follow a redirect: %w", err)
		}
		c.current = next
	}
}

// do runs one command.
func (c *client) do(args ...string) (reply, error) {
	return c.routed(func(open *conn) (reply, error) { return open.do(args...) })
}

// readAll pipelines commands that only read, and repeats those that were redirected.
func (c *client) readAll(commands [][]string) ([]reply, error) {
	if err := c.current.send(commands...); err != nil {
		return nil, err
	}
	replies := make([]reply, len(commands))
	var err error
	for i := 0; i < len(replies) && err == nil; i++ {
		if c.budget <= 0 {
			return nil, respclient.ErrTooLarge
		}
		replies[i], err = received(c.current.ReadElement())
	}
	for i := 0; i < len(replies) && err == nil; i++ {
		if c.redirect(replies[i]) != nil {
			replies[i], err = c.do(commands[i]...)
		}
	}
	return replies, err
}
