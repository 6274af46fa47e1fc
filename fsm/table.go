package fsm

import (
	"cmp"
	"slices"
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/security"
)

// commandTable finds commands by name. Sessions, scripts, log entries and other nodes may each name
// a different subset of the commands, so each has its own lookup function on this one table.
type commandTable struct {
	// byName is indexed by the upper-case name. A subcommand's name follows that of its container,
	// as in "XGROUP CREATE".
	byName map[string]*Command
	names  map[*Command]string

	clients []*Command // The top-level client commands, in the order of registration.
}

// table contains the client commands and the internal ones. Only initialization changes it.
var table = commandTable{byName: map[string]*Command{}, names: map[*Command]string{}}

// The table is filled here, not in its declaration, because some handlers look up commands.
func init() {
	for _, family := range commands.Families() {
		Register(family)
	}
	Register(call.Family{Commands: slices.Concat(
		dumpCommands, serverCommands, onceCommands, leaseCommands, fenceCommands, scriptCommands, functionCommands)})
	for _, c := range slices.Concat(internalCommands, lendingCommands, regionCommands) {
		table.add(c.Name, c)
	}
}

// Register adds the commands and value types of a family. The built-in families are already
// registered. It must be called before any machine or server is created, and identically on all
// nodes. It panics if a name is taken.
func Register(family call.Family) {
	for _, t := range family.Types {
		keyspace.RegisterObjectType(t)
		relinkers[t] = family.Relink
	}
	for _, c := range family.Commands {
		table.add(c.Name, c)
		table.clients = append(table.clients, c)
	}
}

// add enters a command and its subcommands. It panics if the name is taken.
func (t *commandTable) add(name string, c *Command) {
	if t.byName[name] != nil {
		panic("fsm: duplicate command " + name)
	}
	t.byName[name], t.names[c] = c, name
	for _, sub := range c.Sub {
		t.add(name+" "+sub.Name, sub)
	}
}

// find returns the command or subcommand that args name, or nil. It does not allocate, because
// replicas call it for every command of every entry.
func (t *commandTable) find(args [][]byte) *Command {
	if len(args) == 0 {
		return nil
	}
	var buf [64]byte
	name := appendUpper(buf[:0], args[0])
	c := t.byName[string(name)]
	if c != nil && len(c.Sub) > 0 && len(args) > 1 {
		return t.byName[string(appendUpper(append(name, ' '), args[1]))]
	}
	return c
}

// Commands returns all data commands that clients can call.
func Commands() []*Command { return slices.Clone(table.clients) }

// isInternal reports whether c is an internal command, which no client or script can call.
func isInternal(c *Command) bool { return strings.HasPrefix(c.Name, "#") }

// lookupCommand returns the client command that args name, or nil.
func lookupCommand(args [][]byte) *Command {
	if c := table.find(args); c != nil && !isInternal(c) {
		return c
	}
	return nil
}

// findWrite returns the write command that args name in a log entry, or nil.
func findWrite(args [][]byte) *Command { return loggedForm(table.find(args)) }

// writeNamed is findWrite for a name in upper case.
func writeNamed(name string) *Command { return loggedForm(table.byName[name]) }

// loggedForm returns the command that runs for c in a log entry, or nil if c is never logged.
func loggedForm(c *Command) *Command {
	if c == nil || c.Write != nil {
		return c
	}
	return c.Logged
}

// CommandOf returns the command with the given name if another node may forward it, and otherwise
// nil. The name is in upper case, and includes the container, as in "SCRIPT EXISTS".
func CommandOf(name string) *Command {
	if c := table.byName[name]; c != nil && (!isInternal(c) || c.Forwardable) {
		return c
	}
	return nil
}

// nameOf is the inverse of CommandOf.
func nameOf(c *Command) string {
	// The read-only variants that Command.For returns are not in the table, and use their own name.
	return cmp.Or(table.names[c], c.Name)
}

// ownCommands lists the client commands for ACL rules, if Options.Commands is not set.
func ownCommands() *security.Commands {
	t := command.NewTable[struct{}]()
	for _, c := range Commands() {
		spec := c.Spec
		spec.Subs = nil
		n := t.Add(&spec, struct{}{})
		for _, s := range c.Sub {
			sub := s.Spec
			n.AddSub(&sub, struct{}{})
		}
	}
	var top []*command.Spec
	for _, n := range t.All() {
		top = append(top, n.Spec)
	}
	return security.NewCommands(top)
}

// appendUpper appends word in upper case. It drops what exceeds the capacity of dst, which is longer
// than any command's name.
func appendUpper(dst, word []byte) []byte {
	for _, c := range word {
		if len(dst) == cap(dst) {
			break
		}
		if 'a' <= c && c <= 'z' {
			c -= 'a' - 'A'
		}
		dst = append(dst, c)
	}
	return dst
}
