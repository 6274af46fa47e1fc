package search

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/search/request"
	"github.com/quorate/quorate/fsm/search/schema"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

const sampleDefinition = "SCHEMA t TEXT WEIGHT 2 u TEXT NOSTEM tag TAG INDEXEMPTY n NUMERIC INDEXMISSING p GEO " +
	"v VECTOR HNSW 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2"

func sample(t testing.TB) *fixture {
	f := newFixture(t, sampleDefinition)
	f.hset("a", "t", "The quick brown fox", "u", "jumps high", "tag", "Wild, e-bike", "n", "1", "p", "13.4,52.5", "v", blob(1))
	f.hset("b", "t", "Brown foxes don't run", "u", "Über quick", "tag", "tame", "n", "2.5", "v", blob(3))
	f.hset("c", "t", `lazy dog\-house`, "tag", "")
	f.hset("bad", "t", "fox", "n", "many")
	return f
}

// queryCases have a query, further options, and the result in the order of the keys.
var queryCases = [][3]string{
	{"", "", "0"}, {"the", "", "0"}, {"the fox", "", "2 a b"}, {"fox", "VERBATIM", "1 a"}, {"jump", "", "0"},
	{"üBER", "", "1 b"}, {`dog\-house`, "", "1 c"}, {"dog", "", "0"}, {"don't brown don't", "", "1 b"},
	{`"quick brown"`, "", "1 a"}, {`'brown quick'`, "", "0"}, {`"fox jumps"`, "", "1 a"}, {`@t:"fox jumps"`, "", "0"},
	{"@tag:({wild}|{tame})", "", "2 a b"},
	{"fox quick", "SLOP 0", "0"}, {"fox quick", "SLOP 1", "1 a"}, {"fox quick", "SLOP 1 INORDER", "0"},
	{"(quick (dog|fox))=>{$slop:1;$inorder:true}", "", "1 a"},
	{"%uber%", "", "1 b"}, {"%%lzay%%", "", "1 c"}, {"%lzay%", "", "0"}, {"w'?b*r'", "", "1 b"}, {"*ump*", "", "1 a"},
	{"quick", "INFIELDS 1 u", "1 b"}, {"@t|u:quick", "", "2 a b"},
	{"@t:brown quick", "", "2 a b"}, {"@t:brown quick", "DIALECT 1", "1 a"},
	{"-high fox", "", "1 b"}, {"-high fox", "DIALECT 1", "2 b c"},
	{"lazy|fox @n:[1 1]", "", "2 a c"}, {"lazy|fox @n:[1 1]", "DIALECT 1", "1 a"},
	{`@tag:{ e\-bike | TAME }`, "", "2 a b"}, {`@tag:{""}`, "", "1 c"}, {"@tag:{wi*}", "", "1 a"},
	{"@tag:{$x}", "PARAMS 2 x wild|tame", "0"}, {"$x", "PARAMS 2 x fo*", "0"},
	{"@n!=1", "", "2 b c"}, {"@n>$x", "PARAMS 2 x 1", "1 b"}, {"@n:[-$x (2.5]", "PARAMS 2 x -1", "1 a"},
	{"*", "FILTER n 2 +inf", "1 b"}, {"*", "GEOFILTER p 13 52 50 mi", "1 a"}, {"ismissing(@n)", "", "1 c"},
	{"*=>[KNN 9 @v $q]", "PARAMS 2 q \x00\x00\x00\x00", "2 a b"}, {"*=>[KNN 0 @v $q]", "PARAMS 2 q abcd", "0"},
	{"@none:x", "DIALECT 1", "0"}, {"@t:$x @n:[1 1]", "PARAMS 2 x will", "0"}, {"w'f?x'", "DIALECT 1", "error: needs DIALECT 2"},
	{"@tag:{$x}", `PARAMS 2 x e\-bike`, "1 a"}, {"-$x", `PARAMS 2 x dog\-house`, "2 a b"},
	{"f*", "", "0"}, {"lazy|f*", "", "1 c"}, {"fox *x", "", "0"}, {"@tag:{w*|tame}", "", "1 b"},
	{"@n:[- 1 + 1]", "", "1 a"}, {"@n:[1...30]", "", "error: "},
	{"-high (brown @tag:{tame})", "DIALECT 1", "1 b"}, {`~high ("brown)" @tag:{tame})`, "DIALECT 1", "1 b"},
	{`@tag:{2"|tame} -high (fox @tag:{3"})`, "DIALECT 1", "0"}, {"~high -,@tag:{wild}", "DIALECT 1", "2 b c"},
	{"@tag:{$x:$x}", "PARAMS 2 x a", "error: whole word"}, {"@tag:{$x $y}", "PARAMS 2 x a", "error: No such parameter"},
	{"@n:[2..inf]", "", "1 b"}, {"@n:[0.5..(2.5]", "", "1 a"},
	{"brown -lazy|high", "DIALECT 1", "1 b"}, {"@t:brown hi*", "DIALECT 1", "1 a"}, {"@t:br* high", "DIALECT 1", "1 a"},
	{`-"high" fox`, "DIALECT 1", "2 b c"}, {`-high "brown"`, "DIALECT 1", "1 b"}, {"-high -lazy", "DIALECT 1", "1 b"},
	{"~high -lazy", "DIALECT 1", "3 a b c"}, {"@t:lazy|(high)", "DIALECT 1", "1 c"}, {"lazy|fox hi*", "DIALECT 1", "1 a"},
	{"-@tag:{wild} @n:[0 9]", "DIALECT 1", "1 b"}, {"-high (@n:[0 9])", "DIALECT 1", "1 b"},
	{"@t:lazy|@u:high", "DIALECT 1", "2 a c"}, {"quick brown hi*", "SLOP 1 DIALECT 1", "0"},

	{"@none:x", "", "error: Unknown field"}, {"@n:{x}", "", "error: Expected a TAG field"}, {"(fox", "", "error: Syntax error"},
	{"$x", "", "error: No such parameter"}, {`@t:""`, "", "error: INDEXEMPTY"},
	{"@n:[nan 1]", "", "error: not a number"}, {"@p:[0 90 1 m]", "", "error: lat/lon"}, {"fox", "EXPLAINSCORE", "error: EXPLAINSCORE is not supported"},
	{"*=>[KNN 1 @v $q]", "PARAMS 2 q abc", "error: blob size (3)"}, {"*=>[KNN 1 @v $q]", "DIALECT 1", "error: needs DIALECT 2"},
}

func TestQuerySyntax(t *testing.T) {
	f := sample(t)
	for _, c := range queryCases {
		f.expect(c[0]+" "+c[1], f.search(c[0], "NOCONTENT SCORER DOCSCORE "+c[1]), c[2])
	}
}

var aggregationCases = [][2]string{
	{"LOAD 3 @n AS x SORTBY 2 @x DESC", "3 b[x 2.5] a[x 1] c"},
	{"LIMIT 1 1 APPLY strlen(@t) AS l SORTBY 1 @l APPLY 0 AS t", "3 a[t 0 l 19]"},
	{"LIMIT 0 2 SORTBY 1 @n MAX 1", "3 a[n 1]"}, {"LIMIT 0 0 SORTBY 1 @n MAX 1", "3"},
	{"APPLY split('') AS x GROUPBY 1 @x", "1 [x nil]"},
	{"LIMIT 0 2 FILTER @n>1", "1 b[n 2.5]"},
	{"APPLY split(@tag) AS x GROUPBY 1 @x REDUCE COUNT 0 AS c GROUPBY 1 @c REDUCE TOLIST 1 @x AS l", "1 [c 1 l [Wild e-bike tame]]"},
	{"GROUPBY 0 REDUCE STDDEV 1 @n REDUCE COUNT_DISTINCT 1 @u AS d", "1 [__generated_aliasstddevn 1.06066017178 d 2]"},
	{"SORTBY 2 @n DESC GROUPBY 0 REDUCE FIRST_VALUE 1 @tag AS f REDUCE RANDOM_SAMPLE 2 @p 5 AS s", "1 [f tame s [13.4,52.5]]"},
	{"FILTER exists(@n)&&@n>1", "1 b[n 2.5]"},
	{"FILTER @n>1", "error: consider using EXISTS"},
	{"GROUPBY 1 @n APPLY @t AS x", "error: Property `t` not loaded"},
	{"GROUPBY 0 REDUCE MEDIAN 1 @n", "error: MEDIAN is not supported"},
}

func TestAggregation(t *testing.T) {
	f := sample(t)
	for _, f.shards = range []uint16{1, 5} {
		for _, c := range aggregationCases {
			f.expect(c[0], f.aggregate("*", c[0]), c[1])
		}
	}
}

var expressionCases = map[string]string{
	"2*3^2-1": "17", "2^3^2": "512", "8-2-1": "5", "7%4": "3", "1/0": "inf", "0/0": "nan", "1||0&&0": "1", "!0+1": "2", `"10">9`: "1", `"10">"9"`: "0",
	`format("%s%%%s",1.5,upper('é\''))`: "1.5%É'", `substr("hello",-4,-1)`: "ell", `case(0,1+"x",2)`: "2",
	`geodistance("0,0",0,1)`: "111226.3", "month(1709251199)": "1706745600", "dayofyear(1709251199)": "59",
	`timefmt(1709251199,"%a %F 2006 %V")`:             "Thu 2024-02-29 2006 09",
	`parsetime("2024-02-29T23:59:59Z","%FT%TZ")`:      "1709251199",
	`parsetime("1 September 2024 1","%d %B %Y 1")`:    "1725148800",
	`parsetime("20240229 0100+0100","%Y%m%d %H%M%z")`: "1709164800",
	`parsetime("2023-02-29","%Y-%m-%d")`:              "nil",
}

func TestExpressions(t *testing.T) {
	f := sample(t)
	for source, want := range expressionCases {
		f.expect(source, f.aggregate("lazy", "APPLY", source, "AS", "x"), "1 c[x "+want+"]")
	}
}

// The expected scores are computed from the documented formulas.
func TestScorers(t *testing.T) {
	f := newFixture(t, "SCORE_FIELD s SCHEMA t TEXT")
	f.hset("a", "t", "red red red bike")
	f.hset("b", "t", "red car", "s", "0.5")
	f.hset("c", "t", "old blue van")
	for scorer, want := range map[string]string{
		"BM25STD": "2 a=0.6893 b=0.2721", "TFIDF": "2 a=1.0000 b=0.5000", "TFIDF.DOCNORM": "2 a=0.7500 b=0.2500", "DISMAX": "2 a=3.0000 b=1.0000",
	} {
		f.expect(scorer, f.search("red", "NOCONTENT WITHSCORES SCORER "+scorer), want)
	}
}

func TestLimits(t *testing.T) {
	f := sample(t)
	for i := range 60 {
		f.hset(fmt.Sprint(i), "t", fmt.Sprint("word", i))
	}
	f.expect("expansions", f.search("word*", ""), "error: more than 50 terms")
	for _, unit := range []string{"(", "-", "~"} {
		f.expect(unit, f.search(strings.Repeat(unit, 100_000)+"x", ""), "error: levels of nesting")
	}
	f.expect("alternation", f.search(strings.Repeat("(", 200)+"x"+strings.Repeat(" y|z)", 200), ""), "error: 256 levels")
	for _, link := range []string{" | @tag:{none})", " -@tag:{none})"} {
		f.expect(link, f.search(strings.Repeat("(", 2000)+"lazy"+strings.Repeat(link, 2000), "NOCONTENT"), "1 c")
	}
	f.expect("terms", f.search(strings.Repeat("x ", 20_000), ""), "error: 16384 terms")
	f.expect("length", f.search(strings.Repeat("x", 2<<20), ""), "error: the limit is 1048576")
	f.expect("parameters", f.search(strings.Repeat("$x ", 20), "PARAMS 2 x", strings.Repeat("x", 1<<20)), "error: add up to")
	f.expect("expression", f.aggregate("*", "FILTER", strings.Repeat("!", 100_000)+"1"), "error: 128 levels")
	f.expect("doubling", f.aggregate("*", strings.Repeat(`APPLY format("%s%s",@t,@t) AS t `, 60)), "error: larger than 1 MiB")

	f.hset("large", "t", "large", "other", strings.Repeat("x", 4<<20))
	copies := "LOAD 1 other"
	for i := range 120 {
		copies += fmt.Sprint(" APPLY @other AS x", i)
	}
	f.hset("large too", "t", "large", "other", strings.Repeat("x", 4<<20))
	f.expect("memory", f.aggregate("large", copies), "error: 512 MiB")
}

func TestFailuresAreReported(t *testing.T) {
	f := newFixture(t, "ON JSON FILTER !exists(@skip) SCHEMA $.t AS t TEXT $.v[*] AS v VECTOR FLAT 6 TYPE INT8 DIM 2 DISTANCE_METRIC L2")
	for text, want := range map[string]string{
		`{"t":1}`: "1 cannot be indexed as TEXT", `{"v":[[1]]}`: "Expected 2, got 1", `{"v":[[1,200]]}`: "200 is not a INT8",
		`{"t":"` + strings.Repeat("x", maxIndexedBytes) + `"}`: "8 MiB",
		`{"t":["a",null],"v":[[1,2],[3,4]]}`:                   "", `{"t":1,"skip":1}`: "",
	} {
		f.setJSON("k", text)
		var info Info
		err := f.open()[0].Use(func(r *Reader) { info = r.Info() })
		if err != nil || !strings.Contains(info.Failure, want) || (info.Failures == 0) != (want == "") {
			t.Errorf("%.40s: %+v, %v", text, info, err)
		}
	}
}

func TestCircleAcrossTheDateLine(t *testing.T) {
	f := newFixture(t, "SCHEMA p GEO")
	longitudes := []string{"179.99", "180", "-180", "-179.99"}
	for _, longitude := range longitudes {
		f.hset(longitude, "p", longitude+",0")
	}
	for i := range 100 { // With so many candidates, the query uses the tree.
		f.hset(fmt.Sprint(i), "p", "0,0")
	}
	for _, longitude := range longitudes {
		f.expect(longitude, f.search("@p:["+longitude+" 0 10 km]", "LIMIT 0 0"), "4")
	}
}

// A quadratic path must fail in an index, and must pause for writers in a query.
func TestExpensivePaths(t *testing.T) {
	const path = "$.a[?($.a[?(@==1)])]"
	f := newFixture(t, "ON JSON SCHEMA "+path+" NUMERIC")
	f.setJSON("k", `{"a":[`+strings.Repeat("0,", 500)+`0]}`)
	if failures := f.index().Summary().Failures; failures != 1 {
		t.Errorf("%d failures", failures)
	}
	f.define("ON JSON SCHEMA $.n NUMERIC")
	pauses := 0
	f.pause = func() error { pauses++; return nil }
	if got := f.search("*", "RETURN 1", path); got != "1 k" || pauses < 500 {
		t.Errorf("got %s after %d pauses", got, pauses)
	}
}

// Expired fields can stay in the keyspace for long, for example in a secondary region.
func TestExpiredFieldsAreHidden(t *testing.T) {
	f := newFixture(t, "SCHEMA t TEXT n NUMERIC")
	f.hset("k", "t", "word", "n", "bad", "other", "1")
	e := f.index().entry("k")
	f.ks.Modify(0, hashslot.Of([]byte("k")), e)
	for i, field := range []string{"n", "t", "other"} {
		e.Hash().SetExpire([]byte(field), int64(i+2))
	}
	for _, want := range []string{"0 0", "1 k 1 k[t word other 1]", "0 1 k[other 1]", "0 0"} {
		f.endEntry()
		f.expect(fmt.Sprint("at ", f.now), f.search("word", "NOCONTENT")+" "+f.search("*", ""), want)
		f.now++
	}
}

func TestGraphSearch(t *testing.T) {
	const docs, queries = 6000, 50
	f := newFixture(t, "SCHEMA n NUMERIC v VECTOR HNSW 10 TYPE FLOAT32 DIM 3 DISTANCE_METRIC L2 M 8 EF_CONSTRUCTION 40")
	r, pauses := rand.New(rand.NewPCG(seeds.New(t), 3)), 0
	point := func() string { return blob(r.Float64(), r.Float64(), r.Float64()) }
	for i := range docs {
		f.hset(fmt.Sprint(i), "n", fmt.Sprint(i%2), "v", point())
	}
	for _, graph := range f.index().Vectors() {
		for graph.Work() {
		}
	}
	f.pause = func() error { pauses++; return nil }
	for _, query := range []string{"*=>[KNN 5 @v $q]", "@n:[1 1]=>[KNN 5 @v $q]", "@v:[VECTOR_RANGE 0.015 $q]"} {
		equal, saved := 0, 0
		for range queries {
			q := point()
			f.hset("new", "n", "1", "v", q)
			run := func(policy string) (string, int) {
				pauses = 0
				return f.search(query+"=>{$yield_distance_as:d;$ef_runtime:40;$hybrid_policy:"+policy+"}", "NOCONTENT PARAMS 2 q", q), pauses
			}
			got, graphWork := run("BATCHES")
			want, scanWork := run("ADHOC_BF")
			if saved += scanWork - graphWork; strings.Fields(got)[1] != "new" {
				t.Fatalf("%s misses a pending vector: %s", query, got)
			}
			if got == want {
				equal++
			}
		}
		if equal < queries*9/10 || saved < queries {
			t.Errorf("%s: %d of %d results are exact, and the graph saves %d intervals", query, equal, queries, saved)
		}
	}
}

func TestFlushEndsQuery(t *testing.T) {
	f := sample(t)
	for i := range 2000 {
		f.hset(fmt.Sprint(i), "t", "fox", "v", blob(float64(i)))
	}
	req, _ := request.Search(f.index().Schema, arguments("fox=>[KNN 1500 @v $q]", "PARAMS 2 q abcd", nil), testSettings)
	f.pause = func() error {
		f.ks.Flush(0)
		f.endEntry()
		return nil
	}
	if err := f.open()[0].Use(func(r *Reader) { r.Run(req, nil) }); !errors.Is(err, ErrReplaced) {
		t.Errorf("got %v", err)
	}
}

// FuzzQuery parses and runs all three commands. Results must not depend on the number of shards.
func FuzzQuery(f *testing.F) {
	for _, c := range slices.Concat(queryCases, hybridCases, highlightCases) {
		f.Add(c[0], c[1])
	}
	for _, c := range aggregationCases {
		f.Add("*", c[0])
	}
	for source := range expressionCases {
		f.Add("*", "APPLY "+source)
	}
	x := sample(f)
	f.Fuzz(func(t *testing.T, query, options string) {
		if req, err := request.Search(x.index().Schema, arguments(query, options, nil), testSettings); err == nil {
			req.Query.Explain(x.index().Schema)
		}
		for _, run := range []func(string, string, ...string) string{x.search, x.aggregate, x.hybrid} {
			x.shards = 1
			one := run(query, options)
			x.shards = 3
			if three := run(query, options); one != three && !(strings.HasPrefix(one, "error") && strings.HasPrefix(three, "error")) {
				t.Errorf("one shard: %s\nthree: %s", one, three)
			}
		}
	})
}

func FuzzDefinition(f *testing.F) {
	f.Add(sampleDefinition, "1")
	f.Add("ON JSON FILTER @t=='x' LANGUAGE_FIELD $.t STOPWORDS 1 x SCHEMA $..t AS t TAG SEPARATOR ; $.n GEO", "x")
	for language := range strings.FieldsSeq("arabic finnish french german irish russian tamil turkish") {
		f.Add("LANGUAGE "+language+" SCHEMA t TEXT", "kitaplarımız читающими والمكتبات புத்தகங்கள் größten")
	}
	x := sample(f)
	x.setJSON("j", `{"t":"x","n":[1,null],"v":[{"t":true}]}`)
	f.Fuzz(func(t *testing.T, definition, value string) {
		if _, err := schema.Parse(strings.Fields(definition)); err != nil {
			return
		}
		x.define(definition)
		x.hset("k", "t", value, "tag", value)
		x.hset("l", "n", value, "p", value, "v", value)
		if got := x.search("*", ""); strings.HasPrefix(got, "error") {
			t.Error(got)
		}
	})
}
