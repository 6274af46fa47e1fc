package mixed

import (
	_ "embed" // For the templates.
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/quorate/quorate/fsm"
)

//go:embed commands.txt
var commandsText string

// These two sections of commands.txt have no keys of their own.
const (
	anyFamily = "any" // The templates that apply to keys of every type.
	keyless   = "keyless"
)

// template is a line of commands.txt, which explains the notation.
type template struct {
	marks string
	words []string
	write bool
}

func (t template) has(mark string) bool { return strings.Contains(t.marks, mark) }

// catalog is the content of commands.txt.
type catalog struct {
	families  []string // Without anyFamily and keyless.
	templates map[string][]template
	exempt    []string // Patterns for path.Match.
}

var loadCatalog = sync.OnceValue(func() *catalog {
	c := &catalog{templates: map[string][]template{}}
	family, marks := "", ""
	for line := range strings.Lines(commandsText) {
		switch words := strings.Fields(line); {
		case len(words) == 0 || words[0] == "#":
		case words[0] == "exempt":
			names, _, _ := strings.Cut(line, ":")
			c.exempt = append(c.exempt, strings.Fields(names)[1:]...)
		case words[0][0] == '[':
			family, marks = strings.Trim(words[0], "[]"), strings.Join(words[1:], "")
			if family != anyFamily && family != keyless {
				c.families = append(c.families, family)
			}
		default:
			c.templates[family] = append(c.templates[family], parseTemplate(marks, words))
		}
	}
	return c
})

func parseTemplate(marks string, words []string) template {
	if strings.Trim(words[0], "~?*!%+=^&@/:") == "" {
		marks, words = marks+words[0], words[1:]
	}
	cmd := fsm.CommandNamed(arguments(words)) // It is nil for the commands that a session runs itself.
	return template{marks: marks, words: words, write: cmd != nil && cmd.Write != nil}
}

func arguments(words []string) (args [][]byte) {
	for _, word := range words {
		args = append(args, []byte(word))
	}
	return args
}

// CheckCommands compares commands.txt with the server's commands, which have names such as "GET" and
// "XINFO|GROUPS". It reports each one without a template or an exemption, and each line for none.
func CheckCommands(names []string) (problems []error) {
	covered := map[string]bool{}
	for _, templates := range loadCatalog().templates {
		for _, t := range templates {
			if covered[t.words[0]] = true; len(t.words) > 1 {
				covered[t.words[0]+"|"+t.words[1]] = true
			}
			if !slices.Contains(names, t.words[0]) {
				problems = append(problems, fmt.Errorf("the template %v matches no command", t.words))
			}
		}
	}
	for _, pattern := range loadCatalog().exempt {
		used := false
		for _, name := range names {
			if matches, _ := path.Match(pattern, name); matches { // A malformed pattern matches nothing.
				covered[name], used = true, true
			}
		}
		if !used {
			problems = append(problems, fmt.Errorf("the exemption of %s matches no command", pattern))
		}
	}
	for _, name := range names {
		container := slices.ContainsFunc(names, func(sub string) bool { return strings.HasPrefix(sub, name+"|") })
		if !covered[name] && !container {
			problems = append(problems, fmt.Errorf("%s needs a template or an exemption in commands.txt", name))
		}
	}
	return problems
}
