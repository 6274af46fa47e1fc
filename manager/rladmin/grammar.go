package rladmin

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/manager/remote"
)

// This file parses the command lines of rladmin, the administration shell that follows the syntax
// of Redis Enterprise's tool. One grammar drives execution, completion and help.

// command defines the syntax and handler of an rladmin command. A command line starts with the
// words of form, in which <id> matches any word and on|off matches either alternative. Keywords
// follow in any order.
type command struct {
	form string
	keys []key
	help string
	run  func(*call) error
}

// key is a keyword argument. If of is set, it lists the allowed values.
type key struct {
	name   string
	values int // number of values; many means all up to the next keyword
	of     []string
}

const many = -1

func (k key) String() string {
	value := "<" + strings.ToLower(k.name) + ">"
	if k.of != nil {
		value = strings.Join(k.of, "|")
	}
	switch k.values {
	case 0:
		return "[" + k.name + "]"
	case many:
		return "[" + k.name + " " + value + "...]"
	}
	return "[" + k.name + " " + value + "]"
}

// usage returns the command's synopsis.
func (c *command) usage() string {
	text := c.form
	for _, k := range c.keys {
		text += " " + k.String()
	}
	return text
}

// matchesPrefix reports whether words match the tokens of a form, up to the shorter length.
func matchesPrefix(tokens, words []string) bool {
	for i := range min(len(tokens), len(words)) {
		if !strings.HasPrefix(tokens[i], "<") && !slices.Contains(strings.Split(tokens[i], "|"), words[i]) {
			return false
		}
	}
	return true
}

// parse returns the command with the longest matching form, the words that matched the form's
// placeholders and alternatives, and the values of its keywords.
func parse(all []*command, words []string) (*command, []string, map[string][]string, error) {
	var found *command
	var form []string
	for _, c := range all {
		tokens := strings.Fields(c.form)
		if len(tokens) <= len(words) && len(tokens) > len(form) && matchesPrefix(tokens, words) {
			found, form = c, tokens
		}
	}
	if found == nil {
		return nil, nil, nil, unknown(all, words)
	}
	var chosen []string
	for i, token := range form {
		if strings.ContainsAny(token, "<|") {
			chosen = append(chosen, words[i])
		}
	}
	values, err := found.parseKeys(words[len(form):])
	return found, chosen, values, err
}

// unknown returns an error that lists what may follow the longest valid prefix of words.
func unknown(all []*command, words []string) error {
	for n := len(words); n >= 0; n-- {
		if next := following(all, words[:n]); len(next) > 0 {
			if n == len(words) {
				return fmt.Errorf("incomplete command: expected one of %s", strings.Join(next, ", "))
			}
			return fmt.Errorf("unknown word %q: expected one of %s", remote.Clean(words[n]), strings.Join(next, ", "))
		}
	}
	return errors.New("type help") // unreachable: the empty prefix always has completions
}

func (c *command) key(name string) *key {
	if i := slices.IndexFunc(c.keys, func(k key) bool { return k.name == name }); i >= 0 {
		return &c.keys[i]
	}
	return nil
}

// parseKeys parses the keyword arguments that follow the form.
func (c *command) parseKeys(words []string) (map[string][]string, error) {
	values := map[string][]string{}
	for i := 0; i < len(words); {
		k := c.key(words[i])
		if k == nil {
			return nil, fmt.Errorf("unknown argument %q. Usage: %s", remote.Clean(words[i]), c.usage())
		}
		i++
		end := min(i+max(k.values, 0), len(words))
		for k.values == many && end < len(words) && c.key(words[end]) == nil {
			end++
		}
		if end == i && k.values != 0 {
			return nil, fmt.Errorf("the value of %s is missing. Usage: %s", k.name, c.usage())
		}
		for _, v := range words[i:end] {
			if k.of != nil && !slices.Contains(k.of, v) {
				return nil, fmt.Errorf("invalid value %q for %s: expected one of %s", remote.Clean(v), k.name, strings.Join(k.of, ", "))
			}
		}
		values[k.name] = append(values[k.name], words[i:end]...)
		i = end
	}
	return values, nil
}

// following returns the sorted completions for the next word. It omits placeholders such as <id>.
func following(all []*command, words []string) []string {
	next := map[string]bool{}
	for _, c := range all {
		tokens := strings.Fields(c.form)
		if c.help == "" || !matchesPrefix(tokens, words) {
			continue
		}
		if len(words) < len(tokens) {
			for word := range strings.SplitSeq(tokens[len(words)], "|") {
				next[word] = !strings.HasPrefix(word, "<")
			}
			continue
		}
		for _, word := range c.followingKeys(words[len(tokens):]) {
			next[word] = true
		}
	}
	maps.DeleteFunc(next, func(_ string, known bool) bool { return !known })
	return slices.Sorted(maps.Keys(next))
}

// followingKeys returns the keywords and values that may follow the given keyword arguments.
func (c *command) followingKeys(words []string) (next []string) {
	var open *key // the keyword whose values are being read
	got, used := 0, map[string]bool{}
	for _, word := range words {
		k := c.key(word)
		switch {
		case open != nil && got < open.values:
			got++
		case k != nil:
			open, got, used[word] = k, 0, true
		case open != nil && open.values == many:
			got++
		default:
			return nil // invalid input
		}
	}
	if open != nil && (got < open.values || open.values == many) {
		next = slices.Clone(open.of)
		if got == 0 {
			return next
		}
	}
	for _, k := range c.keys {
		if !used[k.name] {
			next = append(next, k.name)
		}
	}
	return next
}
