package fsm

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/rules"
)

// literal finds the words in a command's syntax that stand for themselves.
var literal = regexp.MustCompile(`\b[A-Z][A-Z-]*[A-Z]\b`)

// TestMisspeltWords runs the commands of all scripts that succeed once more for each option and other fixed word among their arguments, with
// that word misspelt: whoever mistypes FIELDS must not have lost a field.
func TestMisspeltWords(t *testing.T) {
	tried := map[string]bool{}
	for _, path := range scriptFiles(t) {
		s := readScript(t, path)
		p := newPair(t, Options{})
		p.level = rules.Newest
		s.play(t, &misspeller{&pairRunner{pair: p}, tried}, func(*scriptItem, []string) {})
	}
	if len(tried) < 150 {
		t.Errorf("only %d words were misspelt", len(tried))
	}
}

// values are commands in which such a word is a key or a value, or whose key is missing, so that options don't matter.
var values = []string{
	`"georadiusbymember_ro" "missing" "a" "200" "km"`, `"hscan" "h" "0" "count" "x"`, `"hscan" "h" "0" "count" "0"`, `"sscan" "s" "0" "count" "x"`, `"zscan" "k" "0" "count"`,
	`"zscan" "w" "0" "match" "noscores"`, `"zadd" "k" "nx" "nx" "nx" "1" "nx"`, `"zadd" "k" "incr" "1" "incr"`, `"zadd" "k" "ch" "1" "ch"`, `"zinter" "2" "aggregate" "count"`,
	`"zunion" "2" "aggregate" "count"`, `"xpending" "s" "g" "-" "+" "10" "idle"`, `"xadd" "v" "delref" "4-0" "acked" "v"`, `"set" "c" "get" "ifeq" "8"`, `"set" "c" "v" "ifeq" "get" "get"`,
	`"ts.mget" "selected_labels" "latest" "empty" "filter" "latest=yes" "room!=()"`,
}

// misspeller runs scripts, and each command also with misspelt words before.
type misspeller struct {
	*pairRunner
	tried map[string]bool
}

func (r *misspeller) run(db int, args [][]byte) ([]byte, []string) {
	cmd := lookupCommand(args)
	if cmd == nil {
		return r.pairRunner.run(db, args)
	}
	first := 1
	if len(cmd.Sub) == 0 && strings.Contains(cmd.FullName(), "|") {
		first = 2
	}
	words := literal.FindAllString(cmd.Syntax, -1)
	for i := first; i < len(args); i++ {
		word := strings.ToUpper(string(args[i]))
		if !slices.Contains(words, word) {
			continue
		}
		if slices.Contains(values, strings.ToLower(quoteAll(args))) {
			continue
		}
		wrong := slices.Clone(args)
		wrong[i] = []byte(word[:1] + word)
		if reply, _ := r.pairRunner.run(db, wrong); reply[0] != '-' {
			r.t.Errorf("%s with %s: %q", quoteAll(args), wrong[i], reply)
		}
		r.tried[cmd.FullName()+" "+word] = true
	}
	return r.pairRunner.run(db, args)
}

func quoteAll(args [][]byte) string {
	words := make([]string, len(args))
	for i, a := range args {
		words[i] = quote(a)
	}
	return strings.Join(words, " ")
}
