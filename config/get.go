package config

import (
	"strings"

	"github.com/quorate/quorate/glob"
)

// Pair is a directive's name and its printed value.
type Pair struct{ Name, Value string }

// Get implements CONFIG GET pattern [pattern ...].
//
// Source: Redis 7.0 docs for CONFIG GET. A pattern without any of "*?[" is a
// name, which is answered under the spelling it was asked with; the others match
// names and aliases, without case, but for names that only other versions have. Nothing is answered twice. The order is that
// of the patterns, then alphabetical (Redis gives no order).
func (c *Config) Get(patterns ...string) []Pair {
	s := c.Current()
	var out []Pair
	seen := make(map[string]bool)
	add := func(shown string) {
		key := strings.ToLower(shown)
		if d := named(key); d != nil && d.flags&lineOnly == 0 && !seen[key] {
			seen[key] = true
			text := d.value.get(s)
			if v, ok := d.value.(abridged); ok {
				text = v.abridge(s)
			}
			out = append(out, Pair{shown, text})
		}
	}
	for _, pattern := range patterns {
		if !strings.ContainsAny(pattern, "*?[") {
			add(pattern)
			continue
		}
		for _, name := range sortedNames {
			if byName[name].flags&(hidden|lineOnly) == 0 && glob.Match([]byte(pattern), []byte(name), true) {
				add(name)
			}
		}
	}
	return out
}

// Value returns the complete value of a directive, which Set accepts again. Get may show less. It
// reports false if there is no such directive.
func (c *Config) Value(name string) (value string, ok bool) {
	d := named(strings.ToLower(name))
	if d == nil || d.flags&lineOnly != 0 {
		return "", false
	}
	return d.value.get(c.Current()), true
}
