package luagen

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// exemptFunctions are the oracle's functions that programs need not call.
var exemptFunctions = []string{
	"__redis__err__handler", // internal to Redis
}

const listFunctions = `local names = {}
for name, v in pairs(_G) do
	if type(v) == "function" then names[#names + 1] = name end
	if type(v) == "table" and name ~= "_G" then
		for field, f in pairs(v) do
			if type(f) == "function" then names[#names + 1] = name .. "." .. field end
		end
	end
end
return names`

// TestEveryFunctionIsCalled fails if the oracle has a library function that no program calls
// outside the prelude.
func TestEveryFunctionIsCalled(t *testing.T) {
	reply, err := startRedis(t).conn.Do("EVAL", listFunctions, "0")
	if err != nil || len(reply.Elems) < 100 {
		t.Fatalf("list the oracle's functions: %q, %v", reply.Raw, err)
	}
	g, call, called := mustReadGrammar(t), regexp.MustCompile(`[\w.:]+\(`), map[string]bool{}
	for _, p := range g.programs(1, defaultCount) {
		for _, name := range call.FindAllString(p.text[len(g.prelude):], -1) {
			called[strings.TrimSuffix(name, "(")] = true
		}
	}
	for _, name := range reply.Strings() {
		if !called[name] && !slices.Contains(exemptFunctions, name) {
			t.Errorf("no program calls %s: add it to the grammar", name)
		}
	}
}

// TestGrammarIsValid guards against a grammar whose programs compare equal only because they fail
// early: all but the damaged ones must compile, and most must return their trace.
func TestGrammarIsValid(t *testing.T) {
	oracle, traces := startRedis(t), 0
	programs := mustReadGrammar(t).programs(1, defaultCount)
	replies, err := oracle.run(programs...)
	if err != nil {
		t.Fatal(err)
	}
	for i, reply := range replies {
		p := programs[i]
		if strings.HasPrefix(reply, "-ERR Error compiling") && !strings.Contains(p.text, `"damaged"`) {
			t.Errorf("seed %d does not compile: %s%s", p.seed, reply, p.text)
		}
		if strings.Contains(reply, "\r\n== ") {
			traces++
		}
	}
	if traces < len(programs)*3/4 {
		t.Errorf("only %d of %d programs return a trace", traces, len(programs))
	}
}
