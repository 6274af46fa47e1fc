package admin

import (
	"crypto/rand"
	"encoding/hex"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/transport"
)

// ACLCommands are ACL and its subcommands, with users that may be the cluster's.
type ACLCommands struct {
	a *Admin
}

// aclCommand is ACL.
func (ac *ACLCommands) aclCommand() *transport.Command {
	const plain = command.NoScript | command.Loading | command.Stale
	sub := func(name string, arity int, flags command.Flags, syntax, complexity, summary string, run func(*transport.Session, [][]byte)) *transport.Command {
		return &transport.Command{Run: run, Spec: command.Spec{Name: name, Arity: arity, Flags: flags, Group: "server", Since: "6.0.0",
			Syntax: syntax, Complexity: complexity, Summary: summary}}
	}
	const admin = plain | command.Admin
	dryrun := sub("DRYRUN", -4, admin, "username command [arg [arg ...]]", "O(1)", "Returns whether a user may run a command.", ac.aclDryrun)
	dryrun.Since = "7.0.0"
	return &transport.Command{
		Spec: command.Spec{Name: "ACL", Arity: -2, Group: "server", Since: "6.0.0", Complexity: "That of the subcommand.",
			Summary: "Manages users and their permissions.",
			Differs: "With several nodes, `SETUSER`, `DELUSER` and `LOAD` change the users on all " +
				"nodes, and reply when all reachable nodes have applied the change. If the slot " +
				"map has no majority, nothing changes.\n" +
				"`LIST`, `GETUSER`: Individual commands are sorted by name. In a selector of `LIST`, " +
				"patterns that contain quotes or parentheses are quoted.\n" +
				"With several nodes, `LOAD` closes only the connections of users that it removes. " +
				"Errors in the file " +
				"are worded differently than in Redis.\n" +
				"`LOG` includes the denials of all nodes of a plain server. It records up to 1 KiB " +
				"of a key or channel name. For a transaction, denials of data commands are " +
				"recorded first.\n" +
				"`SETUSER` supports the rules `db=0,1`, `alldbs` and `resetdbs` of Valkey 9.1. " +
				"`GETUSER` includes the field `databases` only if some databases are denied.\n" +
				"`SETUSER` rejects a flag or command name that contains a zero byte, whereas Redis " +
				"truncates it there.\n" +
				"When the default user first gets a password, that user's connections to the other " +
				"nodes are closed."},
		Sub: []*transport.Command{
			sub("CAT", -2, plain, "[categoryname]", "O(1)", "Lists the categories, or the commands of one.", aclCat),
			sub("DELUSER", -3, admin, "username [username ...]", "O(1)", "Deletes users.", ac.aclDelUser),
			dryrun,
			sub("GENPASS", -2, plain, "[bits]", "O(1)", "Returns a random password.", aclGenpass),
			sub("GETUSER", 3, admin, "username", "O(N), N: rules of the user", "Returns a user's rules.", aclGetUser),
			sub("LIST", 2, admin, "", "O(N), N: users", "Returns all users' rules in ACL file format.", aclList),
			sub("LOAD", 2, admin, "", "O(N), N: users", "Reads the users from the ACL file.", ac.aclLoad),
			sub("LOG", -2, admin, "[count | RESET]", "O(N), N: entries returned", "Returns recently denied commands and failed logins.", aclLog),
			sub("SAVE", 2, admin, "", "O(N), N: users", "Writes the users into the ACL file.", ac.aclSave),
			sub("SETUSER", -3, admin, "username [rule [rule ...]]", "O(N), N: rules", "Changes a user's rules.", ac.aclSetUser),
			sub("USERS", 2, admin, "", "O(N), N: users", "Lists the users' names.", aclUsers),
			sub("WHOAMI", 2, plain, "", "O(1)", "Returns the connection's user.",
				func(s *transport.Session, _ [][]byte) { s.BulkString(s.User().Name) }),
			{Run: aclHelp, Spec: helpSpec("server", "6.0.0", command.Loading|command.Stale)},
		},
	}
}

// aclSetUser implements ACL SETUSER username [rule [rule ...]].
func (ac *ACLCommands) aclSetUser(s *transport.Session, args [][]byte) {
	name, rules := string(args[2]), texts(args[3:])
	_, err := ac.changeUsers(s.Server(), s, func(u *security.Users) (security.Change, error) { return u.Set(name, rules) })
	if err != nil {
		userError(s, err)
		return
	}
	s.OK()
}

// aclDelUser implements ACL DELUSER username [username ...].
func (ac *ACLCommands) aclDelUser(s *transport.Session, args [][]byte) {
	names := texts(args[2:])
	change, err := ac.changeUsers(s.Server(), s, func(u *security.Users) (security.Change, error) { return u.Delete(names) })
	if err != nil {
		userError(s, err)
		return
	}
	s.Int(int64(len(change.Gone)))
}

// aclUsers implements ACL USERS.
func aclUsers(s *transport.Session, _ [][]byte) {
	all := s.Server().Users().All()
	s.Array(len(all))
	for _, u := range all {
		s.BulkString(u.Name)
	}
}

// aclList implements ACL LIST.
func aclList(s *transport.Session, _ [][]byte) {
	all := s.Server().Users().All()
	s.Array(len(all))
	for _, u := range all {
		s.BulkString(u.Line())
	}
}

// aclGetUser implements ACL GETUSER username.
func aclGetUser(s *transport.Session, args [][]byte) {
	u := s.Server().Users().Find(string(args[2]))
	if u == nil {
		s.Null()
		return
	}
	rules := u.Rules()
	flags, passwords := rules.Flags(), rules.Passwords()
	root, others := rules.Selectors()
	s.Map(6 + len(databasesField(root)))
	s.BulkString("flags")
	s.Set(len(flags))
	for _, f := range flags {
		s.BulkString(f)
	}
	s.BulkString("passwords")
	s.Array(len(passwords))
	for _, p := range passwords {
		s.BulkString(p)
	}
	writeSelector(s, root)
	s.BulkString("selectors")
	s.Array(len(others))
	for _, o := range others {
		s.Map(3 + len(databasesField(o)))
		writeSelector(s, o)
	}
}

// databasesField is the field that ACL GETUSER has for a selector that doesn't allow all databases.
func databasesField(sel security.Selector) [][2]string {
	if sel.Databases == "" {
		return nil
	}
	return [][2]string{{"databases", sel.Databases}}
}

func writeSelector(s *transport.Session, sel security.Selector) {
	for _, pair := range append([][2]string{{"commands", sel.Commands}, {"keys", sel.Keys}, {"channels", sel.Channels}}, databasesField(sel)...) {
		s.BulkString(pair[0])
		s.BulkString(pair[1])
	}
}

func unknownSub(s *transport.Session, container string, sub []byte) {
	s.Error("ERR unknown subcommand or wrong number of arguments for '" + string(sub) + "'. Try " + container + " HELP.")
}

// aclCat implements ACL CAT [category].
func aclCat(s *transport.Session, args [][]byte) {
	if len(args) > 3 {
		unknownSub(s, "ACL", args[1])
		return
	}
	all := ^command.Categories(0)
	names := all.Names()
	if len(args) == 2 {
		s.Array(len(names))
		for _, name := range names {
			s.BulkString(name)
		}
		return
	}
	for bit, name := range names {
		if word(args[2], name) {
			commandsIn(s, 1<<bit)
			return
		}
	}
	s.Error("ERR Unknown category '" + string(args[2]) + "'")
}

func commandsIn(s *transport.Session, category command.Categories) {
	var found []string
	for _, spec := range s.Server().Users().Commands.All() {
		if spec.Categories()&category != 0 {
			found = append(found, spec.FullName())
		}
	}
	s.Array(len(found))
	for _, name := range found {
		s.BulkString(name)
	}
}

// aclDryrun implements ACL DRYRUN username command [arg [arg ...]].
func (ac *ACLCommands) aclDryrun(s *transport.Session, args [][]byte) {
	u := s.Server().Users().Find(string(args[2]))
	if u == nil {
		s.Error("ERR User '" + string(args[2]) + "' not found")
		return
	}
	node := s.Server().Table().Called(args[3])
	if node != nil && node.IsContainer() && len(args) > 4 {
		node = node.Sub(args[4])
	}
	if node == nil {
		s.Error("ERR Command '" + string(args[3]) + "' not found")
		return
	}
	spec := node.Spec
	if !spec.ArityOK(len(args) - 3) {
		s.Error("ERR wrong number of arguments for '" + spec.FullName() + "' command")
		return
	}
	for part, words := range s.Server().Unwrap(node, args[3:]) {
		if d := u.Rules().Check(part.Spec, words, s.DB()); d.Reason != security.Allowed {
			s.BulkString(d.Text(part.Spec, words))
			return
		}
		if ac.deniesCapture(s, u.Rules(), part, words) {
			return
		}
	}
	s.OK()
}

// deniesCapture writes the reply of ACL DRYRUN if a command reads a capture that the rules forbid,
// or if that cannot be determined. It reports whether it has replied.
func (ac *ACLCommands) deniesCapture(s *transport.Session, may *security.Rules, node *transport.Node, args [][]byte) bool {
	if cmd := node.Item.Data; cmd == nil || cmd.Capture&call.ReadsEntries == 0 || !may.LimitsReads() || ac.a.Node == nil {
		return false
	}
	captures, err := ac.a.Node.Captures.List(s.Context())
	if (changesCommands{}).failed(s, err) {
		return true
	}
	keys, _ := node.Spec.AppendKeys(nil, args)
	for _, c := range captures {
		named := c.DB == s.DB() && slices.ContainsFunc(keys, func(i int) bool { return string(args[i]) == c.Name })
		if named && !may.ReadsCapture(node.Spec, args, c.DB, c.Name, c.Prefixes) {
			s.BulkString("This user has no permissions to read all keys that capture '" + c.Name + "' records")
			return true
		}
	}
	return false
}

// aclGenpass implements ACL GENPASS [bits].
func aclGenpass(s *transport.Session, args [][]byte) {
	bits := int64(256)
	if len(args) > 3 {
		unknownSub(s, "ACL", args[1])
		return
	}
	if len(args) == 3 {
		n, err := strconv.ParseInt(string(args[2]), 10, 64)
		if err != nil {
			s.Error("ERR value is not an integer or out of range")
			return
		}
		if n <= 0 || n > 4096 {
			s.Error("ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096")
			return
		}
		bits = n
	}
	secret := make([]byte, 512)
	_, _ = rand.Read(secret) // never fails (crypto/rand)
	s.BulkString(hex.EncodeToString(secret)[:(bits+3)/4])
}

// aclLog implements ACL LOG [count | RESET].
func aclLog(s *transport.Session, args [][]byte) {
	count := int64(10)
	switch {
	case len(args) > 3:
		unknownSub(s, "ACL", args[1])
		return
	case len(args) == 3 && word(args[2], "RESET"):
		s.ForgetRefusals()
		s.OK()
		return
	case len(args) == 3:
		n, err := strconv.ParseInt(string(args[2]), 10, 64)
		if err != nil {
			s.Error("ERR value is not an integer or out of range")
			return
		}
		count = max(n, 0)
	}
	entries, now := s.Refusals(int(min(count, math.MaxInt32))), time.Now()
	s.Array(len(entries))
	for _, e := range entries {
		s.Map(10)
		s.BulkString("count")
		s.Int(e.Count)
		for _, pair := range [][2]string{{"reason", e.Reason.String()}, {"context", e.Context}, {"object", e.Object}, {"username", e.Username}} {
			s.BulkString(pair[0])
			s.BulkString(pair[1])
		}
		s.BulkString("age-seconds")
		s.Double(resp.AppendDouble(nil, float64(now.Sub(e.At).Milliseconds())/1000))
		s.BulkString("client-info")
		s.BulkString(e.Client)
		s.BulkString("entry-id")
		s.Int(e.ID)
		s.BulkString("timestamp-created")
		s.Int(e.Created.UnixMilli())
		s.BulkString("timestamp-last-updated")
		s.Int(e.At.UnixMilli())
	}
}

func aclHelp(s *transport.Session, _ [][]byte) {
	help(s, "ACL",
		"CAT [<category>]", "    List the categories, or the commands of one.",
		"DELUSER <username> [<username> ...]", "    Delete users and close their connections.",
		"DRYRUN <username> <command> [<arg> ...]", "    Return whether a user may run a command.",
		"GENPASS [<bits>]", "    Return a random password (256 bits).",
		"GETUSER <username>", "    Return a user's rules.",
		"LIST", "    Return all users' rules in ACL file format.",
		"LOAD", "    Read the users from the ACL file.",
		"LOG [<count> | RESET]", "    Return recently denied commands and failed logins.",
		"SAVE", "    Write the users into the ACL file.",
		"SETUSER <username> <attribute> [<attribute> ...]", "    Change a user, or create one.",
		"USERS", "    List the users' names.",
		"WHOAMI", "    Return the connection's user.")
}
