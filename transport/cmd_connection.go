package transport

import (
	"bytes"
	"math"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/rules"
)

const connFlags = command.NoScript | command.Loading | command.Stale | command.Fast | command.NoAuth | command.AllowBusy

func connectionCommands() []*Command {
	spec := func(name string, arity int, flags command.Flags, since, summary, syntax string) command.Spec {
		return command.Spec{Name: name, Arity: arity, Flags: flags, ACL: command.Connection, Group: "connection",
			Since: since, Summary: summary, Complexity: "O(1)", Syntax: syntax}
	}
	ping := spec("PING", -1, command.Fast, "1.0.0", "Returns PONG, or the given message.", "[message]")
	ping.Tips = []string{"request_policy:all_shards", "response_policy:all_succeeded"}
	auth := spec("AUTH", -2, connFlags, "1.0.0", "Authenticates the connection.", "[username] password")
	auth.Complexity = "O(N) where N is the number of passwords defined for the user"
	return []*Command{
		{Run: pingCmd, Pure: true, Spec: ping},
		{Run: echo, Pure: true, Spec: spec("ECHO", 2, command.Loading|command.Stale|command.Fast, "1.0.0",
			"Returns the given message.", "message")},
		{Run: quit, Spec: spec("QUIT", -1, connFlags, "1.0.0", "Closes the connection.", "")},
		{Run: reset, Spec: spec("RESET", 1, connFlags, "6.2.0", "Resets the connection to its initial state.", "")},
		{Run: selectDB, Pure: true, Spec: spec("SELECT", 2, command.Loading|command.Stale|command.Fast, "1.0.0",
			"Changes the database of the connection.", "index")},
		{Run: hello, Spec: spec("HELLO", -1, connFlags, "6.0.0", "Negotiates the protocol version and describes the server.",
			"[protover [AUTH username password] [SETNAME clientname]]")},
		{Run: authCmd, Spec: auth},
		{Run: timeCmd, Pure: true, Spec: command.Spec{Name: "TIME", Arity: 1,
			Flags: command.Loading | command.Stale | command.Fast, Group: "server", Since: "2.6.0", Complexity: "O(1)",
			Summary: "Returns the server's time.", Tips: []string{"nondeterministic_output"}}},
	}
}

// pingCmd implements PING [message].
func pingCmd(s *Session, args [][]byte) {
	if s.Proto == 2 && s.subs.any() && len(args) <= 2 {
		s.Array(2)
		s.BulkString("pong")
		s.BulkString(string(bytes.Join(args[1:], nil)))
		return
	}
	switch len(args) {
	case 1:
		s.Simple("PONG")
	case 2:
		s.Bulk(args[1])
	default:
		s.Error("ERR wrong number of arguments for 'ping' command")
	}
}

// echo implements ECHO message.
func echo(s *Session, args [][]byte) { s.Bulk(args[1]) }

// quit implements QUIT.
func quit(s *Session, args [][]byte) {
	s.OK()
	s.ending = true
}

// reset implements RESET.
func reset(s *Session, args [][]byte) {
	s.tx.discard()
	s.leaveAll()
	s.out.placeMessages()
	s.settings = settings{noEvict: s.noEvict}
	s.setProto(2)
	s.discard(false)
	s.replyOff, s.skipNext = false, false
	s.auth.beDefault()
	s.Simple("RESET")
}

// selectDB implements SELECT index. Commands that wait in the unit carry their
// database with them.
func selectDB(s *Session, args [][]byte) {
	n, ok := parseLength(args[1])
	switch {
	case !ok:
		s.Error(errNotInteger)
	case n < math.MinInt32 || n > math.MaxInt32:
		s.Error("ERR value is out of range, value must between -2147483648 and 2147483647")
	case n != 0 && s.srv.opts.Router.Cluster() && s.srv.opts.Databases == 1:
		s.Error("ERR SELECT is not allowed in cluster mode")
	case n < 0 || n >= int64(s.srv.opts.Databases):
		s.Error("ERR DB index is out of range")
	case n != 0 && s.srv.opts.Router.Cluster() && !s.srv.opts.Router.Level().Has(rules.DatabaseCount): // nodes of earlier releases have one
		s.Error(s.NeedsLevel("another database of a cluster", rules.DatabaseCount))
	default:
		s.db = int(n)
		s.OK()
	}
}

// timeCmd implements TIME.
func timeCmd(s *Session, args [][]byte) {
	now := time.Now().UnixMicro()
	s.Array(2)
	s.BulkInt(now / 1e6)
	s.BulkInt(now % 1e6)
}

// hello implements HELLO [protover [AUTH username password] [SETNAME clientname]].
func hello(s *Session, args [][]byte) {
	version := int64(0)
	if len(args) > 1 {
		var ok bool
		if version, ok = parseLength(args[1]); !ok {
			s.Error("ERR Protocol version is not an integer or out of range")
			return
		}
		if version < 2 || version > 3 {
			s.Error("NOPROTO unsupported protocol version")
			return
		}
	}
	for i := 2; i < len(args); i++ {
		left := len(args) - 1 - i
		switch {
		case bytes.EqualFold(args[i], []byte("AUTH")) && left >= 2:
			if refusal := s.login(args[i+1], args[i+2], args[0]); refusal != "" {
				s.Error(refusal)
				return
			}
			i += 2
		case bytes.EqualFold(args[i], []byte("SETNAME")) && left >= 1:
			i++
			if !validName(args[i]) {
				s.Error(errClientName)
				return
			}
			s.name = string(args[i]) // what comes first holds, whatever is wrong behind it
		default:
			s.Error("ERR Syntax error in HELLO option '" + cString(args[i], len(args[i])) + "'")
			return
		}
	}
	if !s.auth.authenticated {
		s.Error("NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time")
		return
	}
	if version > 0 {
		s.setProto(int(version))
	}
	fields := 7
	if s.srv.opts.Sentinel {
		fields = 6 // it has no role
	}
	s.Map(fields)
	s.BulkString("server")
	s.BulkString("redis")
	s.BulkString("version")
	s.BulkString(s.srv.opts.Version)
	s.BulkString("proto")
	s.Int(int64(s.Proto))
	s.BulkString("id")
	s.Int(s.id)
	s.BulkString("mode")
	switch {
	case s.srv.opts.Sentinel:
		s.BulkString("sentinel")
	case s.srv.opts.Router.Cluster():
		s.BulkString("cluster")
	default:
		s.BulkString("standalone")
	}
	if !s.srv.opts.Sentinel {
		s.BulkString("role")
		if says := s.srv.opts.SaysReplica; says != nil && says() {
			s.BulkString("replica")
		} else {
			s.BulkString("master")
		}
	}
	s.BulkString("modules")
	ReplyModules(s)
}
