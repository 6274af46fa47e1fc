package search

import "testing"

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
