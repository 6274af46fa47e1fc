package search

import (
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/search/schema"
)

var highlightCases = [][3]string{
	{"fox üb*", "RETURN 2 t u HIGHLIGHT", "1 b[t Brown <b>foxes</b> don't run u <b>Über</b> quick]"},
	{"high @t:quick -(brown lazy)", "RETURN 4 t AS x u HIGHLIGHT TAGS ( ) FIELDS 1 t", "1 a[x The (quick) brown fox u jumps high]"},
	{`dog\-house`, "HIGHLIGHT", `1 c[t lazy <b>dog\-house</b> tag ]`},
	{"high", "RETURN 2 t u SUMMARIZE LEN 2 SEPARATOR |", "1 a[t The quick u high|]"},
	{"fox", "HIGHLIGHT FIELDS 1 n", "error: not a TEXT field"}, {"fox", "SUMMARIZE FRAGS 0", "error: FRAGS"},
	{"fox", "HIGHLIGHT TAGS x " + strings.Repeat("x", 257), "error: the limit is 256"},
}

func TestHighlight(t *testing.T) {
	f := sample(t)
	for _, c := range highlightCases {
		f.expect(c[0]+" "+c[1], f.search(c[0], c[1]), c[2])
	}
	f.hset("long", "t", "red 1 2 3 4 5 red 6 7 8 9 10, red bike. 11 12")
	f.expect("the best fragments", f.search("red bike", "SUMMARIZE FRAGS 2 LEN 4 HIGHLIGHT TAGS ( )"), "1 long[t (red) 1... 10, (red) (bike). 11... ]")

	f = newFixture(t, "ON JSON SCHEMA $.t AS t TEXT")
	f.setJSON("j", `{"t":"red bike"}`)
	f.expect("a JSON field", f.search("red", "HIGHLIGHT RETURN 1 t"), "1 j[t <b>red</b> bike]")
	f.expect("a JSON document", f.search("red", "HIGHLIGHT"), "error: RETURN")
}

func TestSynonyms(t *testing.T) {
	f := sample(t)
	index, scores := f.index(), f.search("fox", "NOCONTENT WITHSCORES")
	f.defs = slices.Clone(f.defs)
	for group, words := range map[string]string{"1": "Fast quick", "2": "fast high", "3": "lazy high", "4": "fox foxes"} {
		f.defs[0].Synonyms = schema.AddSynonyms(f.defs[0].Synonyms, group, strings.Fields(words))
	}
	if f.endEntry(); f.index() != index || index.Fingerprint != f.defs[0].Fingerprint() {
		t.Error("the index was rebuilt, or does not know its definition")
	}
	f.expect("two groups", f.search("@u:fast", "RETURN 1 u HIGHLIGHT TAGS ( ) SORTBY n"), "2 a[u jumps (high)] b[u Über (quick)]")
	f.expect("not transitive", f.search("-fast", "NOCONTENT"), "1 c")
	f.expect("verbatim", f.search("fast", "VERBATIM"), "0")
	f.expect("a phrase", f.search(`"fast"`, ""), "0")
	f.expect("a form that is a synonym", f.search("fox", "NOCONTENT WITHSCORES"), scores)
	if f.Replacing(0); f.index().Fingerprint != f.defs[0].Fingerprint() {
		t.Error("a flush has lost the synonyms")
	}
}
