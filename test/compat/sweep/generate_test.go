package sweep

import (
	"math/rand/v2"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// generator builds requests for one server.
type generator struct {
	*rand.Rand
	addrs    []string // of the test's servers
	nodes    []string // their IDs
	path     string   // in the test's directory
	tag      string   // prefix of all keys
	payloads []string // replies to DUMP and FUNCTION DUMP
	data     []command
	fixed    map[string]string // valid values that depend on the server, by the name of the argument
	brief    bool              // fewer requests for each command

	// State of the request that is being built.
	cmd      command
	boundary bool // some values are boundary values
	choice   int  // alternative to take at the first choices; below 0: a random one
	repeats  int  // length of the next list, as announced by an argument such as numkeys
	port     string
}

func pick[T any](g *generator, from []T) T { return from[g.IntN(len(from))] }

// requests returns valid, boundary and wrong requests for a command. The first is a valid one.
func (g *generator) requests(c command) (all [][]string) {
	if !slices.Contains(templatesOnly, c.name) {
		valid, others := max(2, widest(c.args)), min(1+2*len(c.args), 5)
		if g.brief {
			if others = 1; dataCommands[c.name] {
				valid = 2
			}
		}
		for i := range valid {
			all = append(all, g.build(c, false, i))
		}
		for range others {
			all = append(all, g.build(c, true, -1), g.spoil(c, g.build(c, false, -1)))
		}
	}
	for _, template := range templates[c.name] {
		all = append(all, append(c.words(), g.expand(template)...))
	}
	return all
}

// build returns a request that follows the command's syntax.
func (g *generator) build(c command, boundary bool, choice int) []string {
	g.cmd, g.boundary, g.choice, g.repeats, g.port = c, boundary, choice, 0, ""
	return g.appendAll(c.words(), c.args)
}

func (g *generator) appendAll(out []string, args []argument) []string {
	for i, a := range args {
		if a.optional && g.repeats == 0 && g.IntN(2) == 0 {
			continue
		}
		n := 1
		if a.multiple {
			if n, g.repeats = g.repeats, 0; n == 0 {
				n = 1 + g.IntN(2)
			}
		}
		for j := range n {
			if a.token != "" && (j == 0 || a.multipleToken) {
				out = append(out, strings.Trim(a.token, `"`))
			}
			switch a.kind {
			case "pure-token":
			case "block":
				out = g.appendAll(out, a.children)
			case "oneof":
				k := g.IntN(len(a.children))
				if g.choice >= 0 {
					k = g.choice % len(a.children)
				}
				out = g.appendAll(out, a.children[k:k+1])
			default:
				out = append(out, g.value(a, i+1 < len(args) && isPort(args[i+1])))
			}
		}
	}
	return out
}

func isPort(a argument) bool { return a.name == "port" && !a.optional && a.token == "" }

// value returns a value for an argument. beforePort says that a port is certain to follow.
func (g *generator) value(a argument, beforePort bool) string {
	if confined(g.cmd.name) {
		return g.confinedValue(a, beforePort)
	}
	if g.boundary && g.IntN(2) == 0 {
		switch {
		case a.kind == "key":
			return g.key()
		case a.kind == "integer" || a.kind == "unix-time" || g.IntN(3) == 0:
			return pick(g, integers)
		}
		return pick(g, oddWords)
	}
	if value, ok := g.fixed[a.name]; ok {
		return value
	}
	for _, name := range []string{g.cmd.group + " " + a.name, a.name} {
		if values := validValues[name]; values != nil {
			return pick(g, values)
		}
	}
	switch {
	case a.kind == "key" && slices.Contains(keyNames, g.cmd.group):
		return g.tag + g.cmd.group
	case a.kind == "key":
		return g.key()
	case a.name == "numkeys" || a.name == "numfields" || a.name == "numids":
		g.repeats = 1 + g.IntN(2)
		return strconv.Itoa(g.repeats)
	case a.name == "node-id":
		return pick(g, g.nodes)
	case a.name == "ip:port":
		return pick(g, g.addrs)
	case a.name == "serialized-value":
		return pick(g, g.payloads)
	case a.kind == "integer" || a.kind == "double" || a.kind == "unix-time":
		return pick(g, []string{"1", "1", "2"})
	}
	return pick(g, []string{"a", "a", "1"})
}

var (
	addressName = regexp.MustCompile(`host|addr|ip|url|endpoint`)
	pathName    = regexp.MustCompile(`path|file|dir`)
)

// confinedValue returns a value that is safe whatever the command does with it. A string of unknown
// meaning gets the address of one of the test's servers: as a host or port it is malformed, and as
// a path it is inside the server's directory.
func (g *generator) confinedValue(a argument, beforePort bool) string {
	switch {
	case beforePort:
		var host string
		host, g.port, _ = net.SplitHostPort(pick(g, g.addrs))
		return host
	case a.name == "port" && g.port != "":
		return g.port
	case pathName.MatchString(a.name):
		return g.path
	case strings.Contains(a.name, "port") || addressName.MatchString(a.name):
	case a.name == "timeout" || a.name == "milliseconds":
		return "100"
	case a.kind == "key":
		return g.key()
	case a.kind == "integer" && g.boundary:
		return pick(g, integers)
	case a.kind == "integer":
		return "1"
	}
	return pick(g, g.addrs)
}

func (g *generator) key() string { return g.tag + pick(g, keyNames) }

// spoil makes a request wrong, or at least unusual. It keeps the command's name.
func (g *generator) spoil(c command, request []string) []string {
	first := len(c.words())
	at := first + g.IntN(len(request)-first+1)
	if at < len(request) && g.IntN(3) == 0 {
		return request[:at]
	}
	if confined(c.name) {
		if len(c.args) > 0 {
			return request[:at] // an extra word could fill an optional argument that was left out
		}
		return append(request, pick(g, g.addrs))
	}
	word := pick(g, pick(g, [][]string{integers, oddWords, append(tokensOf(c.args), "none")}))
	switch how := g.IntN(3); {
	case at == len(request) || how == 0:
		return slices.Insert(request, at, word)
	case how == 1:
		return slices.Delete(request, at, at+1)
	}
	request[at] = word
	return request
}

// expand fills in the placeholders of a template.
func (g *generator) expand(template string) (out []string) {
	addr := pick(g, g.addrs)
	host, port, _ := net.SplitHostPort(addr)
	for word := range strings.FieldsSeq(template) {
		values, isPlaceholder := map[string][]string{
			"{addr}": {addr}, "{host}": {host}, "{port}": {port}, "{hostport}": {host, port},
			"{node}": {pick(g, g.nodes)}, "{key}": {g.key()}, "{empty}": {""},
			"{int}": {pick(g, integers)}, "{word}": {pick(g, oddWords)},
		}[word]
		switch {
		case word == "{request}" && len(g.data) > 0:
			c := pick(g, g.data)
			values = g.spoil(c, g.build(c, true, -1))
		case !isPlaceholder:
			values = []string{word}
		}
		out = append(out, values...)
	}
	return out
}

// settingValues returns the values to try for a setting with the given current value.
func (g *generator) settingValues(name, current string) []string {
	_, err := strconv.ParseInt(current, 10, 64)
	switch {
	case localSettings[name] != nil:
		return localSettings[name]
	case socketSetting.MatchString(name):
	case err == nil:
		return []string{pick(g, integers), pick(g, oddWords)}
	case current == "yes":
		return []string{"no"}
	case current == "no":
		return []string{"yes"}
	}
	return []string{current}
}

// TestNewCommandsAreConfined checks that a command that this package does not know gets no host,
// port or path but the test's own.
func TestNewCommandsAreConfined(t *testing.T) {
	g := &generator{Rand: rand.New(rand.NewPCG(1, 2)), addrs: []string{"127.0.0.1:7777"}, path: "/own"}
	c := command{name: "future", args: []argument{
		{name: "target", kind: "string"}, {name: "host", kind: "string"}, {name: "port", kind: "integer"},
		{name: "bus-port", kind: "integer", optional: true}, {name: "file", kind: "string", optional: true},
		{name: "ip", kind: "string", multiple: true},
	}}
	allowed := regexp.MustCompile(`^FUTURE( 127.0.0.1:7777( 127.0.0.1( 7777( 127.0.0.1:7777| /own)*)?)?)?$`)
	for range 200 {
		for _, request := range g.requests(c) {
			if line := strings.Join(request, " "); !allowed.MatchString(line) {
				t.Fatalf("unconfined request: %s", line)
			}
		}
	}
	for name, current := range map[string]string{"future-url": "", "future-port": "0", "dir": "/own"} {
		if got := g.settingValues(name, current); !slices.Equal(got, []string{current}) {
			t.Errorf("%s gets the values %q", name, got)
		}
	}
}
