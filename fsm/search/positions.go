package search

import (
	"math"
	"slices"

	"github.com/quorate/quorate/fsm/search/meter"
	"github.com/quorate/quorate/fsm/search/query"
	"github.com/quorate/quorate/fsm/search/schema"
)

// This file finds where the words of a full-text query occur in a document, for phrases, SLOP (the
// number of other words allowed between them), INORDER and scoring. The inverted index has no
// positions. They are computed from the document's cells, which list the numbers of its words
// (terms) in order. A clause is the state of one node of the query's tree.

// gapPositions is the distance from the last word of a string in a JSON array to the first word of
// the next. This is the default of Redis's MULTI_TEXT_SLOP. As in Redis, fields have no gap.
const gapPositions = 100

// A wordScanner finds all words of a query in one pass over a document.
type wordScanner struct {
	schema  *schema.Schema
	fields  []*watchedField // By number. Nil unless the field has a word of the query.
	touched []*clause
}

type watchedField struct {
	*schema.Field
	clauses map[uint32][]*clause // By the number of a term.
	maybe   [1024]bool           // Spares the lookup for most other terms.
}

// watch makes occurrences of a term count for a clause.
func (s *wordScanner) watch(m *meter.Meter, f *schema.Field, term uint32, c *clause) {
	const entryBytes = 64
	for len(s.fields) <= f.Number {
		s.fields = append(s.fields, nil)
	}
	if s.fields[f.Number] == nil {
		s.fields[f.Number] = &watchedField{Field: f, clauses: map[uint32][]*clause{}}
	}
	w := s.fields[f.Number]
	if known := w.clauses[term]; len(known) > 0 && known[len(known)-1] == c {
		return // The term is both a form of the word and its synonym.
	}
	w.clauses[term], w.maybe[term%uint32(len(w.maybe))] = append(w.clauses[term], c), true
	m.Keep(entryBytes)
}

// scan sets the frequency and positions of all watched clauses.
func (s *wordScanner) scan(m *meter.Meter, d *document) {
	for _, c := range s.touched {
		c.frequency, c.positions = 0, c.positions[:0]
	}
	s.touched = s.touched[:0]
	position := 0
	for i, w := range s.fields {
		if s.schema.Fields[i].Type != schema.Text || w == nil && len(s.touched) == 0 {
			continue // Only the distances between the query's words matter.
		}
		cells := d.field(i)
		for _, cell := range cells {
			if position++; cell == gap {
				position += gapPositions - 2 // The gap and the next word each count one more.
			} else if w != nil && w.maybe[cell%uint32(len(w.maybe))] && !s.note(m, w, cell, position) {
				return
			}
		}
		m.Scanned(len(cells))
	}
}

func (s *wordScanner) note(m *meter.Meter, w *watchedField, term uint32, position int) bool {
	clauses := w.clauses[term]
	for _, c := range clauses {
		if len(c.positions) == 0 {
			s.touched = append(s.touched, c)
		}
		capacity := cap(c.positions)
		c.frequency, c.positions = c.frequency+w.Weight, append(c.positions, position)
		if s.schema.NoFreqs {
			c.frequency = 1
		}
		m.Keep(8 * (cap(c.positions) - capacity))
	}
	return m.Work(len(clauses))
}

func (c *clause) has(d *document) bool { return c.matches != nil && c.matches.Contains(d.number) }

// childPositions returns the positions of each child that contributes words in the scanned document.
func (c *clause) childPositions(m *meter.Meter, d *document) (lists [][]int) {
	for _, child := range c.children {
		if !m.Work(1) || !child.has(d) {
			continue
		}
		positions := child.positions
		if child.Op == query.And || child.Op == query.Or {
			positions = slices.Concat(child.childPositions(m, d)...)
			slices.Sort(positions)
			m.Work(len(positions))
		}
		if len(positions) > 0 {
			lists = append(lists, positions)
		}
	}
	return lists
}

// isNear reports whether the scanned document satisfies Slop and InOrder.
func (c *clause) isNear(m *meter.Meter, d *document) bool {
	lists := c.childPositions(m, d)
	for len(lists) > 1 && m.Work(len(lists)) {
		first, last := 0, 0
		for i := range lists {
			for c.InOrder && i > 0 && len(lists[i]) > 0 && lists[i][0] <= lists[i-1][0] {
				lists[i] = lists[i][1:]
			}
			if len(lists[i]) == 0 {
				return false
			}
			if last = max(last, lists[i][0]); lists[i][0] < lists[first][0] {
				first = i
			}
		}
		if c.Slop < 0 || last-lists[first][0]-(len(lists)-1) <= c.Slop {
			break
		}
		lists[first] = lists[first][1:]
	}
	return true
}

// spread returns the penalty of TFIDF and BM25 for words that are far apart in the scanned document.
func (c *clause) spread(m *meter.Meter, d *document) float64 {
	lists, squares := c.childPositions(m, d), 0
	for i := 1; i < len(lists); i++ {
		nearest := gapPositions
		for a, b := lists[i-1], lists[i]; len(a) > 0; a = a[1:] {
			if a[0] > b[0] {
				a, b = b, a
			}
			nearest = min(nearest, b[0]-a[0])
		}
		squares += nearest * nearest
	}
	return max(1, math.Floor(math.Sqrt(float64(squares))))
}
