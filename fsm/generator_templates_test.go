package fsm

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
)

// The syntax of most module commands says too little about valid arguments, so the generator takes
// them from testdata/generator/*.templates. Each line there is a command. In a word, "|" separates
// alternatives and "~" the arguments of one alternative, which may be empty. $key stands for a key.

var templates = sync.OnceValue(func() map[string][][]string {
	all := map[string][][]string{}
	files, _ := filepath.Glob("testdata/generator/*.templates") // The pattern is valid.
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			panic(err)
		}
		for line := range strings.Lines(string(text)) {
			if words := strings.Fields(line); len(words) > 0 {
				all[words[0]] = append(all[words[0]], words)
			}
		}
	}
	return all
})

func (g *generator) fromTemplate(c *Command) (args [][]byte) {
	lines := templates()[c.Name]
	for _, word := range lines[g.r.IntN(len(lines))] {
		choices := strings.Split(word, "|")
		for arg := range strings.FieldsFuncSeq(choices[g.r.IntN(len(choices))], func(c rune) bool { return c == '~' }) {
			if arg == "$key" {
				arg = string(g.key(c, g.tag))
			}
			args = append(args, []byte(arg))
		}
	}
	return args
}

// keyGroup names the keys that have the type of a command.
func keyGroup(c *Command) string {
	switch prefix, _, dotted := strings.Cut(c.Name, "."); {
	case templates()[c.Name] == nil:
		return c.Group
	case dotted:
		return strings.ToLower(prefix)
	}
	return "vectorset"
}
