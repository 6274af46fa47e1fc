package transport

import (
	"bytes"

	"github.com/quorate/quorate/command"
)

const errClientName = "ERR Client names cannot contain spaces, newlines or special characters."

func clientCommand() *Command {
	const plain = command.NoScript | command.Loading | command.Stale
	sub := func(name string, arity int, flags command.Flags, since, summary, syntax string, pure bool, run func(*Session, [][]byte)) *Command {
		return &Command{Run: run, Pure: pure, Spec: command.Spec{Name: name, Arity: arity, Flags: flags,
			ACL: command.Connection, Group: "connection", Since: since, Summary: summary, Complexity: "O(1)", Syntax: syntax}}
	}
	admin := plain | command.Admin
	list := sub("LIST", -2, admin, "2.4.0", "Lists the connections.", filterSyntax(" "), false, clientList)
	list.Complexity, list.Tips = "O(N) where N is the number of client connections", []string{"nondeterministic_output"}
	info := sub("INFO", 2, plain, "6.2.0", "Describes the connection.", "", true, clientInfo)
	info.Tips = list.Tips
	kill := sub("KILL", -3, admin, "2.4.0", "Closes connections.",
		"<ip:port | <"+filterSyntax(" | ")+"> ["+filterSyntax(" | ")+" ...]>",
		false, clientKill)
	kill.Complexity = list.Complexity
	capa := sub("CAPA", -3, plain, "8.0.0", "Declares the client's capabilities.", "capability [capability ...]", true, clientCapa)
	capa.Differs = "`REDIRECT` applies on a server that clients see as a replica. Reads and " +
		"writes then get `-REDIRECT` with the primary's address. After `READONLY`, reads " +
		"are no longer redirected."
	importSource := sub("IMPORT-SOURCE", 3, plain, "8.1.0", "Marks the connection as one that imports data.", "<ON | OFF>", true, clientImportSource)
	importSource.Differs = "Quorate has no import mode, so `ON` returns an error."
	setInfo := sub("SETINFO", 4, plain, "7.2.0", "Names the client library of the connection.", "<lib-name libname | lib-ver libver>", true, clientSetInfo)
	setInfo.Tips = []string{"request_policy:all_nodes", "response_policy:all_succeeded"}
	return &Command{
		Spec: command.Spec{Name: "CLIENT", Arity: -2, Group: "connection", Since: "2.4.0",
			Summary: "Inspects and manages client connections.",
			Differs: "`TRACKING`: After a failover, clients are told that all keys are invalid, " +
				"as after `FLUSHALL`. A RESP2 client that receives redirected invalidations always " +
				"gets a null for \"all keys\".\n" +
				"`MAINT_NOTIFICATIONS`: With `quorate-send-moving`, a client that has enabled notifications receives the " +
				"address of another node with its next reply when its own node shuts down. This " +
				"requires a plain server with several nodes. The address is null if it is IPv6, or " +
				"if `MOVING-ENDPOINT-TYPE` is `none`, the default.\n" +
				"`OPERATOR-TERM` fences off an operator program that has been replaced but does " +
				"not know it yet. Each new operator sends a higher term than its predecessor, on " +
				"every connection. After the reply, connections with a lower term get `-STALETERM` " +
				"if they try to change settings, users, nodes or slots, so they cannot change what " +
				"the new operator reads. Connections that send no term are not checked. Without an " +
				"argument, the command returns the highest term. A standalone node cannot store a " +
				"term, so start a single node with `quorate-initial-nodes`.\n" +
				"`OPERATOR-NODE` applies to connections to `quorate-operator-socket` in cluster " +
				"mode. After the `OK` reply, another node serves the connection, and also treats " +
				"it as an operator connection.\n" +
				"`OPERATOR-READY`, sent to that socket, is the signal that a server with " +
				"`quorate-await-operator` waits for.\n" +
				"`OPERATOR-LOG`, sent to that socket, returns this node's part of `ACL LOG`, or " +
				"the users who have logged in. The reply is JSON, with names and objects in base64.", Complexity: "Depends on subcommand."},
		Sub: []*Command{
			sub("ID", 2, plain, "5.0.0", "Returns the ID of the connection.", "", true,
				func(s *Session, _ [][]byte) { s.Int(s.id) }),
			sub("GETNAME", 2, plain, "2.6.9", "Returns the name of the connection.", "", true, clientGetName),
			sub("SETNAME", 3, plain, "2.6.9", "Names the connection.", "connection-name", true, clientSetName),
			list, info, kill, capa, importSource,
			sub("MAINT_NOTIFICATIONS", -3, plain, "8.4.0", "Sets whether the connection gets a message when its node stops.",
				"<ON [MOVING-ENDPOINT-TYPE type] | OFF>", false, clientMaintNotifications),
			sub("REPLY", 3, plain, "3.2.0", "Turns replies on or off.", "<ON | OFF | SKIP>", false, clientReply),
			sub("NO-EVICT", 3, admin, "7.0.0", "Protects the connection from client eviction.", "<ON | OFF>", true, clientNoEvict),
			sub("NO-TOUCH", 3, plain, "7.2.0", "Controls whether commands update the LRU and LFU statistics of keys.", "<ON | OFF>", true, clientNoTouch),
			setInfo,
			sub("OPERATOR-TERM", -2, plain, "8.4.0", "Sets the connection's operator term, or returns the highest term. Changes from a lower term are rejected.", "[term]", false, clientOperatorTerm),
			sub("OPERATOR-NODE", 3, admin|command.NoMulti, "8.4.0", "Forwards the operator's connection to another node of the cluster.", "node-id | host:port", false, clientOperatorNode),
			sub("OPERATOR-LOG", 3, admin, "8.4.0", "Returns this node's denied requests, or its logins since the first such call.", "REFUSED | LOGINS", false, clientOperatorLog),
			sub("OPERATOR-READY", 2, admin, "8.4.0", "Confirms that the users of a starting server are up to date.", "", false, clientOperatorReady),
			sub("HELP", 2, command.Loading|command.Stale, "5.0.0", "Explains the subcommands.", "", true,
				func(s *Session, _ [][]byte) { s.Help("CLIENT", clientHelp) }),
			sub("GETREDIR", 2, plain, "6.0.0", "Returns the ID of the connection to which invalidation messages are redirected.", "", true, clientGetRedir),
			sub("CACHING", 3, plain, "6.0.0", "Sets whether the keys of the next command are tracked.", "<YES | NO>", true, clientCaching),
			sub("TRACKING", -3, plain, "6.0.0", "Enables or disables invalidation messages for client-side caching.",
				"<ON | OFF> [REDIRECT client-id] [PREFIX prefix [PREFIX prefix ...]] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]", false, clientTracking),
			sub("TRACKINGINFO", 2, plain, "6.2.0", "Describes the connection's client-side caching settings.", "", true, clientTrackingInfo),
			sub("PAUSE", -3, admin, "2.9.50", "Suspends client commands.", "timeout [WRITE | ALL]", false, clientPause),
			sub("UNPAUSE", 2, admin, "6.2.0", "Ends CLIENT PAUSE.", "", false, clientUnpause),
			sub("UNBLOCK", -3, admin, "5.0.0", "Unblocks a connection that is waiting in a blocking command.", "client-id [TIMEOUT | ERROR]", false, clientUnblock),
		},
	}
}

var clientHelp = []string{
	"CACHING (YES|NO)",
	"    Set whether the keys of the next command are tracked (OPTIN and OPTOUT modes).",
	"CAPA <capability> [<capability> ...]",
	"    Declare client capabilities. REDIRECT: the client follows redirects from a replica to the primary.",
	"GETREDIR",
	"    Return the ID of the connection to which invalidation messages are redirected.",
	"GETNAME",
	"    Return the name of the connection.",
	"ID",
	"    Return the ID of the connection.",
	"IMPORT-SOURCE (ON|OFF)",
	"    Mark the connection as an import source. Import mode is not supported.",
	"INFO",
	"    Describe the connection.",
	"KILL <ip:port>",
	"    Close the connection from that address.",
	"KILL <option> <value> [<option> <value> [...]]",
	"    Close the connections that match all of these filters:",
	"    * ID <client-id> [<client-id> ...], TYPE (NORMAL|PRIMARY|REPLICA|PUBSUB),",
	"      USER <username>, ADDR <ip:port>, LADDR <ip:port>, IP <ip>, NAME <name>,",
	"      LIB-NAME <name>, LIB-VER <version>, FLAGS <flags>, CAPA <capabilities>,",
	"      DB <index>: match the value in CLIENT LIST; the prefix NOT- inverts a filter;",
	"    * MAXAGE <seconds>, IDLE <seconds>: match connections at least this old, or idle this long;",
	"    * SKIPME (YES|NO) skips the calling connection (default: yes).",
	"LIST [<option> <value> [...]]",
	"    Describe connections. The filters are those of KILL, but SKIPME defaults to no.",
	"MAINT_NOTIFICATIONS (ON [MOVING-ENDPOINT-TYPE <type>]|OFF)",
	"    Receive a RESP3 push message with another node's address when this node shuts down.",
	"NO-EVICT (ON|OFF)",
	"    Protect the connection from client eviction.",
	"NO-TOUCH (ON|OFF)",
	"    Stop this connection's commands from updating the LRU and LFU statistics of keys.",
	"OPERATOR-LOG (REFUSED|LOGINS)",
	"    Return this node's denied requests or successful logins, as JSON.",
	"OPERATOR-NODE (<node-id>|<host:port>)",
	"    Forward this operator connection to another node of the cluster.",
	"OPERATOR-READY",
	"    Confirm that the users are up to date, so that a server waiting for its operator starts serving clients.",
	"OPERATOR-TERM [<term>]",
	"    Set the connection's operator term, or return the highest term. Once a higher term has",
	"    begun, this connection's changes to settings, users, nodes and slots are rejected.",
	"PAUSE <timeout> [WRITE|ALL]",
	"    Suspend all client commands, or only writes, for <timeout> milliseconds.",
	"REPLY (ON|OFF|SKIP)",
	"    Turn the replies to this connection on or off.",
	"SETINFO <option> <value>",
	"    Name the client library: LIB-NAME or LIB-VER.",
	"SETNAME <name>",
	"    Name the connection.",
	"UNPAUSE",
	"    Resume the clients that PAUSE suspended.",
	"UNBLOCK <client-id> [TIMEOUT|ERROR]",
	"    Unblock a connection that is waiting in a blocking command.",
	"TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> [...]]",
	"         [OPTIN] [OPTOUT] [NOLOOP]",
	"    Enable or disable invalidation messages for client-side caching.",
	"TRACKINGINFO",
	"    Describe the connection's client-side caching settings.",
}

// Help replies to a HELP subcommand in Redis's form: a heading, the lines, and
// HELP itself.
func (s *Session) Help(container string, lines []string) {
	s.Array(len(lines) + 3)
	s.Simple(container + " <subcommand> [<arg> [value] [opt] ...]. Subcommands are:")
	for _, l := range lines {
		s.Simple(l)
	}
	s.Simple("HELP")
	s.Simple("    Prints this help.")
}

// clientGetName implements CLIENT GETNAME.
func clientGetName(s *Session, _ [][]byte) {
	if s.name == "" {
		s.Null()
		return
	}
	s.BulkString(s.name)
}

// clientSetName implements CLIENT SETNAME connection-name.
func clientSetName(s *Session, args [][]byte) {
	if !validName(args[2]) {
		s.Error(errClientName)
		return
	}
	s.name = string(args[2])
	s.OK()
}

// validName reports whether a connection may have the name: it must not break
// the format of CLIENT LIST.
func validName(name []byte) bool {
	for _, c := range name {
		if c < '!' || c > '~' {
			return false
		}
	}
	return true
}

// clientReply implements CLIENT REPLY ON|OFF|SKIP.
func clientReply(s *Session, args [][]byte) {
	switch {
	case bytes.EqualFold(args[2], []byte("ON")):
		s.discard(false)
		s.replyOff = false
		s.OK()
	case bytes.EqualFold(args[2], []byte("OFF")):
		s.discard(true)
		s.replyOff = true
	case bytes.EqualFold(args[2], []byte("SKIP")):
		s.skipNext = !s.replyOff
	default:
		s.Error(errSyntax)
	}
}

// clientSetInfo implements CLIENT SETINFO <lib-name libname | lib-ver libver>, which Redis has since 7.2:
// most libraries send it when they connect.
func clientSetInfo(s *Session, args [][]byte) {
	var field *string
	switch {
	case equalFold(args[2], "LIB-NAME"):
		field = &s.library.name
	case equalFold(args[2], "LIB-VER"):
		field = &s.library.version
	default:
		s.Error("ERR Unrecognized option '" + cString(args[2], len(args[2])) + "'")
		return
	}
	if !validName(args[3]) {
		s.Error("ERR " + cString(args[2], len(args[2])) + " cannot contain spaces, newlines or special characters.")
		return
	}
	s.mu.Lock()
	*field = string(args[3])
	s.mu.Unlock()
	s.OK()
}

// clientNoTouch implements CLIENT NO-TOUCH ON|OFF, which Redis has since 7.2.
func clientNoTouch(s *Session, args [][]byte) {
	switch {
	case equalFold(args[2], "ON"):
		s.noTouch = true
	case equalFold(args[2], "OFF"):
		s.noTouch = false
	default:
		s.Error(errSyntax)
		return
	}
	s.OK()
}

// clientCapa implements CLIENT CAPA capability [capability ...]. Those that the server doesn't know are nothing to it.
func clientCapa(s *Session, args [][]byte) {
	for _, a := range args[2:] {
		if equalFold(a, "REDIRECT") {
			s.redirects = true
		}
	}
	s.OK()
}

// clientImportSource implements CLIENT IMPORT-SOURCE ON|OFF, which Valkey takes in import mode only.
func clientImportSource(s *Session, args [][]byte) {
	if !equalFold(args[2], "OFF") {
		s.Error("ERR Server is not in import mode")
		return
	}
	s.OK()
}

// leavesAlone reports whether a command of this connection is no access to its keys. TOUCH is one
// always.
func (s *Session) leavesAlone(node *Node) bool { return s.noTouch && node.Spec.Name != "TOUCH" }

// clientNoEvict implements CLIENT NO-EVICT ON|OFF. It exempts the client from maxmemory-clients.
func clientNoEvict(s *Session, args [][]byte) {
	switch {
	case bytes.EqualFold(args[2], []byte("ON")):
		s.noEvict = true
	case bytes.EqualFold(args[2], []byte("OFF")):
		s.noEvict = false
	default:
		s.Error(errSyntax)
		return
	}
	s.publish(false)
	s.OK()
}

// clientInfo implements CLIENT INFO.
func clientInfo(s *Session, _ [][]byte) {
	s.publish(false)
	s.Verbatim("txt", string(s.describe(nil)))
}
