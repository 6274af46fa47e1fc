package admin

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/transport"
)

// This file implements the commands that manage change capture (docs/changes.md). A capture records
// every change to the keys with given prefixes in a stream, which clients read with the ordinary
// stream commands. The stream's key is the capture's name. The handlers here parse arguments and
// check the feature level, which shows whether all nodes and regions support captures.
// node.Captures does the rest.

// changesCommands implements CHANGES. It is not a data command, because it involves all shards.
type changesCommands struct{ a *Admin }

func (c changesCommands) command() *transport.Command {
	const since = "0.7.0"
	stream := func(flags command.KeyFlags) []command.KeySpec {
		return []command.KeySpec{{Flags: flags, Pos: 2, Step: 1}}
	}
	subs := []*transport.Command{
		{Run: c.create, Spec: command.Spec{
			Name: "CREATE", Arity: -3, Flags: command.Write | command.Admin, Keys: stream(command.KeyRW | command.KeyInsert),
			Syntax:  "key [PREFIX prefix [PREFIX prefix ...]] [VALUES bytes] [KEEP bytes]",
			Summary: "Creates a stream that receives every change to the matching keys.",
		}},
		{Run: c.drop, Spec: command.Spec{
			Name: "DROP", Arity: 3, Flags: command.Write | command.Admin, Keys: stream(command.KeyRM | command.KeyDelete),
			Syntax: "key", Summary: "Removes a capture and its stream.",
		}},
		{Run: c.head, Spec: command.Spec{
			Name: "HEAD", Arity: 3, Flags: command.ReadOnly, ACL: command.Stream, Keys: stream(command.KeyRO | command.KeyAccess),
			Syntax: "key", Summary: "Returns a stream ID that covers all acknowledged changes.",
		}},
		{Run: c.list, Spec: command.Spec{
			Name: "LIST", Arity: 2, Flags: command.ReadOnly, ACL: command.Stream,
			Summary: "Returns the definition and state of each capture.",
		}},
	}
	var lines []string
	for _, sub := range subs {
		sub.Flags |= command.NoScript | command.NoMulti
		sub.Group, sub.Since, sub.Complexity = "stream", since, "O(N) where N is the number of shards"
		lines = append(lines, strings.TrimSpace(sub.Name+" "+sub.Syntax), "    "+sub.Summary)
	}
	return &transport.Command{
		Spec: command.Spec{
			Name: "CHANGES", Arity: -2, Group: "stream", Since: since, Complexity: "Depends on subcommand.",
			Summary: "A container for change capture commands.",
			Differs: "This command is specific to Quorate. See [Change capture](changes.md).\n" +
				"An ACL selector with the channel `quorate:changes|create` or `quorate:changes|drop` " +
				"allows that subcommand for the selector's keys. The manager uses such selectors.",
		},
		Sub: append(subs, &transport.Command{
			Run:  func(s *transport.Session, _ [][]byte) { help(s, "CHANGES", lines...) },
			Spec: helpSpec("stream", since, command.Loading|command.Stale),
		}),
	}
}

// hasCaptureLevel writes an error unless all nodes support captures.
func hasCaptureLevel(s *transport.Session) bool {
	refusal := s.NeedsLevel("CHANGES", rules.Captures)
	if refusal != "" {
		s.Error(refusal)
	}
	return refusal == ""
}

// failed writes the error of a method of node.Captures, and reports whether there was one.
func (changesCommands) failed(s *transport.Session, err error) bool {
	if err != nil {
		s.Error(strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	return err != nil
}

// parseCapture reads the arguments of CHANGES CREATE.
func parseCapture(db int, args [][]byte) (*catalog.Capture, error) {
	def := &catalog.Capture{DB: db, Name: string(args[2]), Keep: catalog.DefaultKeep}
	sizes := map[string]*int64{"VALUES": &def.Values, "KEEP": &def.Keep}
	for option := range slices.Chunk(args[3:], 2) {
		name := strings.ToUpper(string(option[0]))
		switch size := sizes[name]; {
		case len(option) < 2 || size == nil && name != "PREFIX":
			return nil, fmt.Errorf("syntax error at %.40q: use [PREFIX prefix]... [VALUES bytes] [KEEP bytes]", option[0])
		case size == nil:
			def.Prefixes = append(def.Prefixes, string(option[1]))
		default:
			n, err := config.ParseMemory(string(option[1]))
			if err != nil || len(option[1]) == 0 {
				return nil, fmt.Errorf("invalid %s %.40q: use a size such as 4096 or 64kb", name, option[1])
			}
			*size, sizes[name] = n, nil
		}
	}
	slices.Sort(def.Prefixes)
	if def.Prefixes = slices.Compact(def.Prefixes); slices.Contains(def.Prefixes, "") {
		def.Prefixes = nil
	}
	return def, def.Check()
}

func (c changesCommands) create(s *transport.Session, args [][]byte) {
	switch def, err := parseCapture(s.DB(), args); {
	case err != nil:
		s.Error("ERR " + err.Error())
	case !hasCaptureLevel(s):
	case c.a.Regions != nil && c.a.Regions.AnyLacks(rules.Captures):
		s.Error("ERR CHANGES CREATE needs feature level 7 in all regions: upgrade the other regions first")
	case !c.failed(s, c.a.Node.Captures.Create(s.Context(), def, c.a.Config.Current().MaxMemory)):
		s.OK()
	}
}

func (c changesCommands) drop(s *transport.Session, args [][]byte) {
	if !hasCaptureLevel(s) {
		return
	}
	if existed, err := c.a.Node.Captures.Drop(s.Context(), s.DB(), string(args[2])); !c.failed(s, err) {
		s.Bool(existed)
	}
}

func (c changesCommands) head(s *transport.Session, args [][]byte) {
	if !hasCaptureLevel(s) {
		return
	}
	local, err := c.a.Node.Captures.Head(s.Context(), s.DB(), string(args[2]))
	id := local.String()
	if errors.Is(err, node.ErrCaptureSecondary) && c.a.Regions != nil {
		id, err = c.a.Regions.ForwardHead(s.Context(), s.DB(), args[2])
	}
	if !c.failed(s, err) {
		s.BulkString(id)
	}
}

func (c changesCommands) list(s *transport.Session, _ [][]byte) {
	if all, err := c.a.Node.Captures.List(s.Context()); !c.failed(s, err) {
		s.Array(len(all))
		for i := range all {
			writeCapture(s, &all[i])
		}
	}
}

func writeCapture(s *transport.Session, c *node.CaptureInfo) {
	text := func(name, value string) {
		s.BulkString(name)
		s.BulkString(value)
	}
	number := func(name string, value int64) {
		s.BulkString(name)
		s.Int(value)
	}
	s.Map(10)
	text("name", c.Name)
	number("db", int64(c.DB))
	s.BulkString("prefixes")
	s.Array(len(c.Prefixes))
	for _, p := range c.Prefixes {
		s.BulkString(p)
	}
	number("values", c.Values)
	number("keep", c.Keep)
	text("state", c.State)
	number("length", int64(c.Length))
	text("last-id", c.LastID.String())
	number("backlog", int64(c.Backlog))
	number("resets", int64(c.Position.Resets))
}
