package main

// This file has the documents, commands and replies of the search workload. All fields of a
// document follow from its key and its version, which is unique to the operation that wrote it.

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// These name the two types of documents, their key prefixes and their permanent indexes.
const (
	hashDocs = "hash"
	jsonDocs = "json"
)

var docTypes = []string{hashDocs, jsonDocs}

// A query covers one batch of keys. A batch consists of groups, each with two keys of each type.
// The first atomicGroups of them are only written whole, by transactions.
const (
	groupsPerBatch = 6
	atomicGroups   = 3
	topRows        = 3 // The limit of KNN and sorted queries.
)

// groupKeys returns the keys of a group, which share a slot unless the client spreads them.
func groupKeys(batch, group int) (keys []string) {
	for _, docType := range docTypes {
		for _, name := range []string{"a", "b"} {
			keys = append(keys, fmt.Sprintf("%s:%d:{%d-%d}%s", docType, batch, batch, group, name))
		}
	}
	return keys
}

func docTypeOf(key string) string { return strings.Split(key, ":")[0] }

// document is the version of a key. Zero means that the key does not exist.
type document int

func (d document) color() string { return [...]string{"red", "green", "blue"}[d%3] }
func (d document) words() string { return [...]string{"quick fox", "lazy dog"}[d/3%2] }

// rank is the numeric field, and the distance of the vector from the origin.
func (d document) rank() int { return int(d) * 37 % 101 }

// fields returns the names and values that queries ask for.
func (d document) fields() []string {
	return []string{"version", fmt.Sprint(d), "color", d.color(), "rank", strconv.Itoa(d.rank()), "words", d.words()}
}

func vectorAt(x int) string {
	return string(binary.LittleEndian.AppendUint32(make([]byte, 4), math.Float32bits(float32(x))))
}

var searchFilters = map[string]struct {
	text    string
	matches func(document) bool
}{
	"all":      {"", func(document) bool { return true }},
	"tag":      {"@color:{red|blue}", func(d document) bool { return d.color() != "green" }},
	"negation": {"-@color:{red}", func(d document) bool { return d.color() != "red" }},
	"numeric":  {"@rank:[20 (70]", func(d document) bool { return d.rank() >= 20 && d.rank() < 70 }},
	"text":     {"@words:fox", func(d document) bool { return d.words() == "quick fox" }},
	// A side index has this field only after FT.ALTER.
	"added": {"@added:[50 +inf]", func(d document) bool { return d.rank() >= 50 }},
}

var queryForms = []string{"search", "aggregate", "knn", "sorted", "count"}

// searchQuery is the value of a step "query", whose key is an index or alias.
type searchQuery struct {
	form, filter string
	batch        int
}

func (q searchQuery) on(index string) Step {
	return Step{Do: "query", Key: index, Value: fmt.Sprintf("%s %s %d", q.form, q.filter, q.batch)}
}

func parseQuery(value string) searchQuery {
	f := strings.Fields(value)
	return searchQuery{f[0], f[1], integer(f[2])}
}

func queryCommand(index, value string) []string {
	const fields = "RETURN 4 version color rank words "
	q := parseQuery(value)
	filter := fmt.Sprintf("(@batch:{b%d} %s)", q.batch, searchFilters[q.filter].text)
	args := func(name, query, options string) []string {
		return append([]string{name, index, query}, strings.Fields(options+" DIALECT 2")...)
	}
	switch q.form {
	case "aggregate":
		return args("FT.AGGREGATE", filter, "LOAD 5 @__key @version @color @rank @words")
	case "count":
		return args("FT.AGGREGATE", filter, "GROUPBY 1 @batch REDUCE COUNT 0 AS count")
	case "sorted":
		return args("FT.SEARCH", filter, fmt.Sprint(fields, "SORTBY rank LIMIT 0 ", topRows))
	case "knn":
		knn := fmt.Sprintf("%s=>[KNN %d @vector $origin AS distance]", filter, topRows)
		return append(args("FT.SEARCH", knn, fields+"SORTBY distance"), "PARAMS", "2", "origin", vectorAt(0))
	}
	return args("FT.SEARCH", filter, fields+"LIMIT 0 100")
}

// The value of a step that changes a definition is the resulting state: a type of documents, with
// the suffix altered after FT.ALTER, or "" if the name no longer exists.
const altered = "+"

var searchCommands = map[string]func(key, value string) []string{
	"query":      queryCommand,
	"doc-put":    putDocument,
	"doc-delete": template("DEL $key"),
	"doc-get": func(key, _ string) []string {
		if docTypeOf(key) == jsonDocs {
			return []string{"JSON.GET", key, ".version"}
		}
		return []string{"HGET", key, "version"}
	},
	"index-create": createIndex,
	"index-ensure": createIndex, // The index may exist already.
	"index-alter": func(name, state string) []string {
		field := schemaField(strings.TrimSuffix(state, altered), "added NUMERIC")
		return append([]string{"FT.ALTER", name, "SCHEMA", "ADD"}, field...)
	},
	"index-drop":   template("FT.DROPINDEX $key"),
	"index-clean":  template("FT.DROPINDEX $key"), // The index may not exist.
	"alias-add":    template("FT.ALIASADD $key $0"),
	"alias-update": template("FT.ALIASUPDATE $key $0"),
	"alias-delete": template("FT.ALIASDEL $key"),
}

func putDocument(key, version string) []string {
	d, batch := document(integer(version)), "b"+strings.Split(key, ":")[1]
	if docTypeOf(key) == hashDocs {
		return append([]string{"HSET", key, "batch", batch, "added", strconv.Itoa(d.rank()), "vector", vectorAt(d.rank())}, d.fields()...)
	}
	const format = `{"batch":%q,"version":%d,"color":%q,"words":%q,"rank":%d,"added":%[5]d,"vector":[0,%[5]d]}`
	return []string{"JSON.SET", key, "$", fmt.Sprintf(format, batch, d, d.color(), d.words(), d.rank())}
}

func createIndex(name, docType string) []string {
	// HNSW is exact here, because a batch is small enough to be scanned.
	algorithm := map[string]string{hashDocs: "HNSW", jsonDocs: "FLAT"}[docType]
	args := []string{"FT.CREATE", name, "ON", docType, "PREFIX", "1", docType + ":", "SCHEMA"}
	for _, field := range []string{
		"batch TAG", "version NUMERIC", "color TAG", "rank NUMERIC SORTABLE", "words TEXT",
		"vector VECTOR " + algorithm + " 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2",
	} {
		args = append(args, schemaField(docType, field)...)
	}
	return args
}

func schemaField(docType, field string) []string {
	args := strings.Fields(field)
	if docType == jsonDocs {
		return append([]string{"$." + args[0], "AS"}, args...)
	}
	return args
}

const (
	noSuchIndex  = "no such index"
	unknownField = "Unknown field"
)

// describesDefinition reports whether an error reply states a fact about an index or alias. The
// history records it as a reply, so that it is checked.
func describesDefinition(s Step, reply string) bool {
	facts := []string{noSuchIndex, unknownField, "Unknown index", "Unknown Index", "already exists", "does not exist", "Duplicate"}
	return searchCommands[s.Do] != nil && slices.ContainsFunc(facts, func(fact string) bool { return strings.Contains(reply, fact) })
}

type searchRow struct {
	key string
	document
}

// parseReply fails unless each row has all fields of one version.
func (q searchQuery) parseReply(got []string) (total int, rows []searchRow, err error) {
	if q.form == "count" && len(got) == 5 && got[0] == "1" && got[3] == "count" {
		got = got[4:]
	}
	if total, err = strconv.Atoi(strings.Join(got[:min(1, len(got))], "")); err != nil {
		return 0, nil, fmt.Errorf("unexpected reply %q", got)
	}
	rest := slices.DeleteFunc(slices.Clone(got[1:]), func(s string) bool { return s == "__key" })
	width := 1 + len(document(0).fields())
	for row := range slices.Chunk(rest, width) {
		if len(row) < width || integer(row[2]) <= 0 || !slices.Equal(row[1:], document(integer(row[2])).fields()) {
			return 0, nil, fmt.Errorf("Q2: the row %q is not one version of a document", row)
		}
		rows = append(rows, searchRow{row[0], document(integer(row[2]))})
	}
	return total, rows, nil
}
