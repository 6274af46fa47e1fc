package data

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/respclient"
	"github.com/quorate/quorate/manager/audit"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
)

// This file runs the commands that a user sends to a database from the web console. They run on a
// client connection with that user's ACL, and those that may change something are audited.
//
// The errors of a request are written to the audit log, so none of them may quote an argument.

const maxCommands = 100

// commandsRequest is the body of POST /v1/bdbs/{uid}/data/commands.
type commandsRequest struct {
	target
	Commands    []string `json:"commands"` // in redis-cli's syntax
	Transaction bool     `json:"transaction"`
	Confirmed   bool     `json:"confirmed"`
	// Expect keeps an edit from overwriting a value that its author has not seen.
	Expect *expectation `json:"expect"`
}

// expectation is a read of one key, and the reply that it must have for the commands to run.
type expectation struct {
	Command string  `json:"command"`
	Value   *string `json:"value"` // escaped; null for a nil reply

	args []string
}

// commandsResponse has one reply for each command, or that of EXEC, or the messages of a stream.
type commandsResponse struct {
	Replies []reply `json:"replies"`
	Notice  string  `json:"notice,omitempty"`
	// ReadOnly is set if the user is known to be unable to change any key.
	ReadOnly bool `json:"read_only,omitempty"`
}

// command is a parsed command line.
type command struct {
	name     string // as in the catalog
	args     []string
	changes  bool     // it may change something, and is audited
	rejected bool     // it could not be queued in a transaction
	keys     []string // if it is audited
	outcome  string   // "ok", "error" or "unknown"; empty if it was not executed
	wrapped  *command // the innermost command of ONCE or FENCE; its args share memory with these
}

var errChanged = &state.Problem{Code: "value_changed", Text: "the key was changed or deleted in the meantime, so nothing was saved: reload it", Busy: true}

func parse(line string, known map[string]*commandInfo) (*command, error) {
	args, err := config.Split(line)
	if err != nil || len(args) == 0 {
		return nil, state.Invalid("invalid_param", "the command is empty or has unbalanced quotes")
	}
	name := nameOf(args, known)
	if known[name] == nil {
		return nil, state.Invalid("unknown_command", "unknown command or subcommand")
	}
	c := &command{name: name, args: args, changes: !known[name].readOnly && !slices.Contains(queries, name)}
	if inner := unwrap(args); len(inner) < len(args) {
		c.wrapped = &command{name: nameOf(inner, known), args: inner}
	}
	return c, nil
}

// nameOf returns the name that a command would have in the catalog.
func nameOf(args []string, known map[string]*commandInfo) string {
	name := strings.ToUpper(args[0])
	if info := known[name]; info != nil && info.container && len(args) > 1 {
		name += " " + strings.ToUpper(args[1])
	}
	return name
}

// unwrap removes every leading "ONCE id" and "FENCE key token [ATTACH]" that a command follows.
func unwrap(args []string) []string {
	for {
		switch name := strings.ToUpper(args[0]); {
		case name == "ONCE" && len(args) > 2:
			args = args[2:]
		case name == "FENCE" && len(args) > 4 && strings.EqualFold(args[3], "ATTACH"):
			args = args[4:]
		case name == "FENCE" && len(args) > 3:
			args = args[3:]
		default:
			return args
		}
	}
}

// innermost returns the command that c wraps, or else c. The limits of a request apply to it.
func (c *command) innermost() *command { return cmp.Or(c.wrapped, c) }

// prepare parses and checks all commands of a request, before any of them runs.
func (a *api) prepare(r *route.Request, in *commandsRequest) (all []*command, err error) {
	if len(in.Commands) == 0 || len(in.Commands) > maxCommands {
		return nil, state.Invalid("invalid_param", "commands: expected 1 to %d commands", maxCommands)
	}
	known, err := a.known(r)
	if err != nil {
		return nil, err
	}
	if in.Expect != nil {
		c, err := parse(in.Expect.Command, known)
		if err != nil || !known[c.name].readOnly || len(c.args) < 2 || dangerous[c.name] != "" {
			return nil, state.Invalid("invalid_param", "expect: the command must read the key that is its first argument")
		}
		in.Expect.args = c.args
	}
	for _, line := range in.Commands {
		c, err := parse(line, known)
		if err == nil {
			err = c.check(in)
		}
		if err == nil && c.changes {
			c.keys, err = a.catalog.keys(r.Context(), c.args)
		}
		if err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	return all, nil
}

// commands answers POST /v1/bdbs/{uid}/data/commands.
func (a *api) commands(r *route.Request) (any, error) {
	in, out := &commandsRequest{}, &commandsResponse{}
	if err := r.Decode(in); err != nil {
		return nil, err
	}
	all, err := a.prepare(r, in)
	if err != nil {
		return nil, err
	}
	return out, a.connected(r, in.target, func(c *client) error {
		if known, err := a.known(r); err == nil {
			out.ReadOnly = c.readOnly(known)
		}
		err := c.run(in, all, out)
		uncertain := false
		for _, one := range all {
			if one.changes && one.outcome != "" {
				uncertain = true
				audit.Of(r.Context()).Add(audit.Change{Type: "bdb_data_command", Database: c.database.ID, User: c.login.User,
					Number: c.number, Command: one.name, Keys: one.keys, Outcome: one.outcome})
			}
		}
		switch {
		case errors.Is(err, respclient.ErrTooLarge) && len(out.Replies) > 0:
			out.Notice = "The reply is too large, so only its beginning is shown. Any later commands were not sent."
			return nil
		case err != nil && uncertain:
			return &state.Problem{Code: "outcome_unknown", Text: "the database did not reply, so the command may or may not have been executed: check the data before you repeat it", Busy: true}
		}
		return err
	})
}

// run executes the commands of a request, and adds their replies to out.
func (c *client) run(in *commandsRequest, all []*command, out *commandsResponse) error {
	if in.Transaction || in.Expect != nil {
		r, err := c.routed(func(open *conn) (reply, error) { return transact(open, in.Expect, all) })
		switch {
		case !errors.Is(err, errNoTransactions):
			out.Replies = append(out.Replies, r)
			if i := slices.IndexFunc(all, func(one *command) bool { return one.rejected }); i >= 0 {
				out.Notice = fmt.Sprintf("Command %d, %s, was rejected. The transaction was discarded, and nothing was executed.", i+1, all[i].name)
			}
			return err
		case in.Transaction:
			return err
		}
		// The expectation held a moment ago. Without transactions, that is all that can be checked.
	}
	for _, one := range all {
		if one.limitTimeout() {
			out.Notice = fmt.Sprintf("The timeout was limited to %v.", maxWait)
		}
		r, err := c.do(one.args...)
		one.outcome, out.Replies = outcome(r, err), append(out.Replies, r)
		if err != nil {
			return err
		}
		if r.kind != typeError && slices.Contains(streaming, one.innermost().name) {
			c.listen(out)
		}
	}
	if in.Expect != nil {
		out.Replies = []reply{{kind: typeArray, items: out.Replies}} // like the reply of EXEC
	}
	return nil
}

func outcome(r reply, err error) string {
	switch {
	case err != nil && !errors.Is(err, respclient.ErrTooLarge), r.kind == "", r.fails("UNCERTAIN"):
		return "unknown"
	case r.kind == typeError:
		return "error"
	}
	return "ok"
}

// listen collects the messages of a streaming command until a limit is reached.
func (c *client) listen(out *commandsResponse) {
	err := c.current.Socket.SetReadDeadline(time.Now().Add(maxWait))
	for err == nil && len(out.Replies) <= maxMessages && c.budget > 0 {
		var message reply
		if message, err = received(c.current.ReadReply()); err == nil {
			out.Replies = append(out.Replies, message)
		}
	}
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		out.Notice = fmt.Sprintf("Stopped listening after %v.", maxWait)
	case err == nil || errors.Is(err, respclient.ErrTooLarge):
		out.Notice = fmt.Sprintf("Stopped listening after %d messages.", len(out.Replies)-1)
	default:
		out.Notice = "The database closed the connection."
	}
}
