package admin

import (
	"math"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/transport"
)

// LargeLogs records commands with large requests or replies for COMMANDLOG. It implements
// transport.SizeObserver.
type LargeLogs struct {
	a                 *Admin
	requests, replies slowLog
}

// Limits returns the sizes from which requests and replies are logged. It is called for every batch
// of client commands, so it must be cheap.
func (l *LargeLogs) Limits() (request, reply int64) {
	s := l.a.Config.Current()
	limit := func(bytes, entries int64) int64 {
		if bytes < 0 || entries == 0 {
			return math.MaxInt64
		}
		return bytes
	}
	return limit(s.LogRequestsFrom, s.LargeRequestsMaxLen), limit(s.LogRepliesFrom, s.LargeRepliesMaxLen)
}

// Large implements transport.SizeObserver.
func (l *LargeLogs) Large(c transport.LargeCommand) {
	if c.Spec.Flags.Has(command.SkipSlowlog) {
		return
	}
	s := l.a.Config.Current()
	request, reply := l.Limits()
	as := transport.SlowCommand{Spec: c.Spec, Args: c.Args, Addr: c.Addr, Name: c.Name}
	if c.Request >= request {
		l.requests.add(as, c.Request, s.LargeRequestsMaxLen)
	}
	if c.Reply >= reply {
		l.replies.add(as, c.Reply, s.LargeRepliesMaxLen)
	}
}

// commandlogCommand returns COMMANDLOG, as in Valkey 8.1. Its "slow" log is shared with SLOWLOG.
func (l *LargeLogs) commandlogCommand() *transport.Command {
	const types = "<slow | large-request | large-reply>"
	sub := func(name string, arity int, syntax, complexity, summary string, run func(*transport.Session, [][]byte), tips ...string) *transport.Command {
		return &transport.Command{Run: run, Spec: command.Spec{Name: name, Arity: arity, Flags: command.Admin | command.Loading | command.Stale, Group: "server",
			Since: "8.1.0", Syntax: syntax, Complexity: complexity, Summary: summary, Tips: append([]string{"request_policy:all_nodes"}, tips...)}}
	}
	return &transport.Command{
		Spec: command.Spec{Name: "COMMANDLOG", Arity: -2, Group: "server", Since: "8.1.0", Complexity: "That of the subcommand.",
			Summary: "Inspects the logs of slow commands, large requests and large replies.",
			Differs: "The notes on `SLOWLOG` also apply here.\n" +
				"The size of a request is the size of its arguments, without protocol overhead.\n" +
				"Keyless commands that run on several shards of a cluster do not appear in the " +
				"logs of large requests and replies."},
		Sub: []*transport.Command{
			sub("GET", 4, "count "+types, "O(N), N: entries returned", "Returns the latest entries of a log.", l.commandlogGet, "nondeterministic_output"),
			sub("LEN", 3, types, "O(1)", "Returns the number of entries of a log.", l.ofLog(func(s *transport.Session, log *slowLog) { s.Int(int64(log.len())) }),
				"response_policy:agg_sum", "nondeterministic_output"),
			sub("RESET", 3, types, "O(N), N: entries", "Deletes all entries of a log.", l.ofLog(func(s *transport.Session, log *slowLog) { log.reset(); s.OK() }),
				"response_policy:all_succeeded"),
			{Run: commandlogHelp, Spec: helpSpec("server", "8.1.0", command.Loading|command.Stale)},
		},
	}
}

// logOf returns the log with the given name, or writes an error reply and returns nil.
func (l *LargeLogs) logOf(s *transport.Session, name []byte) *slowLog {
	switch {
	case word(name, "slow"):
		return &l.a.slow
	case word(name, "large-request"):
		return &l.requests
	case word(name, "large-reply"):
		return &l.replies
	}
	s.Error("ERR type should be one of the following: slow, large-request, large-reply")
	return nil
}

// ofLog returns a handler that calls run with the log named by the command's last argument.
func (l *LargeLogs) ofLog(run func(*transport.Session, *slowLog)) func(*transport.Session, [][]byte) {
	return func(s *transport.Session, args [][]byte) {
		if log := l.logOf(s, args[len(args)-1]); log != nil {
			run(s, log)
		}
	}
}

// commandlogGet implements COMMANDLOG GET count type.
func (l *LargeLogs) commandlogGet(s *transport.Session, args [][]byte) {
	count, ok := keyspace.ParseInt(args[2])
	if !ok || count < -1 {
		s.Error("ERR count should be greater than or equal to -1")
		return
	}
	if log := l.logOf(s, args[3]); log != nil {
		log.write(s, count)
	}
}

func commandlogHelp(s *transport.Session, _ [][]byte) {
	help(s, "COMMANDLOG",
		"GET <count> <type>", "    Return the latest <count> entries (-1: all): number, time, microseconds or bytes,", "    arguments, the client's address and its name.",
		"LEN <type>", "    Return the number of entries.",
		"RESET <type>", "    Delete all entries.",
		"    Types are slow, large-request and large-reply.")
}
