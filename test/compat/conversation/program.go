package conversation

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// program is a conversation that can run on any topology. It is not modified once generated.
type program struct {
	strict  bool   // whether to set quorate-pipeline-order to strict
	events  string // the value of notify-keyspace-events
	clients []client
	steps   []step
	phase   *phase            // runs after the steps; may be nil
	scripts map[string]string // script sources by SHA-1, for printing
}

// client describes one connection.
type client struct {
	name       string
	node       int // 0 is the topology's entry node; 1 and 2 are the other nodes, if there are any
	resp3      bool
	subscriber bool     // may subscribe, and so receive messages in RESP2
	tracking   []string // the arguments of CLIENT TRACKING; nil if tracking is off
	redirect   string   // the client that receives this client's invalidations
}

// step is one pipeline from one client.
type step struct {
	client  string
	units   []unit
	waits   []wait // blocking commands that are sent before the pipeline and released after it
	serial  bool   // wait for each unit, and for the clients that it wakes, before the next unit
	barrier bool   // afterwards, all listening clients send PING and their pushes are compared
}

// unit is a single command, a transaction from MULTI to EXEC, or commands around a sleep.
type unit []command

// command is a command name followed by its arguments.
type command []string

// wait is a blocking command without a timeout.
type wait struct {
	client string
	cmd    command
}

// sleep is a pseudo-command. The client reads all outstanding replies, and then sleeps for the
// duration in the argument so that a key expires.
const sleep = "(sleep)"

// listens reports whether the client can receive pushes.
func (c client) listens() bool { return c.subscriber || c.tracking != nil && c.redirect == "" }

func (c client) String() string {
	text := fmt.Sprintf("%s: node %d", c.name, c.node)
	if c.resp3 {
		text += ", RESP3"
	}
	if c.tracking != nil {
		text += ", CLIENT TRACKING " + strings.Join(c.tracking, " ")
	}
	if c.redirect != "" {
		text += " REDIRECT " + c.redirect
	}
	return text
}

// commands returns the commands of all units in order.
func (s step) commands() []command { return slices.Concat(s.units...) }

// readsStream reports whether the step has XREAD or XREADGROUP.
func (s step) readsStream() bool {
	reads := func(c command) bool { return strings.HasPrefix(c[0], "XREAD") }
	return slices.ContainsFunc(s.commands(), reads) || slices.ContainsFunc(s.waits, func(w wait) bool { return reads(w.cmd) })
}

// firstKey returns the first key that the unit declares, or "" if there is none. All generated
// keys, and no other arguments, begin with a hash tag.
func (u unit) firstKey() string {
	for _, arg := range slices.Concat(u...) {
		if strings.HasPrefix(arg, "{") {
			return arg
		}
	}
	return ""
}

// source returns the source of the script or function that c calls, or "".
func (p *program) source(c command) string {
	switch c[0] {
	case "EVAL", "EVAL_RO":
		return c[1]
	case "EVALSHA", "EVALSHA_RO":
		return p.scripts[c[1]]
	case "FCALL", "FCALL_RO":
		return scriptSource(c[1], 0)
	case "SCRIPT":
		return c[2]
	}
	return ""
}

// format returns c in one line, with the script's name in place of its source or digest.
func (p *program) format(c command) string {
	const maxArgs = 40
	words := slices.Clone(c)
	if source := p.source(c); source != "" {
		at := 1
		if c[0] == "SCRIPT" {
			at = 2
		}
		words[at] = "<" + scriptTitle(source) + ">"
	}
	if len(words) > maxArgs {
		words = slices.Concat(words[:5], command{"..."}, words[len(words)-2:])
	}
	return strings.Join(words, " ")
}

// String lists the clients, the steps and the scripts that the steps call.
func (p *program) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "  notify-keyspace-events %q, strict order requested: %v\n", p.events, p.strict)
	for _, c := range p.clients {
		fmt.Fprintf(&b, "  client %s\n", c)
	}
	used := map[string]bool{}
	for _, s := range p.steps {
		for _, w := range s.waits {
			fmt.Fprintf(&b, "  %s> %s (stays blocked)\n", w.client, p.format(w.cmd))
		}
		var texts []string
		for _, c := range s.commands() {
			texts = append(texts, p.format(c))
			if source := p.source(c); source != "" {
				used[scriptName(source)] = true
			}
		}
		fmt.Fprintf(&b, "  %s> %s", s.client, strings.Join(texts, " | "))
		if s.serial {
			b.WriteString(" (not pipelined)")
		}
		if b.WriteString("\n"); s.barrier {
			b.WriteString("  (barrier)\n")
		}
	}
	if p.phase != nil {
		fmt.Fprintf(&b, "  concurrent phase %q: %s\n", p.phase.name, p.phase.invariant)
	}
	for _, name := range slices.Sorted(maps.Keys(used)) {
		fmt.Fprintf(&b, "  <%s> is: %s\n", name, strings.Join(strings.Fields(scripts[name].body), " "))
	}
	return b.String()
}
