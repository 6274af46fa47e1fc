package sweep

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/test/wire"
)

// command is a command or subcommand as COMMAND DOCS describes it.
type command struct {
	name  string // in lower case; "client|kill" for a subcommand
	group string
	args  []argument
}

// argument is one element of a command's syntax.
type argument struct {
	name, kind, token                 string
	optional, multiple, multipleToken bool
	children                          []argument // for the kinds "oneof" and "block"
}

// words returns the words that start a request for the command.
func (c command) words() []string { return strings.Split(strings.ToUpper(c.name), "|") }

// fields returns the entries of a map in RESP2.
func fields(r wire.Reply) map[string]wire.Reply {
	m := map[string]wire.Reply{}
	for i := 0; i+1 < len(r.Elems); i += 2 {
		m[string(r.Elems[i].Str)] = r.Elems[i+1]
	}
	return m
}

// parseDocs returns all commands and subcommands in a reply to COMMAND DOCS, sorted by name.
func parseDocs(r wire.Reply) (all []command) {
	for name, doc := range fields(r) {
		f := fields(doc)
		all = append(all, command{name, string(f["group"].Str), parseArguments(f["arguments"])})
		all = append(all, parseDocs(f["subcommands"])...)
	}
	slices.SortFunc(all, func(a, b command) int { return strings.Compare(a.name, b.name) })
	return all
}

func parseArguments(r wire.Reply) (args []argument) {
	for _, e := range r.Elems {
		f := fields(e)
		flags := f["flags"].Strings()
		args = append(args, argument{
			name: string(f["name"].Str), kind: string(f["type"].Str), token: string(f["token"].Str),
			optional: slices.Contains(flags, "optional"), multiple: slices.Contains(flags, "multiple"),
			multipleToken: slices.Contains(flags, "multiple_token"), children: parseArguments(f["arguments"]),
		})
	}
	return args
}

// tokensOf returns all keywords in a syntax.
func tokensOf(args []argument) (tokens []string) {
	for _, a := range args {
		if a.token != "" {
			tokens = append(tokens, a.token)
		}
		tokens = append(tokens, tokensOf(a.children)...)
	}
	return tokens
}

// widest returns the largest number of alternatives of any choice in a syntax.
func widest(args []argument) (n int) {
	for _, a := range args {
		if a.kind == "oneof" {
			n = max(n, len(a.children))
		}
		n = max(n, widest(a.children))
	}
	return n
}
