package conversation

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// server is the oracle or a topology of Quorate nodes. It serves one session at a time.
type server struct {
	addrs     []string // the entry node first
	sharded   bool
	migrating bool

	hasOrder bool              // whether it has orderDirective; Valkey and release 0.6.0 do not
	settings map[string]string // the directives that were set; nil before the first session
}

const orderDirective = "quorate-pipeline-order"

// session is the set of a program's connections to one server.
type session struct {
	*server
	ctx     context.Context
	ordered bool             // whether a pipeline keeps its order between different keys
	control []*conn          // one for each node, for commands that are not part of the program
	conns   map[string]*conn // by client name
	opened  []*conn          // everything that close must close
}

// open resets the server and connects the program's clients. The caller must close the session,
// even after an error.
func (s *server) open(ctx context.Context, p *program) (*session, error) {
	se := &session{server: s, ctx: ctx, conns: map[string]*conn{}}
	for node := range s.addrs {
		c, err := se.dial(node, false)
		if err != nil {
			return se, err
		}
		se.control = append(se.control, c)
	}
	if err := se.reset(p); err != nil {
		return se, fmt.Errorf("reset: %w", err)
	}
	for _, c := range p.clients {
		if err := se.connect(c); err != nil {
			return se, fmt.Errorf("client %s: %w", c.name, err)
		}
	}
	return se, nil
}

// dial opens a connection that is closed with the session.
func (s *session) dial(node int, resp3 bool) (*conn, error) {
	c, err := dial(s.ctx, s.addrs[node%len(s.addrs)], resp3)
	if err == nil {
		s.opened = append(s.opened, c)
	}
	return c, err
}

func (s *session) close() {
	for _, c := range s.opened {
		c.Close()
	}
}

// reset removes everything that an earlier program left, and applies the settings of p.
func (s *session) reset(p *program) error {
	for _, c := range s.control {
		if idle, err := waitFor(replyTimeout, func() (bool, error) { return isIdle(c) }); !idle {
			return errors.Join(errors.New("closed clients are still subscribed or blocked"), err)
		}
	}
	if s.settings == nil {
		if err := s.prepare(); err != nil {
			return err
		}
	}
	if _, err := s.control[0].must(command{"FLUSHALL"}, command{"SCRIPT", "FLUSH"}); err != nil {
		return err
	}
	s.ordered = !s.sharded || s.hasOrder && p.strict
	if s.hasOrder {
		order := "key"
		if p.strict {
			order = "strict"
		}
		if err := s.configure(orderDirective, order); err != nil {
			return err
		}
	}
	return s.configure("notify-keyspace-events", p.events)
}

// prepare loads the functions and finds out whether the server has orderDirective.
func (s *session) prepare() error {
	replies, err := s.control[0].must(
		command{"CONFIG", "GET", orderDirective}, command{"FUNCTION", "LOAD", "REPLACE", library()})
	if err == nil {
		s.hasOrder, s.settings = len(replies[0].Elems) > 0, map[string]string{}
	}
	return err
}

// configure sets a directive unless it already has the value. CONFIG SET is slow on Quorate.
func (s *session) configure(directive, value string) error {
	if old, ok := s.settings[directive]; ok && old == value {
		return nil
	}
	delete(s.settings, directive)
	_, err := s.control[0].do("CONFIG", "SET", directive, value)
	if err == nil {
		s.settings[directive] = value
	}
	return err
}

// busyClients matches an INFO reply that counts subscribed or blocked clients.
var busyClients = regexp.MustCompile(`(?m)^(blocked|pubsub)_clients:[1-9]`)

// isIdle reports whether the node has no subscribed or blocked clients.
func isIdle(c *conn) (bool, error) {
	r, err := c.do("INFO", "clients")
	return !busyClients.Match(r.Str), err
}

// connect opens the connection of a client. The target of its redirection must be connected.
func (s *session) connect(cl client) error {
	c, err := s.dial(cl.node, cl.resp3)
	if err != nil {
		return err
	}
	c.subscriber, s.conns[cl.name] = cl.subscriber, c
	if cl.tracking == nil {
		return nil
	}
	track := slices.Concat(command{"CLIENT", "TRACKING"}, cl.tracking)
	if target := s.conns[cl.redirect]; target != nil {
		if _, err := target.do("SUBSCRIBE", invalidationChannel); err != nil {
			return err
		}
		track = append(track, "REDIRECT", target.id)
	}
	_, err = c.do(track...)
	return err
}

// reconnect replaces a tracking client's connection, so that the server tracks no keys for it.
func (s *session) reconnect(cl client) error {
	if _, err := s.conns[cl.name].do("CLIENT", "TRACKING", "OFF"); err != nil {
		return err
	}
	return s.connect(cl)
}

// controlFor returns the control connection to the client's node.
func (s *session) controlFor(cl client) *conn { return s.control[cl.node%len(s.control)] }

// isBlocked reports whether the client is waiting in a blocking command.
func (s *session) isBlocked(cl client) (bool, error) {
	r, err := s.controlFor(cl).do("CLIENT", "LIST", "ID", s.conns[cl.name].id)
	_, flags, _ := strings.Cut(string(r.Str), " flags=")
	flags, _, _ = strings.Cut(flags, " ")
	return strings.Contains(flags, "b"), err
}
