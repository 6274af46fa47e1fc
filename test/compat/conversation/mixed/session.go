package mixed

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/test/wire"
)

// Server is the server under test, or an oracle.
type Server struct {
	// Addrs returns the client addresses of the current nodes.
	Addrs func() []string
	Dial  func(addr string) (*wire.Conn, error)

	// Healthy means that nothing fails, so that a refusal or an unknown outcome is a finding.
	Healthy bool
	// Certain means that no fault can hide an outcome from a node, so that -UNCERTAIN is a finding.
	Certain bool
	// Orderly means that nodes stop only as planned, so that a command without a reply had no effect.
	Orderly bool
	// Moving means that primaries or slots may move, so that EXEC may abort without a conflict.
	Moving bool
	// Recovered, if set, reports whether the faults ended so long ago that a timeout is a finding.
	Recovered func() bool
	// Pause is the longest time between two steps of a slow program.
	Pause time.Duration
	// LongWait, if set, is how long one client at each node stays blocked.
	LongWait time.Duration

	Sharded   bool // It has several shards, or may get them.
	Cluster   bool // It is in cluster mode.
	Secondary bool // It is a secondary region.
	Distant   bool // One node is far from the others.
	Foreign   bool // It is Valkey, whose error texts differ.

	Replicas      bool // All nodes but the first have started as read-only replicas.
	StaleReplicas bool // Reads after READONLY may be stale.
	SmallBacklog  bool // The limit for the backlog of a capture is lowered.
}

func (s *Server) addr(node int) string {
	addrs := s.Addrs()
	return addrs[node%len(addrs)]
}

// unanswered returns a finding unless a fault explains why an exchange has failed.
func (s *Server) unanswered(subject string, err error) *Finding {
	if s.Healthy || errors.Is(err, os.ErrDeadlineExceeded) && s.Recovered != nil && s.Recovered() {
		return &Finding{Kind: "no reply without a fault", Subject: subject, Detail: err.Error()}
	}
	return nil
}

// session is the connections of one run of a program.
type session struct {
	*Server
	program *Program
	nonce   string // Makes the IDs of ONCE unique.
	token   string // Of its lease.
	conns   []*wire.Conn
	addrs   []string // Of each connection.
}

var sessions atomic.Int64

func newSession(s *Server, p *Program) *session {
	return &session{Server: s, program: p, token: "1", nonce: fmt.Sprint(sessions.Add(1), ":"),
		conns: make([]*wire.Conn, len(p.clients)), addrs: make([]string, len(p.clients))}
}

func (s *session) close() {
	for _, c := range s.conns {
		if c != nil {
			c.Close()
		}
	}
}

// connect replaces a client's connection with one to addr.
func (s *session) connect(i int, addr string) error {
	if s.conns[i] != nil {
		s.conns[i].Close()
	}
	c, err := s.Dial(addr)
	if s.conns[i], s.addrs[i] = c, addr; err != nil {
		return err
	}
	setup := [][]string{{"SELECT", strconv.Itoa(s.program.db)}, {"CLIENT", "SETNAME", "mixed"}}
	if s.program.clients[i].limited {
		setup = append(setup, []string{"AUTH", limitedUser, "any"})
	}
	if s.program.clients[i].resp3 {
		setup = append(setup, []string{"HELLO", "3"})
	}
	if s.program.clients[i].tracking {
		setup = append(setup, []string{"CLIENT", "TRACKING", "ON"})
	}
	_, err = Succeed(c, setup...)
	return err
}

// fill replaces the placeholders in a command.
func (s *session) fill(args []string) []string {
	args = slices.Clone(args)
	for i, arg := range args {
		switch {
		case arg == "$db":
			args[i] = strconv.Itoa(s.program.db)
		case arg == "$other":
			args[i] = strconv.Itoa(s.program.db + 1)
		case arg == "$payload":
			args[i] = payload
		case arg == "$token":
			args[i] = s.token
		case strings.HasPrefix(arg, "$id"):
			args[i] = s.nonce + arg[1:]
		}
	}
	return args
}

// errOutOfStep means that a client has received the reply to another command.
var errOutOfStep = errors.New("the replies are out of step")

// send runs a pipeline, and returns the replies to each unit that was answered completely.
func (s *session) send(st step) (answered [][]wire.Reply, err error) {
	var commands [][]string
	for _, u := range st.units {
		for _, args := range u.commands() {
			commands = append(commands, s.fill(args))
		}
	}
	unmarked := len(commands)
	for i := 0; st.marked && i <= longestTransaction; i++ {
		commands = append(commands, []string{"ECHO", fmt.Sprint(i, " mark")})
	}
	replies, err := exchange(s.conns[st.client], commands)
	for i, r := range replies {
		mark := !r.IsError() && strings.HasSuffix(string(r.Str), " mark") || strings.Contains(string(r.Raw), " mark\r\n")
		if echo := i >= unmarked; mark != echo && !r.IsError() || echo && mark && string(r.Str) != commands[i][1] {
			err = fmt.Errorf("%w: %.100q is the reply to %s, after", errOutOfStep, r.Raw, commands[i][0])
			for _, earlier := range replies[:i] {
				err = fmt.Errorf("%w %.40q", err, earlier.Raw)
			}
			break
		}
	}
	for _, u := range st.units {
		n := len(u.commands())
		if n > len(replies) {
			break
		}
		if u.is("LEASE") && replies[0].Kind == ':' {
			s.token = string(replies[0].Str)
		}
		answered, replies = append(answered, replies[:n]), replies[n:]
	}
	return answered, err
}

// lastMark ends the replies to a marked step, even if some of them are missing.
var lastMark = fmt.Append(nil, "\n", longestTransaction, " mark\r\n")

// pushesOnly limits the wait for a reply on a connection whose timeout is renewed by pushes.
const pushesOnly = time.Minute

// exchange sends a whole pipeline, and then reads replies until the first error. It skips pushes.
func exchange(c *wire.Conn, commands [][]string) (replies []wire.Reply, err error) {
	for _, args := range commands {
		c.Send(args...)
	}
	answered := time.Now()
	for err = c.Flush(); err == nil && len(replies) < len(commands); {
		var r wire.Reply
		switch r, err = c.Receive(); {
		case err != nil:
		case r.Kind != '>':
			if replies, answered = append(replies, r), time.Now(); bytes.HasSuffix(r.Raw, lastMark) {
				return replies, nil
			}
		case time.Since(answered) > pushesOnly:
			err = os.ErrDeadlineExceeded
		}
	}
	return replies, err
}

// Succeed runs a pipeline in which an error reply is an error.
func Succeed(c *wire.Conn, commands ...[]string) ([]wire.Reply, error) {
	replies, err := exchange(c, commands)
	for i, r := range replies {
		if r.IsError() {
			return nil, fmt.Errorf("%s replied -%s", commands[i][0], r.Str)
		}
	}
	return replies, err
}

// Ask runs one command on a new connection, and follows redirects. An error reply is an error.
func (s *Server) Ask(addr string, db int, args ...string) (r wire.Reply, err error) {
	for range 3 {
		c, err := s.Dial(addr)
		if err != nil {
			return r, err
		}
		replies, err := exchange(c, [][]string{{"SELECT", strconv.Itoa(db)}, args})
		if c.Close(); err != nil {
			return r, err
		}
		if r = replies[1]; replies[0].IsError() {
			r = replies[0]
		}
		if addr = redirect(r); addr == "" {
			break
		}
	}
	if r.IsError() {
		return r, fmt.Errorf("%s replied -%s", args[0], r.Str)
	}
	return r, nil
}

// redirect returns the address that a MOVED reply names, or "".
func redirect(r wire.Reply) string {
	if words := strings.Fields(string(r.Str)); r.IsError() && len(words) == 3 && words[0] == "MOVED" {
		return words[2]
	}
	return ""
}

// Data returns the content of each key that a program can create.
func (s *Server) Data(p *Program) (map[string]string, error) {
	data, addr := map[string]string{}, s.addr(len(p.steps))
	c, err := s.Dial(addr)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	// What KEEP has stored may depend on time or chance.
	keys := slices.DeleteFunc(slices.Clone(p.keys), func(key string) bool { return familyOf(key) == keptSuffix })
	for i, db := range p.databases() {
		commands := [][]string{{"SELECT", strconv.Itoa(db)}}
		for _, key := range keys {
			commands = append(commands, []string{"EVAL_RO", dumpBody, "1", key})
		}
		replies, err := exchange(c, commands)
		for k := 1; err == nil && k < len(replies); k++ {
			r := replies[k]
			if r.IsError() || replies[0].IsError() {
				r, err = s.Ask(addr, db, commands[k]...)
			}
			data[keys[k-1]+[]string{"", " in the other database"}[i]] = call{}.result(r)
		}
		if err != nil {
			return nil, err
		}
	}
	return data, nil
}

// CompareData returns a finding unless two results of Data are equal.
func CompareData(got, want map[string]string) *Finding {
	for _, key := range slices.Sorted(maps.Keys(want)) {
		if got[key] != want[key] {
			return &Finding{Kind: "wrong data", Subject: key, Detail: difference(got[key], want[key])}
		}
	}
	return nil
}
