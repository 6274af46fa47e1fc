package main

// This file checks the guarantees of docs/search.md, called Q1 to Q4 here. It treats each key,
// index and alias as a register, and works out which values it can have had during a query.
//
// Q3 lets shards be read at different moments, so keys are checked one by one. In addition,
// transactions must appear whole inside MULTI, and to every query if their keys share a slot.

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
)

var definitionChanges = []string{"index-create", "index-alter", "index-drop", "alias-add", "alias-update", "alias-delete"}

// A searchWrite gives a value to a register.
type searchWrite struct {
	value    string // Empty for a deletion.
	call     int64
	applied  int64 // It had certainly taken effect by this time.
	replaced int64 // Another write had certainly replaced it by this time.
}

// searchHistory holds the writes that may have run. Its keys have no hash tags.
type searchHistory map[string][]*searchWrite

func readSearchHistory(ops []Op) searchHistory {
	// A sighting shows that a write was the latest one at some time during an operation.
	type sighting struct {
		write    *searchWrite
		from, to int64
	}
	h, sightings := searchHistory{}, map[string][]sighting{}
	for o, s := range stepsOf(ops, append([]string{"doc-put", "doc-delete", "index-ensure", "index-clean"}, definitionChanges...)...) {
		if key := apart.Replace(s.Key); o.Outcome != Failed {
			h[key] = append(h.writes(key), &searchWrite{s.Value, o.Call, o.Return, forever})
		}
	}
	for o, s := range succeeded(ops, "query", "doc-get") {
		for _, row := range s.documents() {
			key, version := apart.Replace(row.key), fmt.Sprint(row.document)
			for _, w := range h[key] {
				if w.value == version {
					w.applied = min(w.applied, o.Return)
					sightings[key] = append(sightings[key], sighting{w, o.Call, o.Return})
				}
			}
		}
	}
	for key, writes := range h {
		seen := sightings[key]
		for _, w := range writes {
			seen = append(seen, sighting{w, w.call, w.applied})
		}
		for _, w := range writes {
			for _, s := range seen {
				if s.write != w && s.from > w.applied {
					w.replaced = min(w.replaced, s.to)
				}
			}
		}
	}
	return h
}

// writes starts with the register's initial absence.
func (h searchHistory) writes(key string) []*searchWrite {
	if h[key] == nil {
		return []*searchWrite{{"", -1, -1, forever}}
	}
	return h[key]
}

// possible returns the values that a register can have had during an operation.
func (h searchHistory) possible(key string, o *Op) (values []string) {
	for _, w := range h.writes(apart.Replace(key)) {
		if w.call <= o.Return && w.replaced >= o.Call {
			values = append(values, w.value)
		}
	}
	return values
}

// documents returns what a query or read has seen.
func (s Step) documents() []searchRow {
	if s.Do == "doc-get" {
		return []searchRow{{s.Key, document(integer(s.reply()))}}
	}
	_, rows, _ := parseQuery(s.Value).parseReply(s.Got) // checkResult reports the error.
	return rows
}

func checkSearch(ops []Op) error {
	for o, s := range succeeded(ops, definitionChanges...) {
		if s.reply() != "OK" {
			return fmt.Errorf("a valid change to %s was refused with %q, in %s", s.Key, s.Got, o.summary())
		}
	}
	h := readSearchHistory(ops)
	for o, s := range succeeded(ops, "query", "doc-get") {
		if err := cmp.Or(h.checkRead(o, s), checkOneMoment(o)); err != nil {
			return fmt.Errorf("%w, for %s %q in %s", err, s.Key, s.Value, o.summary())
		}
	}
	return nil
}

// checkRead accepts a query if one of the possible definitions explains its reply.
func (h searchHistory) checkRead(o *Op, s Step) error {
	if s.Do == "doc-get" {
		return h.checkVersion(o, s.documents()[0])
	}
	q, errs := parseQuery(s.Value), []error(nil)
	expect := func(refusal string) error {
		if strings.Contains(s.reply(), refusal) {
			return nil
		}
		return fmt.Errorf("expected the error %q, but got %q", refusal, s.Got)
	}
	for _, state := range h.possible(s.Key, o) {
		var err error
		switch docType, isAltered := strings.CutSuffix(state, altered); {
		case state == "":
			err = expect(noSuchIndex)
		case q.filter == "added" && !isAltered:
			err = expect(unknownField)
		default:
			err = h.checkResult(o, q, docType, s.Got)
		}
		if err == nil {
			return nil
		}
		errs = append(errs, err)
	}
	return cmp.Or(errors.Join(errs...), errors.New("no definition was possible"))
}

func (h searchHistory) checkVersion(o *Op, row searchRow) error {
	possible := h.possible(row.key, o)
	if !slices.ContainsFunc(possible, func(v string) bool { return document(integer(v)) == row.document }) {
		return fmt.Errorf("Q1: %s has version %d, but only %q were possible", row.key, row.document, possible)
	}
	return nil
}

// batchKeys returns the keys of one type, without hash tags.
func batchKeys(docType string, batch int) (keys []string) {
	for group := range groupsPerBatch {
		for _, key := range groupKeys(batch, group) {
			if docTypeOf(key) == docType {
				keys = append(keys, apart.Replace(key))
			}
		}
	}
	return keys
}

func (h searchHistory) checkResult(o *Op, q searchQuery, docType string, got []string) error {
	total, rows, err := q.parseReply(got)
	if err != nil {
		return err
	}
	keys, found := batchKeys(docType, q.batch), map[string]bool{}
	for _, row := range rows {
		key := apart.Replace(row.key)
		switch {
		case found[key]:
			return fmt.Errorf("Q2: %s is returned twice", key)
		case !slices.Contains(keys, key) || !q.matches(row.document):
			return fmt.Errorf("Q2: version %d of %s does not match the query", row.document, key)
		}
		if err := h.checkVersion(o, row); err != nil {
			return err
		}
		found[key] = true
	}
	cutoff, err := q.cutoff(total, rows)
	if err != nil {
		return err
	}
	least, most := len(rows), len(rows)
	for _, key := range slices.DeleteFunc(keys, func(key string) bool { return found[key] }) {
		possible, mayDiffer, mayBeCut := h.possible(key, o), false, false
		for _, version := range possible {
			d := document(integer(version))
			mayDiffer = mayDiffer || !q.matches(d)
			mayBeCut = mayBeCut || q.matches(d) && d.rank() >= cutoff
		}
		switch {
		case !mayDiffer && !mayBeCut:
			return fmt.Errorf("Q1: %s is missing, although its version was one of %q", key, possible)
		case !mayDiffer:
			least, most = least+1, most+1
		case mayBeCut:
			most++
		}
	}
	if q.form == "knn" {
		least, most = min(least, topRows), min(most, topRows)
	}
	if total < least || total > most {
		return fmt.Errorf("Q2: the total is %d, but only %d to %d were possible", total, least, most)
	}
	return nil
}

func (q searchQuery) matches(d document) bool { return d != 0 && searchFilters[q.filter].matches(d) }

// cutoff checks the order and limit of a result, and returns the lowest rank that it may omit.
func (q searchQuery) cutoff(total int, rows []searchRow) (int, error) {
	switch {
	case q.form == "count":
		return 0, nil
	case q.form != "knn" && q.form != "sorted":
	case len(rows) != min(total, topRows):
		return 0, fmt.Errorf("Q2: the total is %d, but there are %d rows", total, len(rows))
	case !slices.IsSortedFunc(rows, func(a, b searchRow) int { return a.rank() - b.rank() }):
		return 0, fmt.Errorf("the rows %v are out of order", rows)
	case len(rows) == topRows:
		return rows[topRows-1].rank(), nil
	}
	return math.MaxInt, nil
}

// checkOneMoment checks that the steps of an operation agree, and see atomic groups whole.
func checkOneMoment(o *Op) error {
	guarantee, batch, seen := "Q4", 0, map[string]document{}
	if len(o.Steps) == 1 {
		if rows := o.Steps[0].documents(); len(rows) == 0 || !strings.Contains(rows[0].key, "{") {
			return nil // The keys of a group may be in different shards.
		}
		guarantee = "Q3"
	}
	for _, s := range o.Steps {
		view := map[string]document{}
		if s.Do == "query" {
			q := parseQuery(s.Value)
			if batch = q.batch; q.form == "search" || q.form == "aggregate" {
				for _, key := range batchKeys(s.Key, batch) {
					view[key] = 0
				}
			}
		}
		for _, row := range s.documents() {
			view[apart.Replace(row.key)] = row.document
		}
		for key, d := range view {
			if other, ok := seen[key]; ok && other != d {
				return fmt.Errorf("Q4: %s has both version %d and %d", key, other, d)
			}
			seen[key] = d
		}
	}
	for group := range atomicGroups {
		versions := map[document]string{}
		for _, key := range groupKeys(batch, group) {
			if d, ok := seen[apart.Replace(key)]; ok {
				versions[d] = key
			}
		}
		if len(versions) > 1 {
			return fmt.Errorf("%s: a transaction is seen in part, with the versions %v", guarantee, versions)
		}
	}
	return nil
}

func searchCoverage(ops []Op) (summary string, enough bool) {
	forms, queries, rows, isolated, changes := map[string]bool{}, 0, 0, 0, 0
	for o, s := range succeeded(ops, "query") {
		if describesDefinition(s, s.reply()) {
			continue
		}
		forms[parseQuery(s.Value).form] = true
		queries, rows = queries+1, rows+len(s.documents())
		if len(o.Steps) > 1 {
			isolated++
		}
	}
	for range succeeded(ops, definitionChanges...) {
		changes++
	}
	transactions := map[*Op]bool{}
	for o := range succeeded(ops, "doc-put", "doc-delete") {
		if len(o.Steps) > 1 {
			transactions[o] = true
		}
	}
	summary = fmt.Sprintf("%d queries, %d rows, %d queries in MULTI, %d definition changes, %d transactions, %d query forms",
		queries, rows, isolated, changes, len(transactions), len(forms))
	return summary, len(forms) == len(queryForms) && min(rows, isolated, changes, len(transactions)) > 0
}
