package mixed

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/test/wire"
)

// Program is a sequence of pipelines. It is not modified once it has been generated.
type Program struct {
	clients []client
	steps   []step
	keys    []string // All keys that it can create.
	db      int
	slow    bool // It pauses before each step, so that its sessions live through faults.
}

// databases returns those in which the program can create keys.
func (p *Program) databases() []int {
	if p.db <= sharedDB {
		return []int{p.db}
	}
	return []int{p.db, p.db + 1}
}

// Portable reports whether Valkey can be the oracle for the program.
func (p *Program) Portable() bool {
	special := func(u unit) bool { return u.wrapper != nil || u.has("+") }
	return !slices.ContainsFunc(p.steps, func(s step) bool { return slices.ContainsFunc(s.units, special) })
}

// client describes a connection.
type client struct {
	node     int // Modulo the number of nodes.
	resp3    bool
	tracking bool
	limited  bool // It logs in as limitedUser.
}

// step is a pipeline.
type step struct {
	client int
	units  []unit
	marked bool // ECHO commands follow, which reveal a missing or an extra reply.
}

// unit is a command or a transaction. It takes effect as a whole or not at all.
type unit struct {
	calls   []call
	multi   bool
	discard bool     // The transaction ends with DISCARD.
	wrapper []string // The arguments of ONCE and FENCE in front of the command or of MULTI.
}

// call is a command. Arguments that start with "$" are replaced when it is sent; see session.fill.
type call struct {
	args   []string
	keys   []string
	marks  string // As in commands.txt.
	write  bool
	inner  []call // The commands that it runs, if it calls scriptBody.
	forged string // The text of an error of the server that this script returns as its own.
}

func (c call) usesUndeclaredKeys() bool {
	undeclared := func(key string) bool { return !slices.Contains(c.keys, key) }
	return slices.ContainsFunc(c.inner, func(inner call) bool {
		return strings.Contains(inner.marks, "*") || slices.ContainsFunc(inner.keys, undeclared)
	})
}

func (u unit) any(test func(call) bool) bool {
	return slices.ContainsFunc(u.calls, func(c call) bool { return test(c) || slices.ContainsFunc(c.inner, test) })
}

// has reports whether one of the unit's commands has a mark of commands.txt.
func (u unit) has(mark string) bool {
	return u.any(func(c call) bool { return strings.Contains(c.marks, mark) })
}

// hasScriptAndAllKeys reports whether the unit is a transaction with a script and a command for all keys.
func (u unit) hasScriptAndAllKeys() bool {
	return u.multi && u.has("*") && slices.ContainsFunc(u.calls, func(c call) bool { return c.inner != nil })
}

// hasWritingScript reports whether the unit has a script that calls a write.
func (u unit) hasWritingScript() bool {
	return slices.ContainsFunc(u.calls, func(c call) bool { return c.forged != "" || unit{calls: c.inner}.writes() })
}

// hasScriptForAllKeys reports whether the unit has a script that calls a command such as KEYS.
func (u unit) hasScriptForAllKeys() bool {
	return slices.ContainsFunc(u.calls, func(c call) bool { return unit{calls: c.inner}.has("*") })
}

// commutes reports whether two units are plain commands that use different keys, so that their order
// cannot matter.
func (u unit) commutes(other unit) bool {
	plain := func(u unit) bool {
		return !u.multi && u.wrapper == nil && len(u.calls) == 1 && u.calls[0].inner == nil && len(u.calls[0].keys) > 0 && !u.has("*")
	}
	return plain(u) && plain(other) && !slices.ContainsFunc(u.calls[0].keys, func(key string) bool { return slices.Contains(other.calls[0].keys, key) })
}

func (u unit) writes() bool { return u.any(func(c call) bool { return c.write }) }

func (u unit) is(name string) bool { return !u.multi && u.calls[0].args[0] == name }

// commands returns what the client sends.
func (u unit) commands() (all [][]string) {
	if !u.multi {
		return [][]string{slices.Concat(u.wrapper, u.calls[0].args)}
	}
	all = append(all, slices.Concat(u.wrapper, []string{"MULTI"}))
	for _, c := range u.calls {
		all = append(all, c.args)
	}
	if u.discard {
		return append(all, []string{"DISCARD"})
	}
	return append(all, []string{"EXEC"})
}

// result returns the comparable part of the reply to the unit's last command.
func (u unit) result(r wire.Reply) string {
	if u.multi {
		return call{inner: u.calls}.result(r)
	}
	return u.calls[0].result(r)
}

func (c call) result(r wire.Reply) string {
	switch {
	case r.Null:
		return "null"
	case strings.Contains(c.marks, "?") && !r.IsError():
		return string(r.Kind) + "?"
	case !r.IsAggregate():
		return string(r.Kind) + string(r.Str)
	}
	parts := make([]string, len(r.Elems))
	for i, e := range r.Elems {
		var of call
		if len(c.inner) == len(r.Elems) {
			of = c.inner[i]
		}
		parts[i] = of.result(e)
	}
	if strings.Contains(c.marks, "~") {
		slices.Sort(parts)
	}
	return string(r.Kind) + "[" + strings.Join(parts, " ") + "]"
}

// withErrorCodes returns a reply in which each error is reduced to its code.
func withErrorCodes(r wire.Reply) wire.Reply {
	if r.IsError() {
		r.Str = []byte(errorCode(r))
	}
	r.Elems = slices.Clone(r.Elems)
	for i, e := range r.Elems {
		r.Elems[i] = withErrorCodes(e)
	}
	return r
}

func errorCode(r wire.Reply) string {
	code, _, _ := strings.Cut(string(r.Str), " ")
	return code
}

// String returns the unit in one line, with short names for scripts and long values.
func (u unit) String() string {
	var commands []string
	for k, args := range u.commands() {
		words, script := slices.Clone(args), "<run>"
		if u.multi {
			k--
		}
		if k >= 0 && k < len(u.calls) && u.calls[k].usesUndeclaredKeys() {
			script = "<run-undeclared>"
		}
		for i, word := range words {
			switch {
			case strings.HasPrefix(word, scriptBody) || word == scriptDigest || word == "run" || word == "run_ro":
				words[i] = script
			case strings.HasPrefix(word, forgeryBody):
				words[i] = "<append-and-return>"
			case len(word) > 70:
				words[i] = fmt.Sprintf("%.8s...(%d)", word, len(word))
			case strings.Contains(word, " "):
				words[i] = strconv.Quote(word)
			}
		}
		commands = append(commands, strings.Join(words, " "))
	}
	return strings.Join(commands, "; ")
}

// String lists the steps. "|" separates the units of a pipeline.
func (p *Program) String() string {
	var b strings.Builder
	for _, s := range p.steps {
		var units []string
		for _, u := range s.units {
			units = append(units, u.String())
		}
		fmt.Fprintf(&b, "  client %d %+v> %s\n", s.client, p.clients[s.client], strings.Join(units, " | "))
	}
	return b.String()
}
