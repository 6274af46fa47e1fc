package mixed

import (
	"math/rand/v2"
	"regexp"
	"testing"
)

var subcommand = regexp.MustCompile(`^[A-Z]{2,}$`)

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
	for seed := range uint64(20_000) {
		f := DrawFeatures(r)
		f.LargestValue, f.Links, f.OneShard = 1, true, true
		for _, s := range Generate(seed, 0, f).steps {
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
			name := tp.words[0]
			if len(tp.words) > 1 && subcommand.MatchString(tp.words[1]) {
				name += "|" + tp.words[1]
			}
			for context, wanted := range map[string]bool{"alone": true, "MULTI": !tp.has("!"),
				"script": !tp.has("!") && !tp.has("%"), "ONCE": tp.write, "FENCE": tp.write && !tp.has("*")} {
				if wanted && !seen[name+" "+context] {
					t.Errorf("%s does not occur in the context %q", name, context)
				}
			}
		}
	}
}
