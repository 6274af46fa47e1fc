package main

import (
	"fmt"
	"testing"
)

func putDoc(key string, version int) Step {
	return Step{Do: "doc-put", Key: key, Value: fmt.Sprint(version)}
}

func queried(index, form, filter string, total int, rows ...searchRow) Step {
	s := searchQuery{form, filter, 0}.on(index)
	s.Got = []string{fmt.Sprint(total)}
	for _, row := range rows {
		s.Got = append(append(s.Got, row.key), row.fields()...)
	}
	return s
}

func foundIn(index string, rows ...searchRow) Step {
	return queried(index, "search", "all", len(rows), rows...)
}

func defined(ms int64, do, name, state string) Op {
	return replying(opAt(ms, Step{Do: do, Key: name, Value: state}), "OK")
}

// searchJudge returns a function that checks histories which begin with both indexes and setup.
func searchJudge(t *testing.T, setup ...Op) func(name, want string, ops ...Op) {
	setup = append(setup, defined(0, "index-ensure", hashDocs, hashDocs), defined(0, "index-ensure", jsonDocs, jsonDocs))
	return func(name, want string, ops ...Op) {
		t.Helper()
		judge(t, name, checkSearch, want, append(ops, setup...)...)
	}
}

func TestSearchVersions(t *testing.T) {
	key := batchKeys(hashDocs, 0)[0]
	check := searchJudge(t, opAt(2, putDoc(key, 1)))
	one, two, update := searchRow{key, 1}, searchRow{key, 2}, opAt(10, putDoc(key, 2))
	finds := func(ms int64, rows ...searchRow) Op { return opAt(ms, foundIn(hashDocs, rows...)) }
	deletion := opAt(10, Step{Do: "doc-delete", Key: key})
	check("serial", "", finds(5, one), update, finds(20, two))
	check("concurrent", "", returning(40, update), finds(20, one), finds(30, two))
	check("unknown and late", "", unanswered(update), finds(20, one), finds(30, two))
	check("deleted", "", deletion, finds(20))
	check("stale", "has version 1", update, finds(20, one))
	check("from the future", "has version 2", finds(5, two), update)
	check("not executed", "has version 2", with(update, Failed), finds(20, two))
	check("reverted", "has version 1", unanswered(update), finds(20, two), finds(30, one))
	check("deleted but found", "has version 1", deletion, finds(20, one))
	check("missing", "is missing", finds(20))
	check("missing during an update", "is missing", returning(40, update), finds(20))
	check("duplicate", "twice", returning(40, update), finds(20, one, two))
	check("filtered out", "", opAt(20, queried(hashDocs, "search", "tag", 0)))
	check("not filtered out", "does not match", opAt(20, queried(hashDocs, "search", "tag", 1, one)))
	check("wrong total", "the total", opAt(20, queried(hashDocs, "search", "all", 2, one)))
	mixed := finds(20, one)
	mixed.Steps[0].Got[5] = two.color()
	check("mixed fields", "not one version", mixed)
}

func TestSearchLimits(t *testing.T) {
	var rows []searchRow
	var puts []Op
	for i, key := range batchKeys(hashDocs, 0)[:4] {
		version := 3 * (i + 1) // The ranks are 10, 20, 30 and 40.
		rows, puts = append(rows, searchRow{key, document(version)}), append(puts, opAt(2, putDoc(key, version)))
	}
	check := searchJudge(t, puts...)
	result := func(form string, total int, rows ...searchRow) Op {
		return opAt(20, queried(hashDocs, form, "all", total, rows...))
	}
	check("correct", "", result("knn", 3, rows[:3]...), result("sorted", 4, rows[:3]...), result("count", 4))
	check("nearest omitted", "is missing", result("knn", 3, rows[1:]...))
	check("too few", "is missing", result("knn", 2, rows[:2]...))
	check("too many", "4 rows", result("sorted", 4, rows...))
	check("unsorted", "out of order", result("sorted", 4, rows[1], rows[0], rows[2]))
	check("low total", "the total", result("sorted", 3, rows[:3]...))
	check("high count", "the total", result("count", 5))
}

func TestSearchTransactions(t *testing.T) {
	var together, spreadOut []searchRow
	var puts []Step
	for _, key := range groupKeys(0, 0) {
		together, spreadOut = append(together, searchRow{key, 1}), append(spreadOut, searchRow{apart.Replace(key), 1})
		puts = append(puts, putDoc(key, 1))
	}
	check := searchJudge(t, returning(40, opAt(2, puts...)))
	hashes := foundIn(hashDocs, spreadOut[:2]...)
	check("whole", "", opAt(20, hashes, foundIn(jsonDocs, spreadOut[2:]...)))
	check("partial across shards", "", opAt(20, foundIn(hashDocs, spreadOut[0])))
	check("partial in one slot", "Q3", opAt(20, foundIn(hashDocs, together[0])))
	check("partial in MULTI", "Q4: a transaction", opAt(20, hashes, foundIn(jsonDocs)))
	check("read disagrees", "has both", opAt(20, hashes, Step{Do: "doc-get", Key: spreadOut[0].key}))
}

func TestSearchDefinitions(t *testing.T) {
	row := searchRow{batchKeys(hashDocs, 0)[0], 2}
	check := searchJudge(t, opAt(2, putDoc(row.key, 2)), defined(5, "index-create", "side", hashDocs))
	complete, added := opAt(20, foundIn("side", row)), opAt(20, queried("side", "search", "added", 1, row))
	drop, alter := defined(10, "index-drop", "side", ""), defined(10, "index-alter", "side", hashDocs+altered)
	check("created", "", complete, replying(added, unknownField))
	check("altered", "", alter, added)
	check("being dropped", "", unanswered(drop), complete, replying(complete, noSuchIndex))
	check("incomplete", "is missing", opAt(20, foundIn("side")))
	check("creation lost", "unexpected reply", replying(complete, noSuchIndex))
	check("alteration lost", "unexpected reply", alter, replying(added, unknownField))
	check("drop lost", "expected the error", drop, complete)
	check("drop refused", "was refused", replying(drop, "Unknown Index name"))
	check("outdated alias", "does not match", defined(5, "alias-add", "alias", hashDocs),
		defined(10, "alias-update", "alias", jsonDocs), opAt(20, foundIn("alias", row)))
}
