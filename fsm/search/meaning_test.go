package search

import (
	"fmt"
	"strings"
	"testing"
)

// This file tests what the options of definitions and queries mean.

func TestFilterWithMissingField(t *testing.T) {
	check := func(filter, want string) {
		f := newFixture(t, "FILTER "+filter+" SCHEMA n NUMERIC")
		f.hset("k", "n", "1")
		f.expect(filter, f.search("*", "LIMIT 0 0"), want)
	}
	for _, unknown := range []string{"@x==1", "@x!=1", "@x<1", "@x==@y", "@x+1>0", "@x", "!startswith(@x,'a')"} {
		check(unknown, "0")
		check(unknown+"||@n==1", "1")
		check("@n==1||"+unknown, "1")
		check(unknown+"&&@n==1", "0")
	}
	check("!(@x==1)", "1")
}

func TestExactFormRanksFirst(t *testing.T) {
	f := newFixture(t, "SCHEMA t TEXT")
	forms := []string{"walk", "walked", "walks"}
	for _, form := range forms {
		f.hset(form, "t", form)
	}
	f.hset("a", "t", "walking")
	for _, f.shards = range []uint16{1, 3} {
		for _, scorer := range []string{"BM25STD", "BM25", "TFIDF"} {
			for _, form := range forms {
				f.expect(scorer, f.search(form, "NOCONTENT LIMIT 0 1 SCORER "+scorer), "4 "+form)
			}
		}
	}
}

func TestIndexOptionsLimitQueries(t *testing.T) {
	for _, c := range []struct{ option, query, without, with string }{
		{"NOFIELDS", "@u:bike", "0", "1 k=1.0000"},
		{"NOOFFSETS", `"bike red"`, "0", "1 k=3.0000"},
		{"NOFREQS", "red", "1 k=2.0000", "1 k=1.0000"},
	} {
		for option, want := range map[string]string{"": c.without, c.option: c.with} {
			f := newFixture(t, option+" SCHEMA t TEXT u TEXT")
			f.hset("k", "t", "red red bike")
			f.expect(option+" "+c.query, f.search(c.query, "NOCONTENT WITHSCORES SCORER DISMAX"), want)
		}
	}
}

func TestTagSpellings(t *testing.T) {
	f := newFixture(t, "SCHEMA g TAG INDEXEMPTY")
	f.hset("k", "g", "İzmir,new york,under $5,")
	for _, tag := range []string{"i\u0307zmir", "izmir", "$a $b", "new $b", "$a yo*", "under $5", "w'$none'"} {
		f.expect(tag, f.search("@g:{"+tag+"}", "NOCONTENT PARAMS 6 a new b york none", ""), "1 k")
	}
}

func TestOuterSlopKeepsInnerAttributes(t *testing.T) {
	f := newFixture(t, "SCHEMA t TEXT")
	f.hset("k", "t", "red big bike shop")
	f.expect("phrase", f.search(`("red bike" shop)=>{$slop:5}`, "NOCONTENT SLOP 0 INORDER"), "0")
	f.expect("attribute", f.search("((red bike)=>{$slop:0} shop)=>{$slop:5}", "NOCONTENT SLOP 0"), "0")
	f.expect("chain", f.search("((red bike) shop)=>{$slop:5}", "NOCONTENT SLOP 0"), "1 k")
}

func TestSlopAcrossArrayElements(t *testing.T) {
	f := newFixture(t, "ON JSON SCHEMA $.t TEXT")
	f.setJSON("k", `{"t":["red","bike"]}`)
	f.expect("98", f.search("red bike", "NOCONTENT SLOP 98"), "0")
	f.expect("99", f.search("red bike", "NOCONTENT SLOP 99"), "1 k")
}

func TestReturnedNumbers(t *testing.T) {
	f := newFixture(t, "SCHEMA n NUMERIC")
	for stored, want := range map[string]string{
		"1.0": "1", "2.50": "2.5", "1e3": "1000",
		"1700000000.123456": "1700000000.123456", "9007199254740993": "9007199254740993",
	} {
		f.hset("k", "n", stored)
		f.expect(stored, f.search("*", "RETURN 1 n"), "1 k[n "+want+"]")
		f.expect(stored, f.search("*", "SORTBY n"), "1 k[n "+stored+"]")
	}
}

func TestSortWithoutKeysKeepsAllRows(t *testing.T) {
	f := newFixture(t, "SCHEMA n NUMERIC")
	for i := range 12 {
		f.hset(fmt.Sprint("k", i), "n", "1")
	}
	if got := f.aggregate("*", "SORTBY 0"); strings.Count(got, "k") != 12 {
		t.Error(got)
	}
}

func TestSettingsOfDocumentsAreHidden(t *testing.T) {
	f := newFixture(t, "LANGUAGE_FIELD l SCORE_FIELD s PAYLOAD_FIELD p SCHEMA t TEXT")
	f.hset("k", "t", "rad", "l", "german", "s", "0.5", "p", "x")
	f.expect("all", f.search("*", ""), "1 k[t rad]")
	f.expect("by name", f.search("*", "RETURN 2 l s"), "1 k[l german s 0.5]")
}

func TestWeightOfOtherConditions(t *testing.T) {
	f := newFixture(t, "SCHEMA g TAG n NUMERIC")
	f.hset("a", "g", "x")
	f.hset("b", "g", "y", "n", "1")
	for _, scorer := range []string{"BM25STD", "TFIDF", "TFIDF.DOCNORM"} {
		got := f.search("@g:{x|y}=>{$weight:1} (~@n>0)=>{$weight:3}", "NOCONTENT WITHSCORES SCORER "+scorer)
		f.expect(scorer, got, "2 b=4.0000 a=1.0000")
	}
}

func TestEmptyInputMatchesNothing(t *testing.T) {
	f := newFixture(t, "SCHEMA g TAG t TEXT")
	f.hset("k", "g", "", "t", "")
	f.expect("empty", f.search(`"" | @g:{$x}`, "PARAMS 2 x", ""), "0")
}

func TestPathWithoutDot(t *testing.T) {
	f := newFixture(t, "ON JSON SCHEMA $t TEXT")
	f.setJSON("k", `{"t":"red"}`)
	f.expect("$t", f.search("red", "NOCONTENT"), "1 k")
}
