package mixed

import (
	_ "embed" // For the templates.
	"slices"
	"strings"
	"sync"

	"github.com/quorate/quorate/fsm"
)

//go:embed commands.txt
var commandsText string

// anyFamily has the templates that apply to keys of every type.
const anyFamily = "any"

// template is a line of commands.txt, which explains the notation.
type template struct {
	marks string
	words []string
	name  string // Such as "GET" or "XINFO|GROUPS".
	write bool
}

func (t template) has(mark string) bool { return strings.Contains(t.marks, mark) }

// catalog is the content of commands.txt.
type catalog struct {
	families  []string // Without anyFamily.
	templates map[string][]template
	exempt    []string // Patterns for path.Match.
}

var loadCatalog = sync.OnceValue(func() *catalog {
	c := &catalog{templates: map[string][]template{}}
	family := ""
	for line := range strings.Lines(commandsText) {
		switch words := strings.Fields(line); {
		case len(words) == 0 || words[0] == "#":
		case words[0] == "exempt":
			names, _, _ := strings.Cut(line, ":")
			c.exempt = append(c.exempt, strings.Fields(names)[1:]...)
		case words[0][0] == '[':
			if family = strings.Trim(words[0], "[]"); family != anyFamily {
				c.families = append(c.families, family)
			}
		default:
			c.templates[family] = append(c.templates[family], parseTemplate(words))
		}
	}
	return c
})

func parseTemplate(words []string) (t template) {
	if strings.Trim(words[0], "~?*!%") == "" {
		t.marks, words = words[0], words[1:]
	}
	t.words, t.name = words, words[0]
	var args [][]byte
	for _, word := range words {
		args = append(args, []byte(word))
	}
	cmd := fsm.CommandNamed(args)
	if cmd == nil {
		panic("commands.txt: unknown command " + t.name)
	}
	if !strings.EqualFold(cmd.Name, t.name) {
		t.name += "|" + cmd.Name
	}
	t.write = cmd.Write != nil
	return t
}

// Commands returns the names of all commands that have a template, such as "XINFO|GROUPS".
func Commands() (names []string) {
	for _, templates := range loadCatalog().templates {
		for _, t := range templates {
			names = append(names, t.name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
