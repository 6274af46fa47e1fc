package search

import (
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/search/request"
)

// hybrid defines the parameter q, from which the sample's documents a and b have the distances 9 and 1.
func (f *fixture) hybrid(query, options string, more ...string) string {
	args := slices.Concat([]string{"SEARCH", query}, strings.Fields(options), more, []string{"PARAMS", "2", "q", blob(4)})
	return f.describe(request.Hybrid(f.index().QuerySchema(), args, testSettings))
}

var hybridCases = [][3]string{
	{"high", "VSIM @v $q", "2 a[__key a __score 0.032522474881] b[__key b __score 0.016393442623]"},
	{"lazy", "VSIM @v $q KNN 2 K 1 COMBINE RRF 2 CONSTANT 1 LOAD 1 @__score", "2 b[__score 0.5] c[__score 0.5]"},
	{"high|lazy", "SCORER DOCSCORE YIELD_SCORE_AS x VSIM @v $q YIELD_SCORE_AS y COMBINE LINEAR 6 ALPHA 2 BETA 10 YIELD_SCORE_AS z LOAD 1 @n",
		"3 b[y 0.5 z 5 n 2.5] a[x 1 y 0.1 z 3 n 1] c[x 1 z 2]"},
	{"@tag:{wild}", "VSIM @v $q RANGE 2 RADIUS 2 COMBINE LINEAR LOAD 3 @__score AS s", "2 b[s 0.35] a[s 0]"},
	{"none", "VSIM @v $q FILTER @n<2 LOAD 0", "1 a"}, {"none", "VSIM @v $q FILTER 3 @n<2 POLICY ADHOC LOAD 0", "1 a"},
	{"*", "VSIM @v $q COMBINE RRF 2 WINDOW 1 LOAD 0", "2 a b"},
	{"*", "VSIM @v $q LOAD 0 LIMIT 0 1 SORTBY 2 @__score ASC", "3 c"},
	{"*", "VSIM @v $q LOAD 0 FILTER exists(@n) GROUPBY 0 REDUCE SUM 1 @n AS s", "1 [s 3.5]"},

	{"*", "", "error: VSIM argument is required"}, {"*", "VSIM @n $q", "error: Expected a VECTOR field"},
	{"*", "VSIM @v q", "error: Invalid vector argument"}, {"*", "VSIM @v $q RANGE 0", "error: RADIUS"},
	{"*=>[KNN 1 @v $q]", "VSIM @v $q", "error: Vector expressions"}, {"*", "VSIM @v $q COMBINE RRF 2 ALPHA 1", "error: `ALPHA`"},
	{"*", "YIELD_SCORE_AS n VSIM @v $q", "error: already exists"}, {"*", "VSIM @v $q WITHCURSOR", "error: not supported"},
}

// TestHybrid uses one shard. The seeds of FuzzQuery compare that with three.
func TestHybrid(t *testing.T) {
	f := sample(t)
	for _, c := range hybridCases {
		f.expect(c[0]+" "+c[1], f.hybrid(c[0], c[1]), c[2])
	}
}

func TestHybridWithNumberOfQueries(t *testing.T) {
	f, args := sample(t), arguments("2", "SEARCH high VSIM @v $q LOAD 0 PARAMS 2 q", []string{blob(4)})
	f.expect("2", f.describe(request.Hybrid(f.index().QuerySchema(), args, testSettings)), "2 a b")
}
