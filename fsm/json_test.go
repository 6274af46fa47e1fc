package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/rules"
)

// TestJSONLimits checks that each limit yields its error, and leaves the documents unchanged.
func TestJSONLimits(t *testing.T) {
	p := newPair(t, Options{})
	p.level = rules.Newest
	nested := func(depth int, inner string) string {
		return strings.Repeat("[", depth) + inner + strings.Repeat("]", depth)
	}
	long := `"` + strings.Repeat("x", 1<<20) + `"`
	p.doWords("JSON.MSET deep $ " + nested(127, long) + ` small $ {"a":[]} wide $ [` + strings.Repeat("[],", 999) + "[]]")
	before := p.doWords("JSON.MGET deep small wide .")
	for words, want := range map[string]string{
		"JSON.SET small $.a " + nested(128, ""):       "128 levels",
		"JSON.SET small $.b " + nested(128, ""):       "128 levels",
		"JSON.MERGE small $.a " + nested(128, ""):     "128 levels",
		"JSON.ARRAPPEND small $.a " + nested(127, ""): "128 levels",
		"JSON.GET deep $..*":                          "reply too large",
		"JSON.RESP deep $..*":                         "reply too large",
		"JSON.MGET deep deep $..*":                    "reply too large",
		"JSON.GET wide INDENT " + long:                "reply too large",
		"JSON.DEL deep $..*..*..*..*":                 "10000000 steps",
		"JSON.SET wide $.* " + long:                   "10000000 steps",
		"JSON.MSET small $ 1 deep $..*..*..*..* 1":    "10000000 steps",
	} {
		if got := p.doWords(words); !strings.HasPrefix(got, "-ERR") || !strings.Contains(got, want) {
			t.Errorf("%.40s: got %.100q, want an error with %q", words, got, want)
		}
	}
	if p.doWords("JSON.MGET deep small wide .") != before {
		t.Error("a failed write has changed a document")
	}
	for _, name := range []string{"JSON.SET", "JSON.MSET", "JSON.ARRAPPEND"} {
		if op := p.op(name, "wide", "$[:11]", long); p.leader.Needs(&op)>>20 != 10 {
			t.Errorf("%s needs %d bytes, want 10 MiB", name, p.leader.Needs(&op))
		}
	}
}

// TestScriptPaysForJSONPaths checks that a script cannot repeat an expensive path on a small document
// for the price of a cheap one.
func TestScriptPaysForJSONPaths(t *testing.T) {
	p := newPair(t, Options{})
	p.level = rules.Newest
	p.doWords(`JSON.SET k $ ["` + strings.Repeat("a", 20000) + `"]`)
	loop := func(path string) string {
		return string(p.apply(0, p.op("EVAL", "for i = 1, 1000 do redis.pcall('JSON.DEL', KEYS[1], ARGV[1]) end return 1", "1", "k", path)))
	}
	if got := loop("$.x"); got != ":1\r\n" {
		t.Errorf("a cheap path: %q", got)
	}
	if got := loop(`$[?@=~"(a?){1000}b"]`); !strings.Contains(got, "more steps") {
		t.Errorf("an expensive path: %q", got)
	}
}

// TestJSONRewrites checks how much of a document of 2 MiB a write expects to rebuild, in MiB.
func TestJSONRewrites(t *testing.T) {
	object := func(value string) string {
		members := make([]string, 2100)
		for i := range members {
			members[i] = fmt.Sprintf(`"m:%d":%s`, i, value)
		}
		return "{" + strings.Join(members, ",") + "}"
	}
	p := newPair(t, Options{Room: func(int64) bool { return true }})
	p.apply(0, p.op("JSON.SET", "doc", "$", object(`{"n":1,"text":"`+strings.Repeat("x", 980)+`"}`)))
	for _, c := range []struct {
		name, path, value string
		want              int64
	}{
		{"JSON.SET", "$.*.n", "2", 2},
		{"JSON.SET", `$["m:1"].n`, "2", 0},
		{"JSON.MERGE", "$", object(`{"n":2}`), 2},
		{"JSON.MERGE", "$", `{"m:1":{"n":2}}`, 0},
	} {
		op := p.op(c.name, "doc", c.path, c.value)
		if got := p.leader.Demand(&op) >> 20; got != c.want {
			t.Errorf("%s %s %.20s: got %d, want %d", c.name, c.path, c.value, got, c.want)
		}
	}
}
