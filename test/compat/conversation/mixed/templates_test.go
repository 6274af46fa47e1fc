package mixed

import (
	"math/rand/v2"
	"path"
	"slices"
	"testing"

	"github.com/quorate/quorate/fsm"
)

// TestEveryCommand fails for a command of the table that commands.txt does not mention.
func TestEveryCommand(t *testing.T) {
	covered, used := Commands(), map[string]bool{}
	for _, cmd := range fsm.Commands() {
		names := []string{cmd.Name}
		if len(cmd.Sub) > 0 {
			names = nil
		}
		for _, sub := range cmd.Sub {
			names = append(names, cmd.Name+"|"+sub.Name)
		}
		for _, name := range names {
			exempt := false
			for _, pattern := range loadCatalog().exempt {
				if matches, _ := path.Match(pattern, name); matches {
					exempt, used[pattern] = true, true
				}
			}
			if exempt == slices.Contains(covered, name) {
				t.Errorf("%s needs either a template or an exemption in commands.txt", name)
			}
		}
	}
	for _, pattern := range loadCatalog().exempt {
		if !used[pattern] {
			t.Errorf("the exemption of %s matches no command", pattern)
		}
	}
}

// TestEveryContext checks that each command occurs alone, in a transaction and in a
// script, and that each write occurs under ONCE and FENCE.
func TestEveryContext(t *testing.T) {
	seen := map[string]bool{}
	note := func(c call, context string) {
		seen[c.args[0]+" "+context] = true
		if len(c.args) > 1 {
			seen[c.args[0]+"|"+c.args[1]+" "+context] = true
		}
	}
	r := rand.New(rand.NewPCG(1, 1))
	for seed := range uint64(12_000) {
		f := DrawFeatures(r)
		f.LargestValue = 1
		for _, s := range Generate(seed, f).steps {
			for _, u := range s.units {
				for _, c := range u.calls {
					note(c, map[bool]string{false: "alone", true: "MULTI"}[u.multi])
					for _, word := range u.wrapper {
						note(c, word)
					}
					for _, inner := range c.inner {
						note(inner, "script")
					}
				}
			}
		}
	}
	for _, templates := range loadCatalog().templates {
		for _, tp := range templates {
			for context, wanted := range map[string]bool{"alone": true, "MULTI": !tp.has("!"),
				"script": !tp.has("!") && !tp.has("%"), "ONCE": tp.write, "FENCE": tp.write && !tp.has("*")} {
				if wanted && !seen[tp.name+" "+context] {
					t.Errorf("%s does not occur in the context %q", tp.name, context)
				}
			}
		}
	}
}
