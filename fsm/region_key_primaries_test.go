package fsm

import (
	"bytes"
	"strings"
	"testing"
)

func TestForwardedScriptsHaveTheirSource(t *testing.T) {
	p := newPair(t, Options{})
	sha := plainReply(p.doWords("SCRIPT LOAD return(1)"))
	text := func(op Op) string {
		return strings.ReplaceAll(string(bytes.Join(op.Args, []byte(" "))), sha, "$sha")
	}
	for _, c := range [][2]string{
		{"EVALSHA $sha 1 k", "EVAL return(1) 1 k"},
		{"EVALSHA_RO $sha 1 k", "EVAL_RO return(1) 1 k"},
		{"FENCE l 1 evalsha $sha 1 k", "FENCE l 1 EVAL return(1) 1 k"},
		{"FENCE l 1 ATTACH EXEC 2 INCR k 3 EVALSHA $sha 0", "FENCE l 1 ATTACH EXEC 2 INCR k 3 EVAL return(1) 0"},
		{"FENCE l 1 EVALSHA unknown 0", "FENCE l 1 EVALSHA unknown 0"},
		{"FENCE l 1 EVALSHA", "FENCE l 1 EVALSHA"},
		{"ONCE id #2:1:1:1 EVALSHA $sha 1 k", "ONCE id #2:1:1:1 EVALSHA $sha 1 k"},
	} {
		original := step(t, 0, strings.Fields(strings.ReplaceAll(c[0], "$sha", sha))...)
		ops := []Op{original}
		RegionOf(p.leader).WithScripts(ops)
		if got := text(ops[0]); got != c[1] {
			t.Errorf("%q is forwarded as %q, want %q", c[0], got, c[1])
		}
		if got := text(original); got != c[0] {
			t.Errorf("the client's arguments changed from %q to %q", c[0], got)
		}
	}
}
